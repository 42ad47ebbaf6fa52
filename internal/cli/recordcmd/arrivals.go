package recordcmd

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// extent holds the offsets of one partition from which the flags select a range. Only those that the flags need are valid.
type extent struct {
	first, end model.Offset
	// from and to are those of --from-time and --to-time. Each is end if no record is that recent.
	from, to model.Offset
}

// extents are those of the partitions that have responded.
type extents map[model.Partition]extent

func (e extents) partitions() []model.Partition {
	return slices.SortedFunc(maps.Keys(e), lookup.ComparePartitions)
}

// arrivals looks up the extents of partitions in the background, so that a command can read some partitions while it waits for the
// others. It waits until the request timeout. Only the command's goroutine may call its methods.
type arrivals struct {
	pending map[model.Partition]bool
	// batches is closed when the lookup has ended. Only then is result set.
	batches chan extents
	result  error
	// failure is result, once all batches have been taken.
	failure error
	cancel  func()
}

// lookUp starts to look up partitions. The caller must call stop.
func (d *session) lookUp(parts []model.Partition) (*arrivals, error) {
	timestamps, toExtent, err := d.flags.timestamps()
	if err != nil {
		return nil, err
	}
	return d.lookUpAt(parts, timestamps, d.flags.lookupLevel(), toExtent), nil
}

// lookupLevel says whether a partition ends at its high watermark or at its last stable offset. A read with an end must include the
// transactions that are open now, and a time may lie within one. A read of new records includes them by starting before them.
func (f *consumeFlags) lookupLevel() consume.Isolation {
	if f.hasEnd() && !f.isTail || f.from != "" {
		return consume.ReadUncommitted
	}
	return consume.Isolation(f.level)
}

func (d *session) lookUpAt(parts []model.Partition, timestamps []int64, level consume.Isolation, toExtent func([]model.Offset) extent) *arrivals {
	pending := setOf(parts)
	parts = slices.SortedFunc(maps.Keys(pending), lookup.ComparePartitions)
	ctx, cancel := d.flags.WithTimeout(d.ctx)
	a := &arrivals{pending: pending, batches: make(chan extents, len(parts)), cancel: cancel}

	gradual := lookup.Gradual{Admin: admin.New(d.m), Timestamps: timestamps, Level: level, What: "the records"}
	gradual.OnFound = func(found map[model.Partition][]model.Offset) {
		batch := make(extents, len(found))
		for p, offsets := range found {
			batch[p] = toExtent(offsets)
		}
		a.batches <- batch
	}
	go func() {
		defer close(a.batches)
		a.result = gradual.Run(ctx, parts)
		if a.result != nil && d.ctx.Err() != nil {
			a.result = context.Cause(d.ctx)
		}
	}()
	return a
}

// timestamps returns what to look up in each partition, and a function that reads the offsets. The end precedes the times, so that the
// records that are appended in between are not skipped.
func (f *consumeFlags) timestamps() (all []int64, toExtent func([]model.Offset) extent, _ error) {
	if f.from == "" {
		all = append(all, lookup.Earliest)
	}
	stopsAtEnd := f.hasEnd() && f.group == "" // A member finds the end by its lag.
	if !f.fromBeginning || stopsAtEnd {
		all = append(all, lookup.Latest)
	}
	special := slices.Clone(all)

	times, err := f.times(time.Now())
	if err != nil {
		return nil, nil, err
	}
	all = append(all, times...)

	return all, func(offsets []model.Offset) (e extent) {
		if i := slices.Index(special, lookup.Earliest); i >= 0 {
			e.first = offsets[i]
		}
		if i := slices.Index(special, lookup.Latest); i >= 0 {
			e.end = offsets[i]
		}
		atTimes := offsets[len(special):]
		if len(atTimes) > 0 {
			e.from, e.to = e.orEnd(atTimes[0]), e.orEnd(atTimes[len(atTimes)-1])
		}
		return e
	}, nil
}

func (e extent) orEnd(atTime model.Offset) model.Offset {
	if atTime == model.NoOffset {
		return e.end
	}
	return atTime
}

func (a *arrivals) stop() {
	a.cancel()
	for range a.batches {
	}
}

// isOver reports whether no further partition will arrive.
func (a *arrivals) isOver() bool { return len(a.pending) == 0 || a.failure != nil }

// take returns the partitions that have arrived since the last call, without waiting.
func (a *arrivals) take() extents {
	found := extents{}
	for !a.isOver() {
		select {
		case batch, isOpen := <-a.batches:
			maps.Copy(found, a.accept(batch, isOpen))
		default:
			return found
		}
	}
	return found
}

// await is like take, but waits until partitions arrive, the lookup fails, or limit has passed.
func (a *arrivals) await(limit time.Duration) extents {
	select {
	case batch, isOpen := <-a.batches:
		found := extents{}
		maps.Copy(found, a.accept(batch, isOpen))
		maps.Copy(found, a.take())
		return found
	case <-time.After(limit):
		return nil
	}
}

func (a *arrivals) accept(batch extents, isOpen bool) extents {
	if !isOpen {
		a.failure = a.result
	}
	for p := range batch {
		delete(a.pending, p)
	}
	return batch
}
