package rfc46

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// Gap is a range of records that a consumer has passed because no node had them. It is an exception to the consumer's position
// and [History], which cover all earlier records.
type Gap struct {
	Range
	// Epoch is that of the records, or 0 if the records of any epoch fill the gap.
	Epoch EpochID
	// IsOpen says that the consumer knows only the epoch's ID. The gap then reaches back through that epoch and the ones before
	// it, and From is only where the consumer began to skip.
	IsOpen bool
	// MayBeOld says that the records may precede the subscription.
	MayBeOld bool
}

// Gaps are sorted by their ends. No method modifies them, so they can be shared.
type Gaps []Gap

func (all Gaps) with(more ...Gap) Gaps {
	all = slices.DeleteFunc(slices.Concat(all, more), func(g Gap) bool { return g.From >= g.To })
	slices.SortStableFunc(all, func(a, b Gap) int { return cmp.Or(cmp.Compare(a.To, b.To), cmp.Compare(a.Epoch, b.Epoch)) })
	return slices.Compact(all)
}

func (all Gaps) endAfter(sequence uint64) bool { return len(all) > 0 && all[len(all)-1].To > sequence }

func (g Gap) overlaps(id EpochID, r Range) bool {
	return max(g.From, r.From) < min(g.To, r.To) && !g.Epoch.Contradicts(id)
}

// Find returns a gap that has any of an epoch's records in a range.
func (all Gaps) Find(id EpochID, r Range) (Gap, bool) {
	for i := len(all) - 1; i >= 0 && all[i].To > r.From; i-- {
		if all[i].overlaps(id, r) {
			return all[i], true
		}
	}
	return Gap{}, false
}

// Without returns the gaps that remain after an epoch's records in a range have arrived.
func (all Gaps) Without(id EpochID, r Range) Gaps {
	if _, ok := all.Find(id, r); !ok {
		return all
	}
	rest := make(Gaps, 0, len(all)+1)
	for _, g := range all {
		if g.overlaps(id, r) {
			if g.IsOpen { // Only records without an epoch leave it open, and they cannot tell where it begins.
				g.Epoch, g.IsOpen = 0, false
			}
			before := g
			before.To, g.From = r.From, r.To
			rest = append(rest, before)
		}
		rest = append(rest, g)
	}
	return rest.with()
}

// Limit joins the lowest gaps so that at most n remain, which must be positive. The records between them then come again.
func (all Gaps) Limit(n int) Gaps {
	if len(all) <= n {
		return all
	}
	last := len(all) - n
	joined := Gap{Range: all[last].Range, Epoch: all[last].Epoch, MayBeOld: true}
	for _, g := range all[:last+1] {
		if g.IsOpen || !g.Epoch.Is(joined.Epoch) {
			joined.Epoch = 0
		}
		joined.From, joined.MayBeOld = min(joined.From, g.From), joined.MayBeOld && g.MayBeOld
	}
	return all[last+1:].with(joined)
}

// gapsOf returns the gaps of a node that skips a range, and continues in an epoch.
func (h History) gapsOf(skipped Range, e Epoch, mayBeOld bool) (gaps Gaps) {
	add := func(id EpochID, from, to uint64) {
		lacking := Span(from, to)
		if id != 0 && len(h) > 0 && h[0].Epoch == 0 { // The node has had these without an epoch, unless it has just skipped them.
			lacking = lacking.Without(Span(h[0].From, min(h[0].To, skipped.From)))
		}
		for _, r := range lacking {
			gaps = append(gaps, Gap{Range: r, Epoch: id, MayBeOld: mayBeOld})
		}
	}
	switch {
	case e.ID == 0:
		add(0, skipped.From, skipped.To)
		return gaps
	case h.find(e.ID) != nil || e.Base == 0:
	case e.Parent == 0:
		add(0, skipped.From, e.Base)
	case h.find(e.Parent) != nil:
		add(e.Parent, h.endOf(e.Parent), e.Base)
	case skipped.From < e.Base || !h.Has(Tip{Last: e.Base - 1}):
		gaps = Gaps{{Range: Range{min(skipped.From, e.Base-1), e.Base}, Epoch: e.Parent, IsOpen: true, MayBeOld: mayBeOld}}
	}
	add(e.ID, max(e.Base, h.endOf(e.ID)), skipped.To)
	return gaps
}

const (
	gapIsOpen = 1 << iota
	gapMayBeOld
)

// MarshalText implements [encoding.TextMarshaler].
func (all Gaps) MarshalText() ([]byte, error) {
	var b []byte
	for _, g := range all {
		b = binary.BigEndian.AppendUint64(b, uint64(g.Epoch))
		for _, n := range [...]uint64{g.From, g.To - g.From, flagIf(g.IsOpen, gapIsOpen) | flagIf(g.MayBeOld, gapMayBeOld)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return base64.RawStdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (all *Gaps) UnmarshalText(text []byte) error {
	var v fields
	var gaps Gaps
	for v.rest, v.err = base64.RawStdEncoding.AppendDecode(nil, text); len(v.rest) > 0 && v.err == nil; {
		id, from := v.epochID(), v.next(0, MaxSequence)
		count, flags := v.next(1, MaxSequence+1-from), v.next(0, gapIsOpen|gapMayBeOld)
		gaps = append(gaps, Gap{Range{from, from + count}, id, flags&gapIsOpen != 0, flags&gapMayBeOld != 0})
	}
	if v.err != nil {
		return errors.New("rfc46: malformed gaps")
	}
	*all = gaps.with()
	return nil
}
