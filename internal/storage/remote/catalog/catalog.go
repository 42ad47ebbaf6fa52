package catalog

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/barnabas-log/barnabas/model"
)

// Catalog lists the manifests and markers of one partition, of all lineages. Its methods do not modify it, so a
// Catalog may be shared.
type Catalog struct {
	Segments []Segment
	Starts   []StartMarker
	Aside    []AsideMarker
	// Damaged holds, for each segment that a read has found damaged, the offset from which it must not be relied on.
	Damaged map[Segment]model.Offset
	// Folded stands for the segments that [Catalog.Fold] has left out, or is zero.
	Folded Piece
	// Histories holds the histories from the manifests of the segments that [Catalog.Unresolved] has named.
	Histories map[Segment]History
}

// With returns a catalog that also has the entries of more.
func (c Catalog) With(more Catalog) Catalog {
	histories := map[Segment]History{}
	maps.Copy(histories, c.Histories)
	maps.Copy(histories, more.Histories)
	c.Segments, c.Starts, c.Aside = union(c.Segments, more.Segments), union(c.Starts, more.Starts), union(c.Aside, more.Aside)
	c.Histories = histories
	return c
}

func union[T comparable](a, b []T) []T {
	return append(difference(a, b), b...)
}

// difference returns a new slice with the elements of a that are not in b.
func difference[T comparable](a, b []T) []T {
	drop := make(map[T]bool, len(b))
	for _, x := range b {
		drop[x] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(x T) bool { return drop[x] })
}

// Without returns a catalog that lacks the entries of less.
func (c Catalog) Without(less Catalog) Catalog {
	c.Segments, c.Starts, c.Aside = difference(c.Segments, less.Segments), difference(c.Starts, less.Starts), difference(c.Aside, less.Aside)
	return c
}

// validEnd returns the offset up to which a segment holds the records of h. known is false if that depends on the
// segment's history and the catalog lacks it.
func (c Catalog) validEnd(s Segment, h History) (end model.Offset, known bool) {
	if s.End <= h.Start || s.Base >= h.End {
		return s.Base, true
	}
	if from, to := h.span(s.LastEpoch); from < min(to, s.End) {
		return min(to, s.End), true
	}
	theirs, known := c.Histories[s]
	return h.CommonEnd(theirs), known
}

// Unresolved returns the segments whose names do not show how far they agree with h. That happens only after an
// unclean election, or on a follower that is behind. The caller adds their histories to the catalog.
func (c Catalog) Unresolved(h History) (list []Segment) {
	for _, s := range c.Segments {
		if _, known := c.validEnd(s, h); !known {
			list = append(list, s)
		}
	}
	return list
}

// Piece is the part [From, To) of a segment that is used for a log.
type Piece struct {
	Segment
	From, To model.Offset
}

// Bytes estimates the size of the piece.
func (p Piece) Bytes() int64 {
	return int64(float64(p.Size) * (float64(p.To-p.From) / float64(p.End-p.Base)))
}

// Chain is a log's records in remote storage, as pieces in offset order that do not overlap. It may have gaps.
type Chain []Piece

// Chain chooses the segments that hold the records of h. It leaves out what is damaged.
func (c Catalog) Chain(h History) (chain Chain) {
	var usable []Piece
	if c.Folded.To > 0 {
		usable = append(usable, c.Folded)
	}
	for _, s := range c.Segments {
		end, _ := c.validEnd(s, h)
		if from, isDamaged := c.Damaged[s]; isDamaged {
			end = min(end, from)
		}
		if end > max(s.Base, h.Start) {
			usable = append(usable, Piece{s, max(s.Base, h.Start), end})
		}
	}
	slices.SortFunc(usable, func(a, b Piece) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Attempt, b.Attempt)) })
	for at := h.Start; len(usable) > 0; {
		at = max(at, usable[0].From)
		best := usable[0]
		for ; len(usable) > 0 && usable[0].From <= at; usable = usable[1:] {
			if usable[0].To > best.To {
				best = usable[0]
			}
		}
		if best.To > at {
			chain, at = append(chain, Piece{best.Segment, at, best.To}), best.To
		}
	}
	return chain
}

// ChainForReads is [Catalog.Chain] with its gaps filled from the damaged segments, most of whose chunks may be intact.
func (c Catalog) ChainForReads(h History) (chain Chain) {
	intact := c.Chain(h)
	if len(c.Damaged) == 0 {
		return intact
	}
	c.Damaged = nil
	for _, spare := range c.Chain(h) {
		for spare.From < spare.To {
			p := spare
			if next := intact.From(p.From); len(next) > 0 && next[0].From <= p.From {
				p.Segment, p.To = next[0].Segment, min(p.To, next[0].To)
			} else if len(next) > 0 {
				p.To = min(p.To, next[0].From)
			}
			if n := len(chain) - 1; n >= 0 && chain[n].Segment == p.Segment && chain[n].To == p.From {
				chain[n].To = p.To
			} else {
				chain = append(chain, p)
			}
			spare.From = p.To
		}
	}
	return chain
}

// From returns the pieces that end above an offset.
func (c Chain) From(o model.Offset) Chain {
	return c[sort.Search(len(c), func(i int) bool { return c[i].To > o }):]
}

// CoveredFrom returns the end of the gapless range that starts at an offset, which is that offset if no piece has it.
func (c Chain) CoveredFrom(o model.Offset) model.Offset {
	for _, p := range c.From(o) {
		if p.From > o {
			break
		}
		o = p.To
	}
	return o
}

// Missing returns how many offsets in [from, end) no piece has.
func (c Chain) Missing(from, end model.Offset) (n model.Offset) {
	for _, p := range c.From(from) {
		if p.From >= end {
			break
		}
		n, from = n+max(0, p.From-from), p.To
	}
	return n + max(0, end-from)
}

// Start returns the log start offset that the start markers prove for h. It may be above h.End. A marker does not
// apply to the records of later epochs, which replace the marked ones after an unclean election.
func (c Catalog) Start(h History) (start model.Offset) {
	for _, m := range c.Starts {
		start = max(start, min(m.Offset, h.startAfter(m.Writer)))
	}
	return start
}

// Newest returns the segment that ends the most recent lineage: of those with the highest last epoch, the longest.
func (c Catalog) Newest() (s Segment, ok bool) {
	if len(c.Segments) == 0 {
		return s, false
	}
	return slices.MaxFunc(c.Segments, func(a, b Segment) int {
		return cmp.Or(cmp.Compare(a.LastEpoch, b.LastEpoch), cmp.Compare(a.End, b.End), cmp.Compare(a.Attempt, b.Attempt))
	}), true
}

// Supersedes reports whether remote storage has committed records that a log lacks, and that no later leader has dropped.
// The epoch of the upload decides that, because a leader may have committed records of earlier epochs and added none.
func (c Catalog) Supersedes(h History) bool {
	if c.Start(h) > h.End {
		return true
	}
	s, ok := c.Newest()
	end, _ := c.validEnd(s, h)
	return ok && s.End > h.Start && end < s.End && s.Writer >= h.EpochAt(h.End-1)
}

// HighestWriter returns the highest leader epoch that has written an object, or model.NoEpoch.
func (c Catalog) HighestWriter() model.Epoch {
	highest := model.NoEpoch
	for _, s := range c.Segments {
		highest = max(highest, s.Writer)
	}
	for _, m := range c.Starts {
		highest = max(highest, m.Writer)
	}
	return highest
}
