package share

import (
	"cmp"
	"math"

	"github.com/barnabas-log/barnabas/model"
)

// DeliveryState is the state of a record in a share partition. The numbers are Kafka's.
type DeliveryState int8

// The delivery states. Acquired is never stored.
const (
	Available DeliveryState = iota
	Acquired
	Acknowledged
	Archiving // The record is being copied to the dead-letter topic.
	Archived
)

// IsComplete reports whether a record in this state needs no more work.
func (s DeliveryState) IsComplete() bool { return s == Acknowledged || s == Archived }

// Batch is a range of offsets with the same delivery state and delivery count.
type Batch struct {
	First, Last model.Offset
	State       DeliveryState
	Count       int16
}

func (b Batch) isValid() bool {
	return 0 <= b.First && b.First <= b.Last && b.Last < math.MaxInt64 && Available <= b.State && b.State <= Archived && b.Count >= 0
}

// supersedes reports whether b is a later stage in the life of a record than other. Both the count and, within one
// delivery, the state only rise. Writes can therefore be applied in any order, and more than once.
func (b Batch) supersedes(other Batch) bool {
	return cmp.Or(cmp.Compare(b.Count, other.Count), cmp.Compare(b.State, other.State)) > 0
}

// Normalize returns a new list that is sorted, has no overlaps, and has no offsets below start. Where batches
// overlap, the later stage wins. Invalid batches are dropped.
func Normalize(batches []Batch, start model.Offset) []Batch {
	var out []Batch
	for i, b := range batches {
		if i > 0 && b.First <= batches[i-1].Last {
			half := len(batches) / 2
			return merge(Normalize(batches[:half], start), Normalize(batches[half:], start), start)
		}
		if b.isValid() {
			out = extend(out, b, start)
		} else if i+1 < len(batches) { // An invalid batch says nothing about the order of its neighbours.
			return merge(out, Normalize(batches[i+1:], start), start)
		}
	}
	return out
}

// merge overlays two normalized lists into a new one, without the offsets below start.
func merge(a, b []Batch, start model.Offset) []Batch {
	var out []Batch
	for next := start; ; {
		for len(a) > 0 && a[0].Last < next {
			a = a[1:]
		}
		for len(b) > 0 && b[0].Last < next {
			b = b[1:]
		}
		if len(a) == 0 || len(b) > 0 && leads(b[0], a[0], next) {
			a, b = b, a
		}
		if len(a) == 0 {
			return out
		}
		piece := a[0] // It ends where the other list changes.
		if len(b) > 0 && b[0].First > max(next, piece.First) {
			piece.Last = min(piece.Last, b[0].First-1)
		} else if len(b) > 0 {
			piece.Last = min(piece.Last, b[0].Last)
		}
		out = extend(out, piece, next)
		next = piece.Last + 1
	}
}

// leads reports whether x rather than y gives the state of the first offset from next on that either covers.
func leads(x, y Batch, next model.Offset) bool {
	from, other := max(x.First, next), max(y.First, next)
	return from < other || from == other && x.supersedes(y)
}

// extend appends the part of b from start on, joining it to the last batch if only their offsets differ.
func extend(list []Batch, b Batch, start model.Offset) []Batch {
	if b.First = max(b.First, start); b.First > b.Last {
		return list
	}
	if n := len(list) - 1; n >= 0 && list[n].Last+1 == b.First && list[n].State == b.State && list[n].Count == b.Count {
		list[n].Last = b.Last
		return list
	}
	return append(list, b)
}

// wireBatch is the structure that all of Kafka's messages and records use for a batch.
type wireBatch = struct {
	FirstOffset   int64
	LastOffset    int64
	DeliveryState int8
	DeliveryCount int16
}

func fromWire[W ~wireBatch](list []W) []Batch {
	if len(list) == 0 {
		return nil
	}
	out := make([]Batch, len(list))
	for i := range list {
		w := wireBatch(list[i])
		out[i] = Batch{model.Offset(w.FirstOffset), model.Offset(w.LastOffset), DeliveryState(w.DeliveryState), w.DeliveryCount}
	}
	return out
}

func appendWire[W ~wireBatch](out []W, list []Batch) []W {
	for _, b := range list {
		out = append(out, W(wireBatch{int64(b.First), int64(b.Last), int8(b.State), b.Count}))
	}
	return out
}
