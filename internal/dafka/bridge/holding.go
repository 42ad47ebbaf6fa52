package bridge

import (
	"cmp"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// limited lowers an offset to the limit of a prefix.
func (p *meshPartition) limited(offset uint64) uint64 {
	if p.Role == bridgestate.Prefix {
		return min(offset, p.Limit)
	}
	return offset
}

// holding returns the records that the mesh can read, without their tips. It is zero unless this node leads.
func (p *meshPartition) holding() rfc46.Holding {
	if p.replica == nil {
		return rfc46.Holding{}
	}
	h := p.state.Holding()
	if h.End > 0 {
		h.Time = p.timeOf(h.End - 1)
	}
	return h
}

// holding returns what this node announces under the address of a partition that is no prefix. Other nodes take any head for the
// word of the whole cluster, so the prefixes that this node does not lead count as complete until their leaders say otherwise.
func (t *table) holding(last *meshPartition, epochAt func(*meshPartition, uint64) rfc46.Epoch) rfc46.Holding {
	h := last.holding()
	if prefixes := t.prefixes[last.Partition]; len(prefixes) > 0 {
		h = withPrefixes(prefixes, h)
	}
	h.HasBranch = last.hasBranch.Load()
	at := func(sequence uint64) rfc46.Epoch { return epochAt(t.at(last.Partition, sequence), sequence) }
	h.Tips = bridgestate.TipsOf(h.Held(), at)
	if h.Start > 0 { // The cache may still have the deleted record.
		h.Deleted = cmp.Or(at(h.Start).IDAt(h.Start-1), at(h.Start-1).ID, last.rememberedEpoch(h.Start-1))
	}
	return h
}

// withPrefixes joins prefixes with the holding that follows them. The result ends with the last partition that this node leads.
// Records that are deleted while earlier ones remain become a gap.
func withPrefixes(prefixes []*meshPartition, last rfc46.Holding) rfc46.Holding {
	all := rfc46.Holding{Start: prefixes[0].First, End: last.End}
	add := func(first uint64, h rfc46.Holding) {
		if all.Start == first {
			all.Start = h.Start
		}
		all.Gaps = all.Gaps.Union(h.Gaps).Union(rfc46.Span(max(all.Start, first), h.Start))
	}
	for _, p := range prefixes {
		h := p.holding()
		all.End = max(all.End, h.End)
		if h.End == 0 {
			h.Start = min(max(p.First, p.deletedBefore.Load()), p.Limit)
		}
		add(p.First, h)
	}
	if last.End > 0 {
		add(prefixes[len(prefixes)-1].Limit, last)
	}
	all.Start = min(all.Start, all.End)
	all.Gaps = all.Gaps.Within(rfc46.Span(all.Start, all.End))
	return all
}

// rememberedEpoch returns the epoch of a record that need not be in the log, or 0.
func (p *meshPartition) rememberedEpoch(sequence uint64) rfc46.EpochID {
	switch {
	case p.state != nil:
		return p.state.RememberedEpoch(sequence)
	case sequence+1 == p.First:
		return p.Parent
	}
	return 0
}

// loadTips reads the gaps and epochs that the holding of a partition's address needs, unless they are cached.
func (t *table) loadTips(p *meshPartition) {
	if p.state.FindGaps(); p.isStored() {
		p.state.CheckHistory()
	}
	if last := t.byPartition[p.Partition]; last != nil {
		t.holding(last, (*meshPartition).epochAt)
	}
}
