package bridgestate

import "github.com/barnabas-log/barnabas/internal/dafka/rfc46"

// gaps describes the records that a log has passed. An ordinary gap is both due and absent. Records that had expired in the stores
// are only absent. A sequence number at which the log has the record of another branch is only due.
type gaps struct {
	// due is saved in the history, and outlasts retention. The bridge does not acknowledge these records, and asks the stores to
	// copy them to a branch if they appear. Those past the log end offset belong to an append that has not happened.
	due rfc46.Ranges
	// absent is what this leader has found the log to lack. Its heads do not offer these records.
	absent rfc46.Ranges
	// isSearched is set once absent has the gaps that were due when this node began to lead.
	isSearched bool
}

// maxGaps limits the due ranges. Beyond it, the lowest ones are joined, so the records between them come again in a branch.
const maxGaps = 256

func gapsText(due rfc46.Ranges) string {
	var all rfc46.Gaps
	for _, r := range due {
		all = append(all, rfc46.Gap{Range: r})
	}
	text, _ := all.MarshalText() // It never fails.
	return string(text)
}

func parseGaps(text string) (due rfc46.Ranges) {
	var all rfc46.Gaps
	_ = all.UnmarshalText([]byte(text)) // Only gapsText writes the value.
	for _, g := range all {
		due = append(due, g.Range)
	}
	return due
}

// NoteAbsent takes note that the log lacks the records in [from, to).
func (p *Partition) NoteAbsent(from, to uint64) {
	p.update(func(m *Memory) { m.gaps.absent = m.gaps.absent.Union(rfc46.Span(from, to)) })
}

// FindGaps looks up in the log what earlier leaders have skipped. Only the first call reads.
func (p *Partition) FindGaps() {
	if p.memory.Load().gaps.isSearched {
		return
	}
	for _, r := range p.dueIn(p.bounds()) {
		p.NoteAbsent(r.From, p.Log.Next(r.From))
	}
	p.update(func(m *Memory) { m.gaps.isSearched = true })
}

func (p *Partition) dueIn(from, to uint64) rfc46.Ranges {
	return p.memory.Load().gaps.due.Within(rfc46.Span(from, to))
}

// BeforeSkipped returns the start of the due records that end at an offset, or that offset.
func (p *Partition) BeforeSkipped(offset uint64) uint64 {
	if all := p.dueIn(p.First, offset); len(all) > 0 && all[len(all)-1].To == offset {
		return all[len(all)-1].From
	}
	return offset
}

// dueWith returns the records that are due once the runs are appended.
func (p *Partition) dueWith(runs []rfc46.Run) rfc46.Ranges {
	end := p.end()
	due, last := p.dueIn(0, end), lastEpochOf(p.History())
	for _, r := range runs {
		if r.End() > end {
			due = due.Union(r.GapAfter(end, last))
			end, last = r.End(), r.Epoch.ID
		}
	}
	if extra := len(due) - maxGaps; extra > 0 {
		return due.Union(rfc46.Span(due[0].From, due[extra].To))
	}
	return due
}
