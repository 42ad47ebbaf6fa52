package rfc46

import (
	"cmp"
	"slices"
	"sort"
	"time"
)

// Range holds the sequence numbers in [From, To).
type Range struct{ From, To uint64 }

// Ranges is a set of sequence numbers. Its ranges ascend, and neither touch nor are empty. No method modifies a set, so
// sets can be shared.
type Ranges []Range

// Span returns the set [from, to).
func Span(from, to uint64) Ranges {
	if from >= to {
		return nil
	}
	return Ranges{{from, to}}
}

// Union returns the numbers that are in s or t.
func (s Ranges) Union(t Ranges) (out Ranges) {
	all := slices.Concat(s, t)
	slices.SortFunc(all, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	for _, r := range all {
		if last := len(out) - 1; last >= 0 && r.From <= out[last].To {
			out[last].To = max(out[last].To, r.To)
		} else {
			out = append(out, r)
		}
	}
	return out
}

// Without returns the numbers that are in s but not in t.
func (s Ranges) Without(t Ranges) (out Ranges) {
	for _, r := range s {
		for len(t) > 0 && t[0].To <= r.From {
			t = t[1:]
		}
		for i := 0; i < len(t) && t[i].From < r.To; i++ {
			out, r.From = append(out, Span(r.From, t[i].From)...), t[i].To
		}
		out = append(out, Span(r.From, r.To)...)
	}
	return out
}

// Within returns the numbers that are in both s and t.
func (s Ranges) Within(t Ranges) Ranges { return s.Without(s.Without(t)) }

// Count returns the size of the set.
func (s Ranges) Count() (n uint64) {
	for _, r := range s {
		n += r.To - r.From
	}
	return n
}

// From returns the first range of the numbers from sequence on, if there are any.
func (s Ranges) From(sequence uint64) (Range, bool) {
	for _, r := range s {
		if r.To > sequence {
			return Range{max(r.From, sequence), r.To}, true
		}
	}
	return Range{}, false
}

// around returns the range that has a number, if any.
func (s Ranges) around(sequence uint64) (Range, bool) {
	at := sort.Search(len(s), func(i int) bool { return s[i].To > sequence })
	if at == len(s) || s[at].From > sequence {
		return Range{}, false
	}
	return s[at], true
}

// Holding is what a store has of a partition: the records in [Start, End), except for Gaps.
type Holding struct {
	// Retention has deleted the records before Start, so the store does not want them back.
	Start, End uint64
	// Deleted is the epoch of the last of those. Retention has not deleted another branch's records with the same numbers.
	Deleted EpochID
	// Gaps are the records that the store has missed, or that are damaged.
	Gaps Ranges
	// Tips are the last records of the held ranges, in order, except for those without an epoch.
	Tips []Tip
	// IsPublisher and HasBranch are those of a [Detail].
	IsPublisher, HasBranch bool
	// Time is when the last record arrived in the mesh's stores, or later. It is zero if that is unknown.
	Time time.Time
}

// Held returns the records that the store can serve.
func (h *Holding) Held() Ranges { return Span(h.Start, h.End).Without(h.Gaps) }

// tipOf returns the tip of a held range, whose epoch may be unknown.
func (h *Holding) tipOf(r Range) Tip { return Tip{tipAt(h.Tips, r.To-1), r.To - 1} }

// next returns the first record from sequence on that is neither deleted nor in a gap.
func (h *Holding) next(sequence uint64) uint64 {
	sequence = max(sequence, h.Start)
	if gap, ok := h.Gaps.From(sequence); ok && gap.From == sequence {
		return gap.To
	}
	return sequence
}

// detail returns the description of h for a message. With too many gaps, it claims fewer records than the store has.
func (h *Holding) detail(store string, members Members) *Detail {
	gaps, tips := h.Gaps, h.Tips
	if len(gaps) > maxGaps {
		gaps = gaps.Union(Span(gaps[maxGaps-1].From, gaps[len(gaps)-1].To))
		tips = slices.DeleteFunc(slices.Clone(tips), func(t Tip) bool { _, isHidden := gaps.around(t.Last); return isHidden })
	}
	return &Detail{Store: store, Start: h.Start, Deleted: h.Deleted, Gaps: gaps, Tips: tips, IsPublisher: h.IsPublisher, HasBranch: h.HasBranch, Members: members}
}

// Holding returns what the sender of a head claims to have, without the time and the tips.
func (m *Message) Holding() Holding {
	if d := m.Detail; d != nil {
		return Holding{Start: d.Start, End: m.Sequence + 1, Deleted: d.Deleted, Gaps: d.Gaps, HasBranch: d.HasBranch}
	}
	return Holding{Start: m.First, End: m.Sequence + 1}
}
