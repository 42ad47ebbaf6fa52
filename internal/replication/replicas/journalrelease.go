package replicas

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
)

const (
	// maxSingleSyncs is the most logs of a half that are synced one by one. If it has more, only those with largeLogBytes
	// of unsynced data are, and the rest share a sync of the file system.
	maxSingleSyncs = 512
	largeLogBytes  = rotateBytes / maxSingleSyncs
	// The logs of a filled half are synced releaseSpeed times as fast as the other half fills, releaseStep bytes at a time.
	// That finishes before the other half is full, without a burst of writes that would delay the producers.
	releaseSpeed = 2
	releaseStep  = 512 << 10
)

// maxFrequentRecoveryPoints is the most logs that get recovery points at the usual interval. Each costs several file
// operations, and a round for a hundred logs every few seconds would set the producers' p99 latency.
const maxFrequentRecoveryPoints = 32

// takeDueRecoveryPoints takes recovery points for the logs that have grown. If those are many, they wait until it is time
// to switch halves. So do logs that have used the journal, because the sync would write out all journaled data.
func (j *journal) takeDueRecoveryPoints() error {
	d := j.disk
	bypassedJournal := func(x *replica) bool {
		return x.Config().FsyncAcks && x.Log().JournaledEnd() <= d.recoveryPoints.written(x.ID).Offset
	}
	bypassed := 0
	d.recoveryPoints.eachGrown(func(x *replica) {
		if bypassedJournal(x) {
			bypassed++
		}
	})
	many := bypassed > maxFrequentRecoveryPoints
	j.mu.Lock()
	mayWait := (j.mu.current.used || many) && !j.mu.old.used || j.mu.old.filled
	j.mu.Unlock()
	if !mayWait || d.owner.opts.Now().Sub(j.rotatedAt).Abs() >= rotateInterval || d.recoveryPoints.dueByBytes() {
		return j.rotate()
	}
	if !many && d.dir.SyncFor(bypassed) != nil {
		j.syncLargeLogs()
	}
	return d.recoveryPoints.takeDueWith(func(x *replica) bool { return !many && bypassedJournal(x) })
}

// releasable returns the old half if logs rely on it and the flusher has left it, and nil otherwise.
func (j *journal) releasable() *journalHalf {
	j.mu.Lock()
	defer j.mu.Unlock()
	if old := j.mu.old; old.used && !old.writing {
		return old
	}
	return nil
}

// rotate switches halves, takes recovery points for all logs, and empties the old half once its logs are on disk.
func (j *journal) rotate() error {
	j.rotatedAt = j.disk.owner.opts.Now()
	j.mu.Lock()
	j.switchHalvesLocked()
	if old := j.mu.old; old.recycled && !old.writing {
		old.used = true // Truncate it even if it has no frames, because it holds records that may since have been deleted.
	}
	j.mu.Unlock()
	j.syncLargeLogs()
	err := j.disk.recoveryPoints.takeDue()
	j.disk.checkDiskError(err)
	if old := j.releasable(); old != nil {
		err = errors.Join(err, j.release(old, freeBlocks))
	}
	return err
}

// syncLargeLogs syncs the logs with much journaled data one by one, so that a following sync of the file system has little
// to write. It scans the grown logs, because the flusher may still own the old half, and logs may rely on both halves.
func (j *journal) syncLargeLogs() {
	d := j.disk
	d.recoveryPoints.eachGrown(func(x *replica) {
		l := x.Log()
		isHere := x.Disk() == d // After a move, an error would be that of another disk.
		if isHere && !l.IsSyncedBelow(l.JournaledEnd()) && l.UnsyncedBytes() >= largeLogBytes && d.failure() == nil {
			d.checkDiskError(l.SyncPaced())
		}
	})
}

