package replicas

import (
	"cmp"
	"errors"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// journalMinLogs is the number of logs in one group from which the journal is used. Smaller groups use it once it would
	// have saved journalMinSavings syncs within a second. Below both limits, the logs' own files are always complete, which is
	// worth more than the time saved.
	journalMinLogs    = 8
	journalMinSavings = 200
	// maxFrame limits the memory of one group. It allows 100 bytes for each of 40,000 logs.
	maxFrame = 4 << 20
	// rotateInterval determines when the logs that rely on the journal get recovery points. For thousands of logs, taking
	// them costs a second of disk and CPU time, and saves reading a few pages per log at startup.
	rotateInterval = time.Minute
	// rotateBytes is the size at which a half is emptied sooner. The other half fills meanwhile.
	rotateBytes = datadir.MaxJournalBytes / 2
)

// journal makes small appends to many logs durable with one write and one sync. Syncing the logs themselves would
// write a page and an inode per log, so that is deferred for up to a minute.
//
// The journal has two halves. The flusher writes to one half. When that half is large or old, the flusher is switched
// to the other half, and the maintenance loop syncs the logs and empties the first half.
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
	// damage is why any log may lack entries of the journal that startup found, or "".
	damage    string
	rotatedAt time.Time // Owned by the maintenance loop: the earliest time at which the current half began to fill.
	// releaseCredit is how many bytes releaseFilled may sync now. The flusher adds to it as it writes the current half.
	releaseCredit atomic.Int64
	// Owned by the flusher.
	frame  datadir.Frame
	frames uint64
	cost   datadir.SyncCost
	// savings counts the syncs that the journal would have saved since savingsSince.
	savings      int
	savingsSince time.Time
}

// journalHalf is one of the journal's two files. The flusher owns it while writing; otherwise the maintenance loop owns the old
// half.
type journalHalf struct {
	file       *datadir.JournalFile
	endOffsets map[*commitlog.Log]model.Offset // End offsets of the logs that rely on it.
	// The journal's lock guards these. filled means that the half has reached rotateBytes and awaits releaseFilled. recycled
	// means that the file was emptied without freeing its blocks.
	writing, used, filled, recycled bool
}

func (j *journal) init(d *disk) {
	files := d.dir.JournalFiles()
	j.disk, j.rotatedAt, j.frames = d, d.owner.opts.Now(), datadir.FirstFrameNumber()
	j.mu.current = &journalHalf{file: &files[0], endOffsets: map[*commitlog.Log]model.Offset{}}
	j.mu.old = &journalHalf{file: &files[1], endOffsets: map[*commitlog.Log]model.Offset{}}
}

// observeFileSyncs records how long the flusher took to sync logs without the journal.
func (j *journal) observeFileSyncs(logs int, bytes int64, d time.Duration) {
	j.cost.ObserveFiles(logs, bytes, d, logs >= journalMinLogs)
}

// sync completes the syncs of a group that fit in the journal, and returns the others.
func (j *journal) sync(group []pendingSync) (rest []pendingSync) {
	h := j.begin(group)
	if h == nil {
		return group
	}
	defer j.end(h)
	j.frame.Reset(h.file)
	taken := 0 // Journaled syncs are moved to the front.
	for i := range group {
		x, r := &group[i], j.disk.replicaOf(group[i].partition)
		if r != nil && j.isCheaperFor(x) && j.frame.Size() < maxFrame && j.frame.Add(r.ID, r.id, &x.syncing.PendingSync, datadir.MaxBreakEven) {
			group[taken], group[i] = group[i], group[taken]
			taken++
		}
	}
	if taken == 0 {
		return group
	}
	j.frames++
	began := j.disk.owner.opts.Now()
	if err := h.file.Write(&j.frame, j.frames); err != nil {
		j.disk.checkDiskError(err) // On a full disk the logs may still sync, as their space is already allocated.
		return group
	}
	j.cost.ObserveJournal(int64(j.frame.Size()), j.disk.owner.opts.Now().Sub(began))
	for _, x := range group[:taken] {
		h.endOffsets[x.syncing.Log] = x.syncing.End()
		x.syncing.Journaled()
		x.partition.FinishSync(x.syncing, nil)
	}
	return group[taken:]
}

// isCheaperFor reports whether a log's new bytes should be journaled. That includes a burst on a log that already has much
// journaled data, because a sync of its file would make the producers wait for all that data.
func (j *journal) isCheaperFor(x *pendingSync) bool {
	n := x.syncing.NewBytes
	return n < j.cost.BreakEven() || n < datadir.MaxBreakEven && x.syncing.Log.UnsyncedBytes() >= 4*n
}

// begin returns the half to write to, or nil if the group should bypass the journal. While any logs rely on the
// journal, small groups use it too. Otherwise a file system sync would write out everything that those logs have in
// the page cache.
func (j *journal) begin(group []pendingSync) *journalHalf {
	small := 0
	for i := range group {
		if j.isCheaperFor(&group[i]) {
			small++
		}
	}
	worthwhile := j.isWorthwhile(small)
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.current.file.Size() >= rotateBytes && j.switchHalvesLocked() {
		j.mu.old.filled = true
		j.releaseCredit.Store(0)
	}
	h := j.mu.current
	if j.incomplete || j.disk.dir.ReserveSpent() || h.file.Size() > datadir.MaxJournalBytes-2*maxFrame ||
		!worthwhile && !h.used && !j.mu.old.used {
		return nil
	}
	h.writing = true
	return h
}

// switchHalvesLocked makes the flusher write to the other half, and reports false if that half is not empty.
func (j *journal) switchHalvesLocked() bool {
	old := j.mu.old
	if old.used || old.writing {
		return false
	}
	j.mu.current, j.mu.old = old, j.mu.current
	return true
}

// isWorthwhile reports whether a group with that many small appends should start to use the journal.
func (j *journal) isWorthwhile(small int) bool {
	if now := j.disk.owner.opts.Now(); now.Sub(j.savingsSince).Abs() >= time.Second {
		j.savings, j.savingsSince = 0, now
	}
	j.savings += max(small-1, 0)
	return small >= cmp.Or(j.disk.owner.opts.JournalMinLogs, journalMinLogs) || small > 1 && j.savings >= journalMinSavings
}

func (j *journal) end(h *journalHalf) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h.writing, h.used = false, len(h.endOffsets) > 0
	if j.mu.old.filled && j.releaseCredit.Add(releaseSpeed*int64(j.frame.Size())) >= releaseStep {
		j.disk.wakeMaintenance()
	}
}

// close removes the journal at shutdown, unless a log relies on it. The logs must still be open.
func (j *journal) close() error {
	defer j.abandon()
	if err := errors.Join(j.release(j.mu.old, freeBlocks), j.release(j.mu.current, freeBlocks)); err != nil || j.incomplete || j.mu.old.used || j.mu.current.used {
		return err
	}
	return j.disk.dir.RemoveJournal()
}

// abandon closes the files as they are.
func (j *journal) abandon() {
	j.mu.old.file.Close()
	j.mu.current.file.Close()
}
