package replicas

import (
	"cmp"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// journalMinLogs is the number of logs in one group from which the journal is used. Fewer are synced just as
	// quickly one by one.
	journalMinLogs = 8
	// maxJournalEntry is the most bytes that one log writes to the journal per group. Journaled bytes are written twice,
	// and above this size that costs as much as a separate sync.
	maxJournalEntry = 16 << 10
	// maxFrame limits the memory of one group. It allows 100 bytes for each of 40,000 logs.
	maxFrame = 4 << 20
	// rotateInterval and rotateBytes determine when the logs that rely on the journal get recovery points. For thousands
	// of logs, taking them costs a second of disk and CPU time, and saves reading a few pages per log at startup.
	rotateInterval = time.Minute
	rotateBytes    = datadir.MaxJournalBytes / 4
)

// journal makes small appends to many logs durable with one write and one sync. Syncing the logs themselves would
// write a page and an inode per log, so that is deferred for up to a minute.
//
// The journal has two halves. The flusher writes to one half. The maintenance loop switches the flusher to the other
// half, takes recovery points for the logs, and empties the first half.
type journal struct {
	disk *disk
	mu   struct {
		lockorder.Mutex[lockorder.Journal]
		current, old *journalHalf
	}
	// These are written only at startup. incomplete means that not all entries could be restored, so the files are left
	// unchanged for the next startup. unrestored holds those entries.
	incomplete bool
	unrestored map[datadir.JournalKey][]commitlog.JournalEntry
	rotatedAt  time.Time // Owned by the maintenance loop: the earliest time at which the current half began to fill.
	// Owned by the flusher.
	frame  datadir.Frame
	frames uint64
}

// journalHalf is one of the journal's two files. The flusher owns it while writing; otherwise the maintenance loop owns the old
// half.
type journalHalf struct {
	file       *datadir.JournalFile
	endOffsets map[*commitlog.Log]model.Offset // End offsets of the logs that rely on it.
	writing    bool                            // The journal's lock guards writing and used.
	used       bool
}

func (j *journal) init(d *disk) {
	files := d.dir.JournalFiles()
	j.disk, j.rotatedAt = d, d.owner.opts.Now()
	j.mu.current = &journalHalf{file: &files[0], endOffsets: map[*commitlog.Log]model.Offset{}}
	j.mu.old = &journalHalf{file: &files[1], endOffsets: map[*commitlog.Log]model.Offset{}}
}

// sync completes the syncs of a group that fit in the journal, and returns the others.
func (j *journal) sync(group []pendingSync) (rest []pendingSync) {
	h := j.begin(group)
	if h == nil {
		return group
	}
	defer j.end(h)
	j.frame.Reset()
	taken := 0 // Journaled syncs are moved to the front.
	for i := range group {
		x, r := &group[i], j.disk.replicaOf(group[i].partition)
		if r != nil && x.syncing.NewBytes < maxJournalEntry && j.frame.Size() < maxFrame && j.frame.Add(r.ID, r.id, &x.syncing.PendingSync, maxJournalEntry) {
			group[taken], group[i] = group[i], group[taken]
			taken++
		}
	}
	if taken == 0 {
		return group
	}
	j.frames++
	if err := h.file.Write(&j.frame, j.frames); err != nil {
		j.disk.checkDiskError(err) // On a full disk the logs may still sync, as their space is already allocated.
		return group
	}
	for _, x := range group[:taken] {
		h.endOffsets[x.syncing.Log] = x.syncing.End()
		x.syncing.Journaled()
		x.partition.FinishSync(x.syncing, nil)
	}
	if h.file.Size() >= rotateBytes {
		j.disk.recoveryPoints.addSyncedBytes(recoveryPointBytes) // This wakes the maintenance loop.
	}
	return group[taken:]
}

// begin returns the half to write to, or nil if the group should bypass the journal. While any logs rely on the
// journal, small groups use it too. Otherwise a file system sync would write out everything that those logs have in
// the page cache.
func (j *journal) begin(group []pendingSync) *journalHalf {
	small := 0
	for i := range group {
		if group[i].syncing.NewBytes < maxJournalEntry {
			small++
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	h := j.mu.current
	if j.incomplete || j.disk.dir.ReserveSpent() || h.file.Size() > datadir.MaxJournalBytes-2*maxFrame ||
		small < cmp.Or(j.disk.owner.opts.JournalMinLogs, journalMinLogs) && !h.used && !j.mu.old.used {
		return nil
	}
	h.writing = true
	return h
}

func (j *journal) end(h *journalHalf) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h.writing, h.used = false, len(h.endOffsets) > 0
}

// takeDueRecoveryPoints takes recovery points for the logs that have grown. Logs that rely on the journal are included only when it
// is time to switch halves.
func (j *journal) takeDueRecoveryPoints() error {
	d := j.disk
	j.mu.Lock()
	mayWait := j.mu.current.used && !j.mu.old.used
	j.mu.Unlock()
	if !mayWait || d.owner.opts.Now().Sub(j.rotatedAt).Abs() >= rotateInterval || d.recoveryPoints.bytesSince.Load() >= recoveryPointBytes {
		return j.rotate()
	}
	return d.recoveryPoints.takeDueWith(func(x *replica) bool { return x.Config().FsyncAcks && x.Log().IsSyncedBelow(x.Log().SyncedEnd()) })
}

// rotate switches halves, takes recovery points for all logs, and empties the old half once its logs are on disk.
func (j *journal) rotate() error {
	j.rotatedAt = j.disk.owner.opts.Now()
	j.mu.Lock()
	if old := j.mu.old; !old.used && !old.writing {
		j.mu.current, j.mu.old = old, j.mu.current
	}
	j.mu.Unlock()
	err := j.disk.recoveryPoints.takeDue()
	j.disk.checkDiskError(err)
	j.mu.Lock()
	old, due := j.mu.old, j.mu.old.used && !j.mu.old.writing
	j.mu.Unlock()
	if !due {
		return err
	}
	return errors.Join(err, j.release(old))
}

// release syncs the logs that still rely on a half, and then empties the half. If one of those logs is offline, the
// half is kept and the other half fills up. On a failed disk both halves are kept, because a sync that follows a
// failed sync may falsely report success.
func (j *journal) release(h *journalHalf) error {
	forget := func() {
		for l, end := range h.endOffsets {
			if l.IsSyncedBelow(end) || errors.Is(l.Err(), commitlog.ErrClosed) { // The log was deleted, or has moved.
				delete(h.endOffsets, l)
			}
		}
	}
	forget()
	if err := j.disk.dir.SyncAhead(len(h.endOffsets)); err != nil {
		j.disk.fail(err) // Later syncs of single files would not report this error again.
		return err
	}
	for l := range h.endOffsets {
		if l.Err() == nil {
			j.disk.checkDiskError(l.Sync())
		}
	}
	if forget(); len(h.endOffsets) > 0 || j.disk.failure() != nil {
		return nil
	}
	err := h.file.Truncate()
	j.mu.Lock()
	defer j.mu.Unlock()
	h.used = false
	return err
}

// close removes the journal at shutdown, unless a log relies on it. The logs must still be open.
func (j *journal) close() error {
	defer j.abandon()
	if err := errors.Join(j.release(j.mu.old), j.release(j.mu.current)); err != nil || j.incomplete || j.mu.old.used || j.mu.current.used {
		return err
	}
	return j.disk.dir.RemoveJournal()
}

// abandon closes the files as they are.
func (j *journal) abandon() {
	j.mu.old.file.Close()
	j.mu.current.file.Close()
}
