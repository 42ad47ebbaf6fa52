package rfc46

import "time"

// A writer follows the end of each partition with one cursor, and fills the gaps behind it with another. It fetches only
// gaps that some node's head has offered, so records that are lost everywhere cause no traffic.

// noteOffer starts the repair of the gaps that the sender of a head can fill.
func (w *Writer) noteOffer(now time.Time, p *writerPartition, head *Message) {
	theirs := head.Holding()
	switch w.undoSkip(now, &p.cursor, &theirs); {
	case len(p.held.Gaps) == 0:
	case w.opts.AppendsOnly:
		w.requestCopies(p, head)
	case len(p.offered) < maxGaps:
		p.offered = p.offered.Union(p.held.Gaps.Within(theirs.Held()))
		w.repairNext(now, p)
	}
}

// repairNext fetches the first offered gap, unless a repair is in progress.
func (w *Writer) repairNext(now time.Time, p *writerPartition) {
	if r := p.repair; r != nil {
		if gap, ok := p.held.Gaps.From(r.next); p.appending || r.fetchEnd != 0 && ok && gap.From == r.next {
			return
		}
		w.stopFetch(r)
		p.repair = nil
	}
	if p.offered = p.offered.Within(p.held.Gaps); len(p.offered) == 0 {
		return
	}
	gap := p.offered[0]
	p.offered, p.repair = p.offered[1:], new(newCursor(p.Partition))
	p.repair.next, p.repair.end, p.repair.bounded, p.repair.probing = gap.From, gap.To, true, p.probing
	w.fetch(now, p.repair)
}

// Shortfall counts the records that a store knows of but lacks.
type Shortfall struct {
	// Lag counts the records that the store has yet to fetch at the ends of its partitions.
	Lag uint64
	// Missing counts the records in gaps, unless another store's retention has deleted them.
	Missing uint64
}

// Shortfall returns the sums over all partitions.
func (w *Writer) Shortfall() (s Shortfall) {
	for _, p := range w.known {
		s.Lag += p.end - min(p.end, max(p.next, p.expired))
		s.Missing += p.held.Gaps.Union(p.skip.Ranges).Without(Span(0, p.expired)).Count()
	}
	return s
}
