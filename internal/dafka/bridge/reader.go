package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// lookEvery is the interval between refreshes of log start offsets, which retention advances.
const lookEvery = 5 * time.Second

// reader is the node that serves fetches and publishes topics; see [mesh.FetchServer].
type reader struct {
	*mesh.Desk
	b *Bridge
	o rfc46.ReaderOptions

	// Guarded by the FetchServer's lock.
	table  *table
	places map[*part]int // Index in table, which is the state machine's partition number.

	pages pages // Owned by run.
}

func newReader(b *Bridge, address, writer string) *reader {
	o := rfc46.ReaderOptions{Address: address, Writer: writer}
	return &reader{Desk: mesh.NewDesk(rfc46.NewReader(o)), b: b, o: o, table: &table{}, places: map[*part]int{}}
}

// follow applies a new table. If partitions were removed or replaced, the state machine is rebuilt, and pending
// requesters retry.
func (r *reader) follow(t *table) {
	r.Lock()
	defer r.Unlock()
	from := len(r.table.parts)
	if t.anew {
		r.Machine, r.places, from = rfc46.NewReader(r.o), map[*part]int{}, 0
	}
	r.table = t
	for i, p := range t.parts[from:] {
		r.places[p] = from + i
		r.holdsLocked(p)
	}
}

// holds refreshes a partition's offset range.
func (r *reader) holds(p *part) {
	r.Lock()
	defer r.Unlock()
	r.holdsLocked(p)
}

// holdsLocked passes a partition's offset range to the state machine. A log that starts above 0 has lost its first
// records, here or at all other stores, and requesters of those records are told so.
func (r *reader) holdsLocked(p *part) {
	place, known := r.places[p]
	if !known || p.replica == nil {
		return
	}
	if start, end := p.holds(); end > 0 {
		r.Machine.Holds(place, p.Partition, 0, start, end)
	}
}

// look refreshes the offset ranges of all partitions.
func (r *reader) look() {
	r.Lock()
	parts := r.table.parts
	r.Unlock()
	for _, p := range parts {
		r.holds(p)
	}
}

// run serves requests until ctx ends.
func (r *reader) run(ctx context.Context) {
	looks := time.NewTicker(lookEvery)
	defer looks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-looks.C:
			r.b.look()
			r.look()
		case <-r.Bell:
		}
		for r.Turn(ctx, r.source) && ctx.Err() == nil {
		}
	}
}

// source returns the function that serves the partition with the given state machine number.
func (r *reader) source(number int) func(*mesh.Answer) {
	p := r.table.parts[number]
	return func(a *mesh.Answer) { r.answer(p, a) }
}

// answer reads records and sends them.
func (r *reader) answer(p *part, a *mesh.Answer) {
	first := a.Read.First
	gap, err := r.pages.read(p, first, first+uint64(a.Read.Count), func(_ uint64, content []byte) bool { return a.Add(content) })
	a.Flush()
	if a.Nothing() {
		a.Gap = gap
	}
	if a.Moved = errors.Is(err, partition.ErrOutOfRange); a.Moved {
		r.holds(p)
	}
}
