package catalog

import (
	"math"
	"sort"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// History identifies the records of a log in [Start, End) by their leader epochs.
type History struct {
	Start, End model.Offset
	// Epochs increase in both fields. Records before the first entry have model.NoEpoch.
	Epochs []commitlog.EpochStart
}

// EpochAt returns the leader epoch of the record at an offset.
func (h History) EpochAt(o model.Offset) model.Epoch {
	if i := h.entriesUpTo(o); i > 0 {
		return h.Epochs[i-1].Epoch
	}
	return model.NoEpoch
}

func (h History) entriesUpTo(o model.Offset) int {
	return sort.Search(len(h.Epochs), func(i int) bool { return h.Epochs[i].Start > o })
}

// Below returns the history of the records below end.
func (h History) Below(end model.Offset) History {
	n := h.entriesUpTo(end - 1)
	return History{min(h.Start, end), min(h.End, end), h.Epochs[:n:n]}
}

// span returns the offsets of an epoch's records. The range is empty if there are none.
func (h History) span(e model.Epoch) (from, to model.Offset) {
	next := sort.Search(len(h.Epochs), func(i int) bool { return h.Epochs[i].Epoch > e })
	to = min(h.End, h.startAfter(e))
	switch {
	case next > 0 && h.Epochs[next-1].Epoch == e:
		return h.Epochs[next-1].Start, to
	case e == model.NoEpoch:
		return h.Start, to
	}
	return to, to
}

// startAfter returns the offset at which the first epoch above e starts, or the maximum offset if there is none.
func (h History) startAfter(e model.Epoch) model.Offset {
	if next := sort.Search(len(h.Epochs), func(i int) bool { return h.Epochs[i].Epoch > e }); next < len(h.Epochs) {
		return h.Epochs[next].Start
	}
	return math.MaxInt64
}

// CommonEnd returns the offset up to which two logs are known to hold the same records, or 0.
func (h History) CommonEnd(other History) (end model.Offset) {
	consider := func(e model.Epoch) {
		from, to := h.span(e)
		otherFrom, otherTo := other.span(e)
		if max(from, otherFrom) < min(to, otherTo) {
			end = max(end, min(to, otherTo))
		}
	}
	consider(model.NoEpoch)
	for _, e := range other.Epochs {
		consider(e.Epoch)
	}
	return end
}
