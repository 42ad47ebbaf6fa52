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
	// journalFrom is how many logs of one group have the journal begin. Fewer are synced as quickly by themselves.
	journalFrom = 8
	// maxGain is the most that a log gives to the journal at once. To write more twice costs as much as
	// a sync of its own.
	maxGain = 16 << 10
	// maxFrame bounds the memory of one group: it is a hundred bytes for each of 40,000 logs.
	maxFrame = 4 << 20
	// turnEvery and turnBytes say when the logs that rely on the journal are marked. For thousands that keeps disk and
	// processor busy for a second, and saves a start the reading of a few pages of each.
	turnEvery = time.Minute
	turnBytes = datadir.MaxJournalBytes / 4
)

// journal makes a few bytes of each of many logs durable with one write and one sync, where a sync of
// all would write a page and an inode of each. Their own files follow within a minute.
//
// The flusher writes to one half. The keeper turns it to the other, has the logs marked, and empties the first.
type journal struct {
	disk *disk
	mu   struct {
		lockorder.Mutex[lockorder.Journal]
		current, old *half
	}
	// Only the start writes these. kept says that it could not give back all that the files have: they stay
	// as they are for the next one. rest is what that is.
	kept   bool
	rest   map[datadir.Journaled][]commitlog.Gain
	turned time.Time // The keeper's own: since when the current half has been filled, at most.
	// The flusher's own.
	frame  datadir.Frame
	frames uint64
}

// half is one of the journal's files. It is the flusher's while he writes, and else the keeper's if it is the old one.
type half struct {
	file    *datadir.JournalFile
	ends    map[*commitlog.Log]model.Offset // Of the logs that rely on it.
	writing bool                            // Guarded by the lock of the journal, as used.
	used    bool
}

func (j *journal) init(d *disk) {
	files := d.dir.JournalFiles()
	j.disk, j.turned = d, d.owner.opts.Now()
	j.mu.current = &half{file: &files[0], ends: map[*commitlog.Log]model.Offset{}}
	j.mu.old = &half{file: &files[1], ends: map[*commitlog.Log]model.Offset{}}
}

// sync finishes those syncs of a group that the journal can take, and returns the others.
func (j *journal) sync(group []syncing) (rest []syncing) {
	h := j.begin(group)
	if h == nil {
		return group
	}
	defer j.end(h)
	j.frame.Reset()
	taken := 0 // They are put first.
	for i := range group {
		x, r := &group[i], j.disk.replicaOf(group[i].p)
		if r != nil && x.s.Gained < maxGain && j.frame.Size() < maxFrame && j.frame.Add(r.ID, r.id, &x.s.Syncing, maxGain) {
			group[taken], group[i] = group[i], group[taken]
			taken++
		}
	}
	if taken == 0 {
		return group
	}
	j.frames++
	if err := h.file.Write(&j.frame, j.frames); err != nil {
		j.disk.judge(err) // A full disk may still have the space that the logs have taken.
		return group
	}
	for _, x := range group[:taken] {
		h.ends[x.s.Log] = x.s.End()
		x.s.Journaled()
		x.p.Synced(x.s, nil)
	}
	if h.file.Size() >= turnBytes {
		j.disk.marks.synced(markBytes) // That calls the keeper.
	}
	return group[taken:]
}

// begin returns the half to write to, nil if a group is better off without. While logs rely on the journal it takes
// small groups, too: a sync of all would write what those have left in the page cache.
func (j *journal) begin(group []syncing) *half {
	small := 0
	for i := range group {
		if group[i].s.Gained < maxGain {
			small++
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	h := j.mu.current
	if j.kept || j.disk.dir.Full() || h.file.Size() > datadir.MaxJournalBytes-2*maxFrame ||
		small < cmp.Or(j.disk.owner.opts.JournalFrom, journalFrom) && !h.used && !j.mu.old.used {
		return nil
	}
	h.writing = true
	return h
}

func (j *journal) end(h *half) {
	j.mu.Lock()
	defer j.mu.Unlock()
	h.writing, h.used = false, len(h.ends) > 0
}

// renew has the logs marked that have grown: those that rely on the journal only when it is time to turn it.
func (j *journal) renew() error {
	d := j.disk
	j.mu.Lock()
	mayWait := j.mu.current.used && !j.mu.old.used
	j.mu.Unlock()
	if !mayWait || d.owner.opts.Now().Sub(j.turned).Abs() >= turnEvery || d.marks.behind.Load() >= markBytes {
		return j.turn()
	}
	return d.marks.renewSome(func(x *replica) bool { return x.Config().FsyncAcks && x.Log().Holds(x.Log().SyncedEnd()) })
}

// turn has all logs marked, and empties the half whose logs are on disk by that.
func (j *journal) turn() error {
	j.turned = j.disk.owner.opts.Now()
	j.mu.Lock()
	if old := j.mu.old; !old.used && !old.writing {
		j.mu.current, j.mu.old = old, j.mu.current
	}
	j.mu.Unlock()
	err := j.disk.marks.renew()
	j.disk.judge(err)
	j.mu.Lock()
	old, due := j.mu.old, j.mu.old.used && !j.mu.old.writing
	j.mu.Unlock()
	if !due {
		return err
	}
	return errors.Join(err, j.release(old))
}

// release syncs the logs that still rely on a half, and empties it. For one that is offline the half stays as it is, and the
// other fills up. On a disk that has failed both stay: a sync that came after the one that failed may have lied.
func (j *journal) release(h *half) error {
	forget := func() {
		for l, end := range h.ends {
			if l.Holds(end) || errors.Is(l.Err(), commitlog.ErrClosed) { // It was deleted, or has moved.
				delete(h.ends, l)
			}
		}
	}
	forget()
	if err := j.disk.dir.SyncAhead(len(h.ends)); err != nil {
		j.disk.fail(err) // The syncs of single files would not hear of it any more.
		return err
	}
	for l := range h.ends {
		if l.Err() == nil {
			j.disk.judge(l.Sync())
		}
	}
	if forget(); len(h.ends) > 0 || j.disk.hasFailed() != nil {
		return nil
	}
	err := h.file.Empty()
	j.mu.Lock()
	defer j.mu.Unlock()
	h.used = false
	return err
}

// close removes the journal of a disk that stops, unless a log relies on it. The logs are still open.
func (j *journal) close() error {
	defer j.abandon()
	if err := errors.Join(j.release(j.mu.old), j.release(j.mu.current)); err != nil || j.kept || j.mu.old.used || j.mu.current.used {
		return err
	}
	return j.disk.dir.RemoveJournal()
}

// abandon closes the files as they are.
func (j *journal) abandon() {
	j.mu.old.file.Close()
	j.mu.current.file.Close()
}
