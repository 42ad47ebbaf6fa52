package rfc46

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"
)

// A bridge cannot go back in a partition, so the stores copy the records that it has in [doubt] to a branch. The originals stay,
// and the bridge repeats its request for as long as they do.

// wholeCopySuffix ends the name of a copy that reaches back to a record that a bridge has had. That bridge will forget the
// record's epoch, which must not cause a longer copy.
func wholeCopySuffix(bridge string) string {
	return fmt.Sprintf("-%08X", crc32.ChecksumIEEE([]byte(bridge)))
}

// copyBranch handles a GET-BRANCH. It copies the last range of the tip's branch that has no copy yet.
func (w *Writer) copyBranch(now time.Time, m *Message) {
	p, d := w.known[Partition{Subject: string(m.Subject), Address: string(m.Address)}], m.Detail
	if p == nil || d == nil || d.Store == w.opts.Store || w.opts.Log == nil || p.isSplitting || m.Epoch.ID.isLeaderEpoch() {
		return
	}
	h, later, whole := w.opts.Log.Holding(p.Partition), m.Epoch, wholeCopySuffix(d.Store)
	for _, own := range slices.Backward(h.Held().Within(Span(0, m.Sequence+1))) {
		t := h.tipOf(own)
		if !t.ID.Is(later.IDAt(t.Last)) || d.History.Has(t) || w.hasCopy(p.Partition, t, t.ID.BranchName()+whole, t.Last) {
			return
		}
		from, name := own.To, t.ID.BranchName()
		for e := t.Epoch; e.ID != 0 && from > own.From; e = w.opts.Log.EpochAt(p.Partition, from-1) {
			if d.History.Has(Tip{e, from - 1}) {
				name += whole
				break
			}
			from, later = max(e.Base, own.From, d.History.endOf(e.ID)), e
		}
		if !w.hasCopy(p.Partition, t, t.ID.BranchName(), from) {
			w.split(now, p, Split{Partition: p.Partition, Range: Range{from, own.To}, Tip: t.ID, Copy: name})
			return
		}
	}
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
