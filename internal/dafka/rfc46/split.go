package rfc46

import (
	"cmp"
	"slices"
	"time"
)

// A store keeps one branch under the producer's address: the longest, or in a published partition the publisher's. The store that
// has another branch moves it to a partition of its own, which nodes then replicate and consume like any other.
//
// Each range of consecutive records in a store is of one branch, because a writer takes no record that contradicts its neighbors.
// So two stores differ only if the tip of some range contradicts the other store, and heads need state only the tips.

// Log is what a writer reads of its store to compare branches. If a store that only appends has deleted all its records, its Log
// and [Writer.Stored] must still show the last one, so that no other branch continues it.
type Log interface {
	// Holding returns what the store has of a partition, with the tips.
	Holding(p Partition) Holding
	// EpochAt returns the epoch of a record, or the zero Epoch if it has none or cannot be read.
	EpochAt(p Partition, sequence uint64) Epoch
}

// Split tells a store to give up a branch. Afterwards the driver reports what is left with [Writer.Stored], and calls
// [Writer.AppendFailed]. If the split fails or is lost, a later head repeats it.
type Split struct {
	Partition
	// Range holds the branch's records. It ends with a range of the store's holding.
	Range
	// Tip is the epoch of the last of them.
	Tip EpochID
	// IsPartial says that the branch may begin earlier, among records that one of the two stores lacks.
	IsPartial bool
	// Copy is the branch's name if the records are only for a bridge. A store that can then keeps them in their partition too.
	Copy string
}

// IsLostAtSource reports whether the branch has records that a published topic has lost. Like a follower in Kafka, the store then
// truncates them, and does not offer them as a partition.
func (s *Split) IsLostAtSource() bool { return s.Tip.isLeaderEpoch() }

// dropped is the first record of a branch that the writer has given up. Another store may still have that branch and respond
// first, so the writer rejects the record until the mark's time.
type dropped struct {
	Mark
	epoch EpochID
}

func (d dropped) rejects(now time.Time, sequence uint64, id EpochID) bool {
	return sequence == d.Sequence && id.Is(d.epoch) && now.Before(d.Time)
}

// AnnounceBranch publishes a head if the store has records of a branch. No producer does that, so other stores would not copy the
// branch before their next head request.
func (w *Writer) AnnounceBranch(now time.Time, of Partition, h Holding) {
	if origin, first := of.Origin(); origin != of && h.End > max(first, h.Start) {
		w.sends = append(w.sends, Send{Message: Message{
			Kind: Head, Topic: []byte(of.Subject), Address: []byte(of.Address), Subject: []byte(of.Subject), Sequence: h.End - 1,
			Age: AgeOf(h.Time, now), Detail: h.detail(w.opts.Store, nil),
		}})
	}
}

// announceNewBranches repeats the heads of the branches that recent splits have made. A store or a bridge gets heads on a
// connection of their own, which may come up only after the messages that caused a split.
func (w *Writer) announceNewBranches(now time.Time) {
	if len(w.dropped) == 0 {
		return
	}
	var branches []Partition
	for p := range w.known {
		if origin, _ := p.Origin(); origin != p && now.Before(w.dropped[origin].Time) {
			branches = append(branches, p)
		}
	}
	slices.SortFunc(branches, Partition.Compare)
	for _, p := range branches {
		w.AnnounceBranch(now, p, w.known[p].held)
	}
}

// fits reports whether the record at a cursor agrees with its neighbors. Otherwise the writer asks which branch is longer.
func (w *Writer) fits(now time.Time, p *writerPartition, c *cursor, e Epoch) bool {
	fillsGap := c == p.repair && c.next+1 == c.end
	switch {
	case len(w.dropped) > 0 && w.dropped[p.Partition].rejects(now, c.next, e.ID):
	case p.epochBefore(c.next).Contradicts(e.IDAt(c.next - 1)):
		w.queueAck(p) // The ACK shows a producer that it was rolled back.
		w.askEpoch(now, p, c.next)
	case fillsGap && c.end == p.held.End && p.next > c.end && p.appending: // The next record is not in the log yet.
	case fillsGap && w.opts.Log != nil && w.opts.Log.EpochAt(p.Partition, c.end).IDAt(c.next).Contradicts(e.ID):
		w.askEpoch(now, p, c.end)
	default:
		c.tip = Tip{e, c.next}
		return true
	}
	return false
}

// epochBefore returns the epoch of the record before a sequence number, if that ends a stored range or a run of either cursor.
func (p *writerPartition) epochBefore(sequence uint64) EpochID {
	switch stored := tipAt(p.held.Tips, sequence-1); {
	case stored.ID != 0:
		return stored.ID
	case p.repair != nil && p.repair.tip.Last+1 == sequence:
		return p.repair.tip.ID
	case p.tip.Last+1 == sequence:
		return p.tip.ID
	}
	return 0
}

// askEpoch asks the stores for the epoch of a record. The requests that several messages cause are sent once.
func (w *Writer) askEpoch(now time.Time, p *writerPartition, sequence uint64) {
	if sequence != p.asked.Sequence || now.Sub(p.asked.Time) >= w.retry {
		p.asked, p.yieldsTo = Mark{sequence, now}, ""
		w.getEpoch(&p.cursor, sequence)
	}
}

