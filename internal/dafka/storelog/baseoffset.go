package storelog

import (
	"errors"
	"math"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var errBaseOffset = errors.New("the batch's base offset is damaged")

// baseSequenceAt returns the base sequence of a store's batch, which repeats its base offset. The checksum does not cover that
// offset, and next to a gap no other batch shows that it is wrong.
func baseSequenceAt(base model.Offset) int32 { return int32(base & math.MaxInt32) }

func isMisplaced(b record.Batch) bool {
	return b.BaseSequence() != record.NoSequence && b.BaseSequence() != baseSequenceAt(b.BaseOffset())
}

// dropMisplacedBatches sets aside the last batches if their base offsets are damaged. With a wrong log end offset, the store would
// acknowledge records that it has never had.
func dropMisplacedBatches(log *commitlog.Log) error {
	for {
		end := log.End()
		at, ok := misplacedFrom(log)
		if !ok {
			return nil
		}
		if err := log.Truncate(at, commitlog.ReasonUnreachable); err != nil || log.End() >= end {
			return err
		}
	}
}

// misplacedFrom returns the end of the intact records before the last batch, if that one's base offset is damaged. The log was
// written without gaps, so a gap shows that too, also in a batch without a base sequence.
func misplacedFrom(log *commitlog.Log) (model.Offset, bool) {
	if at, ok := log.UnconfirmedFrom(); ok {
		return at, true
	}
	b := lastBatch(log)
	if b == nil {
		return 0, false
	}
	for _, d := range log.Damaged() {
		bytes := d.End - d.Position // They explain a gap only if they can have had that many records.
		isUnexplained := d.Segment == log.ActiveBase() && bytes > 0 && int64(d.To-d.From) > bytes
		if d.To == b.BaseOffset() && (isUnexplained || isMisplaced(b)) {
			return d.From, true
		}
	}
	written := log.ActiveBase() + (model.Offset(b.BaseSequence())-log.ActiveBase())&math.MaxInt32
	return min(written, b.BaseOffset()), isMisplaced(b)
}

// lastBatch returns nil if the batch cannot be read.
func lastBatch(log *commitlog.Log) record.Batch {
	v, err := log.ReadVerified(log.End()-1, log.End(), 1, true)
	if err != nil {
		return nil
	}
	defer v.Close()
	data, err := v.Bytes(nil)
	if b, _, bad := record.Next(data); err == nil && bad == nil {
		return b
	}
	return nil
}
