package bridge

import "github.com/barnabas-log/barnabas/internal/dafka/rfc46"

// A partition's history also lists the ranges that its log has skipped. The bridge does not acknowledge their records, and asks the
// stores for them if they appear later.

// maxSkipped limits those ranges. Beyond it, the lowest ones are joined, so the records between them come again in a branch.
const maxSkipped = 256

func skippedText(skipped rfc46.Ranges) string {
	var gaps rfc46.Gaps
	for _, r := range skipped {
		gaps = append(gaps, rfc46.Gap{Range: r})
	}
	text, _ := gaps.MarshalText() // It never fails.
	return string(text)
}

func parseSkipped(text string) (skipped rfc46.Ranges) {
	var gaps rfc46.Gaps
	_ = gaps.UnmarshalText([]byte(text)) // Only skippedText writes the value.
	for _, g := range gaps {
		skipped = append(skipped, g.Range)
	}
	return skipped
}

func (p *meshPartition) setSkipped(skipped rfc46.Ranges) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.skipped = skipped
}

// skippedIn returns the skipped records in [from, to). Those past the log end offset belong to an append that has not happened.
func (p *meshPartition) skippedIn(from, to uint64) rfc46.Ranges {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.skipped) == 0 {
		return nil
	}
	return p.skipped.Within(rfc46.Span(from, to))
}

// beforeSkipped returns the start of the skipped records that end at an offset, or that offset.
func (p *meshPartition) beforeSkipped(offset uint64) uint64 {
	if all := p.skippedIn(p.first, offset); len(all) > 0 && all[len(all)-1].To == offset {
		return all[len(all)-1].From
	}
	return offset
}

// skippedWith returns the records that the partition has skipped once the runs are appended.
func (p *meshPartition) skippedWith(runs []rfc46.Run) rfc46.Ranges {
	end := p.logEnd()
	skipped, last := p.skippedIn(0, end), lastEpochOf(p.historyWith(nil))
	for _, r := range runs {
		if gap := r.GapAfter(end, last); len(gap) > 0 {
			skipped = skipped.Union(gap)
		}
		if r.End() > end {
			end, last = r.End(), r.Epoch.ID
		}
	}
	if extra := len(skipped) - maxSkipped; extra > 0 {
		return skipped.Union(rfc46.Span(skipped[0].From, skipped[extra].To))
	}
	return skipped
}