// compare splits off a branch that contradicts a head, if that of the head's sender takes precedence.
func (w *Writer) compare(now time.Time, p *writerPartition, m *Message) {
	d := m.Detail
	if d == nil || d.Store == "" || d.Store == w.opts.Store || m.Epoch.ID == 0 && len(d.Tips) == 0 || w.opts.Log == nil || p.isSplitting {
		return
	}
	ours, theirs := w.opts.Log.Holding(p.Partition), m.Holding()
	ourRanges, theirRanges := ours.Held(), theirs.Held()
	for t := range m.tips() {
		other, ok := theirRanges.around(t.Last)
		for _, own := range ourRanges {
			switch {
			case !ok || own.From > t.Last || p.isSplitting || !w.yields(p, own, other, t, m):
			case own.To < other.From:
				w.splitLaterEpochs(now, p, ours.tipOf(own), own.From, t.ID)
			case t.Base <= own.To:
				if at, isNeeded := w.findSplit(now, p, ours.tipOf(own), own.From, t, other.From); isNeeded {
					w.askEpoch(now, p, at)
					p.yieldsTo = d.Store
				}
			case (w.paused || w.opts.AppendsOnly && own.To < ours.End) && m.Kind != EpochOf: // No fetch compares the two.
				w.askEpoch(now, p, own.To)
			}
		}
	}
}

// compareOwnRanges splits off the ranges that are newer than a later one. Other stores would copy and give up such a range forever.
func (w *Writer) compareOwnRanges(now time.Time) {
	var gapped []*writerPartition
	for _, p := range w.known {
		if len(p.held.Tips) > 1 || w.opts.AppendsOnly && len(p.held.Tips) > 0 { // Only the Log has the gaps of such a store.
			gapped = append(gapped, p)
		}
	}
	slices.SortFunc(gapped, func(a, b *writerPartition) int { return a.Compare(b.Partition) })
	for _, p := range gapped {
		h := w.opts.Log.Holding(p.Partition)
		for _, own := range h.Held() {
			tip := h.tipOf(own)
			for _, later := range h.Tips {
				if later.Last > own.To && !p.isSplitting && !later.ID.isLeaderEpoch() {
					w.splitLaterEpochs(now, p, tip, own.From, later.ID)
				}
			}
		}
	}
}

// yields reports whether another store's range takes precedence over the writer's.
func (w *Writer) yields(p *writerPartition, own, other Range, t Tip, m *Message) bool {
	switch sender := m.Detail; {
	case t.ID.isLeaderEpoch():
		return sender.IsPublisher
	case m.Kind == EpochOf && sender.Store == p.yieldsTo && t.Last == p.asked.Sequence:
		return true // The node of a cluster that has the earlier records need not know where the range ends.
	default:
		return other.To > own.To || other.To == own.To && sender.Store > w.opts.Store && !sender.HasBranch
	}
}

// findSplit goes back through the epochs of two ranges until they agree. If it needs the epoch of an earlier record of the other
// range, it returns that record. The response continues the search.
func (w *Writer) findSplit(now time.Time, p *writerPartition, own Tip, ownFrom uint64, other Tip, otherFrom uint64) (record uint64, isNeeded bool) {
	e, at := own.Epoch, min(own.Last, other.Last)
	if e.ID == 0 || at < e.Base {
		e = w.opts.Log.EpochAt(p.Partition, at)
	}
	if !e.ID.Contradicts(other.IDAt(at)) {
		return 0, false
	}
	split := Split{Partition: p.Partition, Range: Range{at, own.Last + 1}, Tip: cmp.Or(own.ID, e.ID), IsPartial: true}
	for at >= other.Base {
		split.From = max(e.Base, other.Base, ownFrom)
		at = split.From - 1
		if split.From == 0 || !e.IDAt(at).Contradicts(other.IDAt(at)) {
			split.IsPartial = false
			break
		}
		if split.From == ownFrom {
			break
		}
		split.From = at
		if at < e.Base {
			if e = w.opts.Log.EpochAt(p.Partition, at); e.ID == 0 {
				break
			}
		}
	}
	if split.IsPartial && at < other.Base && at >= max(ownFrom, otherFrom) {
		return at, true
	}
	w.split(now, p, split)
	return 0, false
}

// splitLaterEpochs splits off the epochs of a range that began after another epoch, although that one's records come later.
func (w *Writer) splitLaterEpochs(now time.Time, p *writerPartition, own Tip, ownFrom uint64, other EpochID) {
	split := Split{Partition: p.Partition, Range: Range{own.Last + 1, own.Last + 1}, Tip: own.ID}
	for e := own.Epoch; e.ID.isAfter(other) && split.From > ownFrom; e = w.opts.Log.EpochAt(p.Partition, split.From-1) {
		split.From = max(e.Base, ownFrom)
	}
	if split.From < split.To {
		w.split(now, p, split)
	}
}

// split gives up a branch, unless the last split was too recent. While other stores disagree, the writer can get it back at once.
func (w *Writer) split(now time.Time, p *writerPartition, s Split) {
	switch sinceLast := now.Sub(w.dropped[p.Partition].Time.Add(-w.maxRetry)); {
	case len(p.Address) > maxName-maxBranchSuffix, p.held.HasBranch && sinceLast < w.maxRetry:
	case sinceLast < w.retry && !w.opts.AppendsOnly: // A bridge's splits wait for its controller anyway.
		w.RequestHeads(now)
	default:
		w.abandon(p)
		p.isSplitting, w.splits = true, append(w.splits, s)
		w.dropped[p.Partition] = dropped{Mark{s.From, now.Add(w.maxRetry)}, w.opts.Log.EpochAt(p.Partition, s.From).ID}
	}
}
