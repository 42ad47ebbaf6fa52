package rfc46

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"
)

// A bridge cannot go back in a partition, so the stores copy the records that it has skipped or has in [doubt] to a branch. The
// originals stay, and the bridge repeats its request for as long as they do.

// requestCopies asks for the records that another store's head offers in p's gaps.
func (w *Writer) requestCopies(p *writerPartition, head *Message) {
	theirs, d := head.Holding(), head.Detail
	if d == nil || d.Store == "" || d.Store == w.opts.Store || len(p.held.Gaps.Within(theirs.Held())) == 0 {
		return
	}
	own := p.held.detail(w.opts.Store, nil)
	own.History = w.opts.History(p.Partition)
	w.sends = append(w.sends, Send{Message: Message{Kind: GetBranch, Address: p.address, Subject: p.subject, Sequence: p.held.End - 1, Detail: own}})
}

// copyForBridge handles a GET-BRANCH.
func (w *Writer) copyForBridge(now time.Time, m *Message) {
	switch p, d := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}], m.Detail; {
	case p == nil || d == nil || d.Store == w.opts.Store || w.opts.Log == nil || p.isSplitting:
	case len(d.Gaps) > 0:
		w.copyGaps(now, p, d)
	case !m.Epoch.ID.isLeaderEpoch():
		w.copyBranch(now, p, m)
	}
}

// copyGaps copies the ranges in a bridge's gaps that have no copy yet. Another bridge cannot copy, and leaves that to the stores.
func (w *Writer) copyGaps(now time.Time, p *writerPartition, bridge *Detail) {
	if w.opts.AppendsOnly {
		return
	}
	h := w.opts.Log.Holding(p.Partition)
	held := h.Held()
	for _, r := range held.Within(bridge.Gaps) {
		t := Tip{w.opts.Log.EpochAt(p.Partition, r.To-1), r.To - 1}
		if p.isFetchingFrom(r.To, bridge.Gaps) || w.hasCopy(p.Partition, t, t.ID.BranchName()+wholeCopySuffix(bridge.Store), r.From) {
			continue
		}
		s := Split{Partition: p.Partition, Range: r, Tip: t.ID, Copy: t.ID.BranchName()}
		if own, _ := held.around(r.From); len(bridge.History) > 0 { // The bridge may have had another branch before the gap.
			w.extendCopy(&s, own.From, bridge)
		}
		switch {
		case w.hasCopy(p.Partition, t, t.ID.BranchName(), s.From):
		case p.isSplitting: // The copies for one request count as one split.
			w.splits = append(w.splits, s)
		default:
			w.split(now, p, s)
		}
	}
}

// wholeCopySuffix ends the name of a copy that reaches back to a record that a bridge has had. That bridge will forget the
// record's epoch, which must not cause a longer copy.
func wholeCopySuffix(bridge string) string {
	return fmt.Sprintf("-%08X", crc32.ChecksumIEEE([]byte(bridge)))
}

// isFetchingFrom reports whether the rest of a gap is arriving. A copy of the first part would be repeated in that of the whole.
func (p *writerPartition) isFetchingFrom(sequence uint64, gaps Ranges) bool {
	_, isInGap := gaps.around(sequence)
	return isInGap && (p.repair != nil && p.repair.isOnFirstTry() || sequence >= p.held.End && p.isOnFirstTry())
}

// copyBranch copies the last range of a tip's branch that has no copy yet.
func (w *Writer) copyBranch(now time.Time, p *writerPartition, m *Message) {
	d := m.Detail
	h, later, whole := w.opts.Log.Holding(p.Partition), m.Epoch, wholeCopySuffix(d.Store)
	for _, own := range slices.Backward(h.Held().Within(Span(0, m.Sequence+1))) {
		t := h.tipOf(own)
		if !t.ID.Is(later.IDAt(t.Last)) || d.History.Has(t) || w.hasCopy(p.Partition, t, t.ID.BranchName()+whole, t.Last) {
			return
		}
		s := Split{Partition: p.Partition, Range: Range{own.To, own.To}, Tip: t.ID, Copy: t.ID.BranchName()}
		if later = w.extendCopy(&s, own.From, d); s.From < s.To && !w.hasCopy(p.Partition, t, t.ID.BranchName(), s.From) {
			w.split(now, p, s)
			return
		}
	}
}

// extendCopy adds the earlier records that a bridge's history lacks, back to first at most. It returns the earliest one's epoch.
func (w *Writer) extendCopy(s *Split, first uint64, bridge *Detail) (earliest Epoch) {
	for s.From > first {
		e := w.opts.Log.EpochAt(s.Partition, s.From-1)
		if e.ID == 0 {
			break
		}
		if bridge.History.Has(Tip{e, s.From - 1}) {
			s.Copy += wholeCopySuffix(bridge.Store)
			break
		}
		s.From, earliest = max(e.Base, first, bridge.History.endOf(e.ID)), e
	}
	return earliest
}

// hasCopy reports whether a branch with this name has the records from a sequence number to a tip, or has had them until retention.
func (w *Writer) hasCopy(of Partition, t Tip, name string, from uint64) bool {
	for _, p := range w.known {
		if strings.HasSuffix(p.Address, name) && p.held.End > t.Last && len(p.held.Gaps) == 0 {
			if origin, first := p.Origin(); origin == of && first <= from {
				return true
			}
		}
	}
	return false
}