// releaseFilled takes the next step in emptying a half that has reached rotateBytes. Under heavy load halves fill several
// times per second, which is too often for recovery points.
func (j *journal) releaseFilled() error {
	j.mu.Lock()
	old, filled := j.mu.old, j.mu.old.filled
	j.mu.Unlock()
	if !filled {
		return nil
	}
	if !j.syncSingly(old) {
		return nil
	}
	j.mu.Lock()
	old.filled = false
	j.mu.Unlock()
	if j.disk.dir.SyncFor(len(old.endOffsets)) != nil {
		j.syncLargeLogs()
	}
	return j.release(old, keepBlocks)
}

// syncSingly syncs the logs of a filled half one by one while releaseCredit lasts, and reports whether it got to the last
// one. A sync of the file system would instead queue all that data ahead of the next write to the journal, and stall every
// producer.
func (j *journal) syncSingly(h *journalHalf) bool {
	minBytes := int64(largeLogBytes)
	if len(h.endOffsets) <= maxSingleSyncs {
		minBytes = 0
	}
	synced := int64(0)
	for l, end := range h.endOffsets {
		if n := l.UnsyncedBytes(); n >= minBytes && l.Err() == nil && !l.IsSyncedBelow(end) && j.disk.failure() == nil {
			// A log may overdraw the credit. If the load has ended, nothing repays that, and rotate empties the half.
			if j.releaseCredit.Add(-synced) <= 0 {
				return false
			}
			j.disk.checkDiskError(l.SyncPaced())
			synced = n
		}
		if l.IsSyncedBelow(end) {
			delete(h.endOffsets, l)
		}
	}
	return true
}

// syncRemaining syncs the logs that rely on a half, with one sync of the file system if they are many. It returns the error
// of that sync.
func (j *journal) syncRemaining(h *journalHalf) error {
	syncFS := j.disk.dir.SyncFor(len(h.endOffsets))
	if syncFS == nil {
		for l := range h.endOffsets {
			if l.Err() == nil {
				j.disk.checkDiskError(l.Sync())
			}
		}
		return nil
	}
	begun := make(map[*commitlog.Log]commitlog.PendingSync, len(h.endOffsets))
	for l := range h.endOffsets {
		if s, err := l.BeginSync(); err == nil { // An offline log goes on relying on the half.
			begun[l] = s
		}
	}
	if err := syncFS(); err != nil {
		return err
	}
	for l, s := range begun {
		j.disk.checkDiskError(l.FinishSync(s, nil))
	}
	return nil
}

// forgetSynced drops the logs that no longer rely on the half.
func (h *journalHalf) forgetSynced() {
	for l, end := range h.endOffsets {
		if l.IsSyncedBelow(end) || errors.Is(l.Err(), commitlog.ErrClosed) { // The log was deleted, or has moved.
			delete(h.endOffsets, l)
		}
	}
}

// blockPolicy selects whether release frees or keeps the blocks of the file.
type blockPolicy bool

const keepBlocks, freeBlocks blockPolicy = true, false

// release syncs the logs that still rely on a half, and then empties the half. If one of those logs is offline, the
// half is kept and the other half fills up. On a failed disk both halves are kept, because a sync that follows a
// failed sync may falsely report success.
func (j *journal) release(h *journalHalf, blocks blockPolicy) error {
	h.forgetSynced()
	if err := j.syncRemaining(h); err != nil {
		j.disk.fail(err) // Later syncs of single files may not report this error again.
		return err
	}
	if h.forgetSynced(); len(h.endOffsets) > 0 || j.disk.failure() != nil {
		return nil
	}
	empty := h.file.Truncate
	if blocks == keepBlocks {
		empty = h.file.Recycle
	}
	err := empty()
	j.mu.Lock()
	defer j.mu.Unlock()
	// A half that could not be emptied stays in use, so that the flusher keeps out of it and rotate tries again.
	h.used, h.filled, h.recycled = h.file.Size() > 0, false, blocks == keepBlocks || err != nil
	return err
}
