package bridge

import (
	"slices"
	"sort"
	"sync"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/runbatch"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxEpochSpans limits an epochCache. That is enough for the tips of as many ranges as a head can describe.
const maxEpochSpans = 2048

// epochCache has the epochs of the records that a leader has appended or looked up, so that commits and heads need no read.
type epochCache struct {
	mu    sync.Mutex
	spans []epochSpan // In the order of their ends.
}

type epochSpan struct {
	rfc46.Range
	epoch rfc46.Epoch
}

func (c *epochCache) searchLocked(sequence uint64) int {
	return sort.Search(len(c.spans), func(i int) bool { return c.spans[i].To > sequence })
}

func (c *epochCache) find(sequence uint64) (rfc46.Epoch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := c.searchLocked(sequence); i < len(c.spans) && c.spans[i].From <= sequence {
		return c.spans[i].epoch, true
	}
	return rfc46.Epoch{}, false
}

func (c *epochCache) note(r rfc46.Range, e rfc46.Epoch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := c.searchLocked(r.To)
	if i > 0 && c.spans[i-1].epoch == e && c.spans[i-1].To >= r.From {
		c.spans[i-1].Range = rfc46.Range{From: min(c.spans[i-1].From, r.From), To: r.To}
	} else if c.spans = slices.Insert(c.spans, i, epochSpan{r, e}); len(c.spans) > maxEpochSpans {
		c.spans = slices.Delete(c.spans, maxEpochSpans/2, maxEpochSpans/2+1) // Heads need both ends of the log.
	}
}

// epochOf returns the epoch of a batch's records. As in a store, those of a branch have none.
func (p *meshPartition) epochOf(b record.Batch) rfc46.Epoch {
	switch {
	case p.published:
		return p.leaderEpochOf(b)
	case p.Role == bridgestate.Branch:
		return rfc46.Epoch{}
	}
	return runbatch.EpochOf(b)
}

// epochFrom returns the epoch of an offset, given that of the first batch that ends after it. If compaction has removed the
// batches between two leader epochs, replicas may disagree on where the later one starts, so the offsets before it have none.
func epochFrom(ofBatch rfc46.Epoch, sequence uint64) rfc46.Epoch {
	if sequence < ofBatch.Base {
		return rfc46.Epoch{}
	}
	return ofBatch
}

// epochAt returns the epoch of a record, or the zero Epoch if it has none or this node cannot read it.
func (p *meshPartition) epochAt(sequence uint64) rfc46.Epoch {
	e, _ := p.findEpoch(sequence) // The zero Epoch contradicts no other, and a fetch of the record reports the damage.
	return e
}

// cachedEpochAt is epochAt for callers that hold a lock which metadata changes need.
func (p *meshPartition) cachedEpochAt(sequence uint64) rfc46.Epoch {
	e, _ := p.epochs.find(sequence)
	return e
}

// findEpoch returns the epoch of a record, which need not be committed, or the zero Epoch if the log lacks it.
func (p *meshPartition) findEpoch(sequence uint64) (rfc46.Epoch, error) {
	if p.replica == nil || p.Role == bridgestate.Branch || sequence < p.First || model.Offset(sequence) >= p.replica.End() {
		return rfc46.Epoch{}, nil
	}
	if e, ok := p.epochs.find(sequence); ok {
		return e, nil
	}
	b, err := p.batchFrom(model.Offset(sequence))
	if b == nil || !p.published && uint64(b.BaseOffset()) > sequence {
		return rfc46.Epoch{}, err
	}
	e, known := epochFrom(p.epochOf(b), sequence), rfc46.Range{From: min(sequence, uint64(b.BaseOffset())), To: uint64(b.End())}
	switch {
	case p.published && e.ID == 0:
		known = rfc46.Range{From: sequence, To: sequence + 1}
	case p.published && b.LeaderEpoch() == p.epoch:
		known.To = rfc46.MaxSequence // This leader writes all later records.
	}
	p.epochs.note(known, e)
	return e, nil
}

// batchFrom reads the first batch that ends after an offset. It returns nil if there is none, or if the offset is deleted.
func (p *meshPartition) batchFrom(offset model.Offset) (record.Batch, error) {
	log := p.replica.Log()
	if offset < log.Start() || offset >= log.End() {
		return nil, nil
	}
	view, err := log.ReadVerified(offset, log.End(), 1, true)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	data, err := view.Bytes(nil)
	if err != nil || len(data) == 0 {
		return nil, err
	}
	b, _, err := record.Next(data)
	if err == nil {
		_, err = p.replica.State(p.epoch) // Only a leader's log is safe from truncation.
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}
