package commitlog

import (
	"hash/crc32"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Neither the leader epoch checkpoint nor the leader epoch in a batch has a checksum. The recovery point has one for
// the checkpoint. Above the recovery point, the batches must confirm each other.

// epochSum returns the checksum of the leader epochs of the records in [start, end). It is never 0.
func epochSum(list []EpochStart, start, end model.Offset) uint32 {
	var covered []EpochStart
	if start < end {
		covered = epochsBetween(list, start, end-1)
	}
	return max(1, crc32.Checksum(FormatEpochs(covered), castagnoli))
}

// epochFinder derives a leader epoch history from consecutive batches. It leaves out an epoch that contradicts its
// neighbours. A read then reports that batch as damaged.
type epochFinder struct {
	// unassigned, if not zero, is the first leader epoch that the controller has not assigned yet. A batch with such an
	// epoch is damaged, unless the next batch has it too. Then the metadata is outdated instead.
	unassigned model.Epoch
	found      []EpochStart
	// before holds, for each of found, the base offset of the preceding batch.
	before []model.Offset
	// last is the latest batch, which the next one has yet to confirm, and previous is the base offset of the one before.
	last     EpochStart
	previous model.Offset
	batches  int
}

func (f *epochFinder) add(b record.Batch) {
	e := b.LeaderEpoch()
	// If this batch falls behind the history, it is the damaged one and not its predecessor.
	if f.batches > 0 && (e == f.last.Epoch || (e > f.last.Epoch || e < lastEpoch(f.found)) && f.isAssigned(f.last.Epoch)) {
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

// agreesWith reports whether a checkpoint has the right leader epoch for each batch, as far as it reaches.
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

// adoptEpochs makes the leader epochs of the recovered range those of its batches.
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
	// The checkpoint is right if the batches agree with it. It may also know epochs without records.
	if !f.agreesWith(stored) {
		list = slices.DeleteFunc(slices.Clone(stored), func(e EpochStart) bool { return e.Start >= o.trustedEnd })
	}
	for _, e := range f.finish() {
		if e.Epoch > lastEpoch(list) {
			list = assignEpoch(slices.Clip(list), e)
		}
	}
	if before := epochHistory(list).at(f.last.Start - 1); before != model.NoEpoch && before != f.last.Epoch && !slices.Contains(stored, f.last) {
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

// lowerEpochStart corrects the history if e is the first epoch that begins after an offset, and another replica has
// confirmed that the batch there has it. If an epoch's second batch is damaged, recovery may have blamed the first.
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
	l.mu.Lock()
	segments := l.mu.segments
	l.mu.Unlock()
	var f epochFinder
	for i, s := range segments {
		if i+1 < len(segments) && len(f.found) > 0 {
			next := model.NoEpoch
			_, err := l.walkIntact(segments[i+1], func(c *batchChecker, _, _ int64) bool { next = c.header.LeaderEpoch(); return false })
			if err == nil && next == lastEpoch(f.found) && next == f.last.Epoch {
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
