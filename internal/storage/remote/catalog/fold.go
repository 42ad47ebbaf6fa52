package catalog

import (
	"slices"
)

const (
	// A folded catalog keeps the oldest 1/headShare of a log's segments, and at least minHead. Its leader lists the
	// partition again when retention has deleted those. A request lists 1,000 segments, so that costs 0.032 requests for
	// each deleted segment, however long the history is.
	headShare = 32
	minHead   = 64
)

// Fold returns a catalog in which one piece stands for the middle of the log. A leader uploads at the end and deletes at
// the start, so it needs only the size of the rest, and can keep its catalog in memory however long the history is. The
// result is valid while the log start offset is below Folded.From.
func (c Catalog) Fold(h History) Catalog {
	chain := c.Chain(h)
	first := slices.IndexFunc(chain, func(p Piece) bool { return p.Segment == c.Folded.Segment })
	if first < 0 {
		first = max(minHead, len(chain)/headShare)
	}
	if len(chain) < first+minHead || chain[first-1].To != chain[first].From {
		return c
	}
	folded := Segment{Base: chain[first].From, End: chain[first].From}
	for _, p := range chain[first : len(chain)-1] { // The last piece has the time of the newest uploaded record.
		if p.From > folded.End {
			break
		}
		folded.End, folded.Size, folded.MaxTimestamp = p.To, folded.Size+p.Bytes(), max(folded.MaxTimestamp, p.MaxTimestamp)
	}
	var kept []Segment
	for _, s := range c.Segments {
		if s.Base < folded.Base || s.End > folded.End {
			kept = append(kept, s)
		}
	}
	c.Segments, c.Folded = kept, Piece{folded, folded.Base, folded.End}
	return c
}

// NeedsUnfolding reports whether the log start offset has reached the folded part, so that it must be listed again.
func (c Catalog) NeedsUnfolding(h History) bool { return c.Folded.To > 0 && h.Start >= c.Folded.From }
