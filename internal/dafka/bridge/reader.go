package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// rangeRefreshInterval is the interval between refreshes of log start offsets, which retention advances.
const rangeRefreshInterval = 5 * time.Second

// reader is the node that serves fetches and publishes topics; see [mesh.FetchServer].
type reader struct {
	*mesh.FetchServer
	b    *Bridge
	opts rfc46.ReaderOptions

	// Guarded by the FetchServer's lock.
	table   *table
	indexes map[*meshPartition]int // Index in table, which is the state machine's partition number.

	logReader logReader // Used only by the run goroutine.
}

func newReader(b *Bridge, address, writer string) *reader {
	o := rfc46.ReaderOptions{Address: address, Writer: writer}
	return &reader{FetchServer: mesh.NewFetchServer(rfc46.NewReader(o)), b: b, opts: o, table: &table{}, indexes: map[*meshPartition]int{}}
}

// applyTable applies a new table. If partitions were removed or replaced, the state machine is rebuilt, and pending
// requesters retry.
func (r *reader) applyTable(t *table) {
	r.Lock()
	defer r.Unlock()
	from := len(r.table.parts)
	if t.rebuilt {
		r.Machine, r.indexes, from = rfc46.NewReader(r.opts), map[*meshPartition]int{}, 0
	}
	r.table = t
	for i, p := range t.parts[from:] {
		r.indexes[p] = from + i
		r.updateRangeLocked(p)
	}
}

// updateRange refreshes a partition's offset range.
func (r *reader) updateRange(p *meshPartition) {
	r.Lock()
	defer r.Unlock()
	r.updateRangeLocked(p)
}

// updateRangeLocked passes a partition's offset range to the state machine. If a log starts above 0, its first
// records were deleted here, or were already gone from all other stores. Peers that fetch those records are told
// that they are gone.
func (r *reader) updateRangeLocked(p *meshPartition) {
	place, known := r.indexes[p]
	if !known || p.replica == nil {
		return
	}
	if start, end := p.offsetRange(); end > 0 {
		r.Machine.SetRange(place, p.Partition, 0, start, end)
	}
}

// updateAllRanges refreshes the offset ranges of all partitions.
func (r *reader) updateAllRanges() {
	r.Lock()
	parts := r.table.parts
	r.Unlock()
	for _, p := range parts {
		r.updateRange(p)
	}
}

// run serves requests until ctx ends.
func (r *reader) run(ctx context.Context) {
	ticker := time.NewTicker(rangeRefreshInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			r.b.retryUnavailable()
			r.updateAllRanges()
		case <-r.Wakeup:
		}
		for r.Turn(ctx, r.source) && ctx.Err() == nil {
		}
	}
}

// source returns the function that serves the partition with the given state machine number.
func (r *reader) source(number int) func(*mesh.Response) {
	p := r.table.parts[number]
	return func(a *mesh.Response) { r.respond(p, a) }
}

// respond reads records and sends them.
func (r *reader) respond(p *meshPartition, a *mesh.Response) {
	first := a.Read.First
	gap, err := r.logReader.read(p, first, first+uint64(a.Read.Count), func(_ uint64, content []byte) bool { return a.Add(content) })
	a.Flush()
	if a.IsEmpty() {
		a.Gap = gap
	}
	if a.StartAdvanced = errors.Is(err, partition.ErrOutOfRange); a.StartAdvanced {
		r.updateRange(p)
	}
}
