package record

import (
	"math"

	"github.com/barnabas-log/barnabas/model"
)

// timestampSearch holds the first record of a scan that reaches the target timestamp.
type timestampSearch struct {
	from      int32 // The lowest offset delta to consider.
	found     bool
	delta     int32
	timestamp int64
}

func (s *timestampSearch) take(timestamp int64, delta int32) {
	if !s.found && delta >= s.from {
		s.found, s.delta, s.timestamp = true, delta, timestamp
	}
}

// FirstSince finds the batch's first record at or after the offset from whose timestamp is at least ts. It streams
// the records, so it needs only one window of memory regardless of the decompressed size. Errors are of type
// *Error.
func (b Batch) FirstSince(ts int64, from model.Offset) (at model.Offset, timestamp int64, ok bool, err error) {
	s := timestampSearch{from: int32(min(max(0, from-b.BaseOffset()), math.MaxInt32))}
	w := recordScanner{
		base: b.BaseTimestamp(), count: b.Count(), low: math.MinInt64, high: max(ts, math.MinInt64+1) - 1,
		maxRecord: math.MaxInt, search: &s,
	}
	if b.IsLogAppendTime() {
		w.useBatchTime, w.batchTime = true, b.MaxTimestamp()
	}
	if c := b.Codec(); c != None {
		w.compressed = true
		err = w.scanCompressed(c, b.Payload(), &CheckOptions{})
	} else {
		err = w.scanAll(b.Payload(), &CheckOptions{})
	}
	if err != nil {
		return model.NoOffset, NoTimestamp, false, err
	}
	return b.BaseOffset() + model.Offset(s.delta), s.timestamp, s.found, nil
}
