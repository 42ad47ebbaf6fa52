package rfc46

import (
	"cmp"
	"slices"
	"time"
)

// No wait can prove that a record is lost: a producer, a store or a backup may return with it at any time. So a consumer keeps
// its [Gaps], and delivers their records late when a store's head offers them.

// late is the fetch of the records that stores offer in a partition's gaps.
type late struct {
	cursor
	offers []offer
	asked  map[uint64]bool // The records whose epochs were requested since the last periodic head request.
}

// offer is a range of one epoch's records, or of any if the ID is 0.
type offer struct {
	Range
	epoch EpochID
}

func (f *trackedPartition) addGaps(more Gaps) {
	if len(more) > 0 {
		f.gaps, f.hasNewGaps = f.gaps.with(more...), true
	}
}

// keepSkipped adds the gaps of a skip that ends at a record of an epoch, except for what retention has deleted of that branch.
func (f *trackedPartition) keepSkipped(s skip, e Epoch) {
	gaps := f.ownHistory().gapsOf(Range{s.Ranges[0].From, f.next}, e, !f.since.IsZero())
	for i := range gaps {
		if g := &gaps[i]; g.Epoch == 0 || s.deleted.Is(g.Epoch) || s.deleted.Is(e.ID) {
			g.From = max(g.From, s.expired)
		}
	}
	f.addGaps(gaps)
}

// closeGaps divides the open gaps of an epoch at its first record.
func (f *trackedPartition) closeGaps(e Epoch) {
	for _, g := range f.gaps {
		if g.IsOpen && g.Epoch.Is(e.ID) {
			// A history may list the epoch as passed, but none of the gap's records has arrived.
			others := slices.DeleteFunc(slices.Clone(f.ownHistory()), func(s Stretch) bool { return s.Epoch.Is(e.ID) })
			f.gaps, f.hasNewGaps = slices.DeleteFunc(slices.Clone(f.gaps), func(other Gap) bool { return other == g }), true
			f.addGaps(others.gapsOf(g.Range, e, g.MayBeOld))
		}
	}
}

// noteOffers handles a store's DIRECT-HEAD or EPOCH-OF.
func (c *Consumer) noteOffers(now time.Time, f *trackedPartition, m *Message) {
	if len(f.gaps) == 0 || !f.wanted {
		return
	}
	if f.late == nil {
		f.late = &late{cursor: newCursor(f.Partition), asked: map[uint64]bool{}}
		f.late.bounded, f.late.isOptional = true, true
	}
	h, hasTips, isAsking := m.Holding(), false, false
	held := h.Held()
	for t := range m.tips() {
		hasTips = true
		if r, ok := held.around(t.Last); ok {
			isAsking = c.noteBranchOffer(f, r.From, t) || isAsking
		}
	}
	for _, g := range f.gaps {
		if g.Epoch == 0 || !hasTips {
			for _, r := range held.Within(Ranges{g.Range}) {
				f.late.add(offer{Range: r})
			}
		}
	}
	if !isAsking && f.late.fetchEnd == 0 { // The responses may offer earlier records, which should come first.
		slices.SortStableFunc(f.late.offers, func(a, b offer) int { return cmp.Compare(a.From, b.From) })
		c.continueLate(now, f)
	}
}

// noteBranchOffer handles a store's records from a sequence number up to a tip. If their earlier epochs may fill a gap too, it
// asks for those and reports true.
func (c *Consumer) noteBranchOffer(f *trackedPartition, first uint64, t Tip) (isAsking bool) {
	f.closeGaps(t.Epoch)
	for _, g := range f.gaps {
		switch end := min(g.To, t.Base); {
		case t.ID.Is(g.Epoch):
			f.late.add(offer{Range{max(g.From, first, t.Base), min(g.To, t.Last+1)}, t.ID})
		case t.ID.isAfter(g.Epoch) && end > first && (g.IsOpen || end > g.From):
			if isAsking = true; !f.late.asked[end-1] {
				f.late.asked[end-1] = true
				c.getEpoch(&f.cursor, end-1)
			}
		}
	}
	return isAsking
}

func (l *late) add(o offer) {
	if o.From < o.To && len(l.offers) < maxGaps && !slices.Contains(l.offers, o) {
		l.offers = append(l.offers, o)
	}
}

// continueLate fetches the next offer, unless a fetch is in flight. A later head repeats an offer whose fetch has failed.
func (c *Consumer) continueLate(now time.Time, f *trackedPartition) {
	l := f.late
	if l.tries >= stallTries && len(l.offers) > 0 { // A store that has gone must not hold up the other offers.
		c.stopFetch(&l.cursor)
	}
	for ; l.fetchEnd == 0 && len(l.offers) > 0; l.offers = l.offers[1:] {
		o := l.offers[0]
		if g, ok := f.gaps.Find(o.epoch, o.Range); ok {
			l.next, l.end, l.wanted = max(o.From, g.From), min(o.To, g.To), o.epoch
			c.fetch(now, &l.cursor)
			c.noteCatchingUp(f)
		}
	}
}

// takeLate handles a record, and reports whether it is the next late one.
func (c *Consumer) takeLate(now time.Time, f *trackedPartition, m *Message, content []byte, from string) bool {
	l := f.late
	isFromCProducer := from == f.Address && m.Age == 0 // It may respond with the wrong content.
	if l.fetchEnd == 0 || m.Sequence != l.next || m.Epoch.ID.Contradicts(l.wanted) || isFromCProducer {
		return false
	}
	record := Range{m.Sequence, m.Sequence + 1}
	switch g, ok := f.gaps.Find(m.Epoch.ID, record); {
	case !ok:
	case g.MayBeOld && c.precedesSubscription(now, f, m.Age):
		f.closeGaps(m.Epoch)
		f.gaps, f.hasNewGaps = f.gaps.Without(m.Epoch.ID, record), true
	default:
		c.deliver(f, m, content)
	}
	c.advance(now, &l.cursor)
	c.continueLate(now, f)
	return true
}

func (c *Consumer) endLate(f *trackedPartition) {
	if f.late != nil {
		c.stopFetch(&f.late.cursor)
		f.late = nil
	}
}
