package commitlog

import (
	"hash/crc32"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// In Kafka's formats, no checksum covers the leader epoch checkpoint or the leader epoch in a batch. The recovery point
// therefore stores a checksum of the epochs below it. Above the recovery point, a batch's epoch is checked against the
// neighbouring batches.

// epochSum returns the checksum of the leader epochs of the records in [start, end). It is never 0.
func epochSum(list []EpochStart, start, end model.Offset) uint32 {
	var covered []EpochStart
	if start < end {
		covered = epochsBetween(list, start, end-1)
	}
	return max(1, crc32.Checksum(FormatEpochs(covered), castagnoli))
}

// cachedEpochSum saves a recovery point from formatting all epochs, unless they have changed.
type cachedEpochSum struct {
	epochs epochRange
	sum    uint32
}

func (c *cachedEpochSum) of(list []EpochStart, start, end model.Offset) uint32 {
	if start >= end {
		list = nil
	}
	if r := epochRangeOf(list, start, end-1); c.sum == 0 || r != c.epochs {
		c.epochs, c.sum = r, epochSum(list, start, end)
	}
	return c.sum
}

// epochFinder derives a leader epoch history from consecutive batches. It leaves out an epoch that contradicts its
// neighbours. A read then reports that batch as damaged.
type epochFinder struct {
	// unassigned, if not zero, is the first leader epoch that the controller has not assigned yet. A batch with this
	// epoch or a later one counts as damaged. The exception is if the next batch has the same epoch, which shows that
	// the metadata is outdated.
	unassigned model.Epoch
	found      []EpochStart
	// before holds, for each epoch in found, the base offset of the batch that precedes its first batch.
	before []model.Offset
	// last is the epoch and base offset of the latest batch, which the next batch has yet to confirm. previous is the
	// base offset of the batch before last.
	last     EpochStart
	previous model.Offset
	batches  int
}

func (f *epochFinder) add(b record.Batch) {
	e := b.LeaderEpoch()
	// Batch b confirms the previous batch if both have the same epoch. If they differ, the previous epoch is still
	// accepted if it was assigned and b does not contradict it: either b has a later epoch, or b is itself the damaged
	// batch, because its epoch is below the history found so far.
	confirmed := e == f.last.Epoch
	uncontradicted := (e > f.last.Epoch || e < lastEpoch(f.found)) && f.isAssigned(f.last.Epoch)
	if f.batches > 0 && (confirmed || uncontradicted) {
		f.accept(f.last)
	}
	f.previous, f.last = f.last.Start, EpochStart{e, b.BaseOffset()}
	f.batches++
}

func (f *epochFinder) isAssigned(e model.Epoch) bool { return f.unassigned == 0 || e < f.unassigned }

func (f *epochFinder) accept(e EpochStart) {
	if e.Epoch > lastEpoch(f.found) {
		f.found, f.before = append(f.found, e), append(f.before, f.previous)
	}
}

// finish returns the history, including the last batch if its epoch is possible.
func (f *epochFinder) finish() []EpochStart {
	if f.batches > 0 && f.isAssigned(f.last.Epoch) {
		f.accept(f.last)
	}
	return f.found
}

// agreesWith reports whether a leader epoch checkpoint matches the epochs found in the batches. Batches with an epoch
// after the checkpoint's last one count as having that last epoch.
func (f *epochFinder) agreesWith(checkpoint epochHistory) bool {
	found := f.finish()
	for i, e := range found {
		lastBatch := f.last.Start
		if i+1 < len(found) {
			lastBatch = f.before[i+1]
		}
		if want := min(e.Epoch, lastEpoch(checkpoint)); checkpoint.at(e.Start) != want || checkpoint.at(lastBatch) != want {
			return false
		}
	}
	return true
}

// adoptEpochs updates the leader epoch history of the recovered range to match the epochs that f found in its batches.
func (o *opener) adoptEpochs(f *epochFinder) error {
	if f.batches == 0 {
		return nil
	}
	o.epochs.mu.Lock()
	defer o.epochs.mu.Unlock()
	if err := o.loadEpochsLocked(); err != nil {
		return err
	}
	stored := o.epochs.mu.list
	list := stored
	// Keep the stored checkpoint if the batches agree with it, because it may also list epochs that have no records.
	if !f.agreesWith(stored) {
		list = slices.DeleteFunc(slices.Clone(stored), func(e EpochStart) bool { return e.Start >= o.trustedEnd })
	}
	for _, e := range f.finish() {
		if e.Epoch > lastEpoch(list) {
			list = assignEpoch(slices.Clip(list), e)
		}
	}
	before := epochHistory(list).at(f.last.Start - 1)
	lastBatchBeginsEpoch := before != model.NoEpoch && before != f.last.Epoch
	if lastBatchBeginsEpoch && !slices.Contains(stored, f.last) {
		o.mu.unconfirmed = f.last.Start
	}
	if slices.Equal(list, stored) {
		return nil
	}
	if o.epochs.mu.stale {
		return o.storeEpochsLocked(list)
	}
	o.epochs.mu.list, o.epochs.mu.unflushed = list, true
	return nil
}

// lowerEpochStart moves the start of epoch e down to offset `to`, after another replica has confirmed that the batch
// there belongs to e. It does so only if e is the first epoch that begins at or after that offset. The start can be too
// high because recovery may reject an epoch's first batch when the second one is damaged.
func (l *Log) lowerEpochStart(e model.Epoch, to model.Offset) (moved bool, err error) {
	l.epochs.mu.Lock()
	defer l.epochs.mu.Unlock()
	list := slices.Clone(l.epochs.mu.list)
	i := slices.IndexFunc(list, func(x EpochStart) bool { return x.Start >= to })
	if i < 0 || list[i].Epoch != e {
		return false, nil
	}
	list[i].Start = to
	l.rebuilt.Store(true)
	return true, l.storeEpochsLocked(list)
}

// rebuildEpochs derives the leader epochs from the batches. It reads only the segments in which the epoch may change.
func (l *Log) rebuildEpochs() ([]EpochStart, error) {
	segments := l.segmentsFrom(0)
	var f epochFinder
	for i, s := range segments {
		if i+1 < len(segments) && len(f.found) > 0 {
			next := model.NoEpoch
			_, err := l.walkIntact(segments[i+1], func(c *batchChecker, _, _ int64) bool { next = c.header.LeaderEpoch(); return false })
			sameEpochThroughout := err == nil && next == lastEpoch(f.found) && next == f.last.Epoch
			if sameEpochThroughout {
				continue
			}
		}
		if _, err := l.walkIntact(s, func(c *batchChecker, _, _ int64) bool { f.add(c.header); return true }); unlessMalformed(err) != nil {
			return nil, err
		}
	}
	found := f.finish()
	if r := l.state.Load().Remote; len(found) == 0 && r != nil && len(r.Epochs) > 0 {
		found = []EpochStart{{lastEpoch(r.Epochs), segments[0].base}}
	}
	return found, nil
}
