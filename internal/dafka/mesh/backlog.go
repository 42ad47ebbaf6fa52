package mesh

import (
	"sync"

	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// Backlog holds the batches that a store has received but not yet stored. The store's [rfc46.Writer] still
// references their contents. Callers must hold the state machine's lock.
type Backlog struct {
	Limit  int           // Limit on Bytes; the last batch may exceed it.
	held   []*zmtp.Batch // Batches that the state machine references.
	bytes  int           // Total size of held.
	space  sync.Cond     // Signaled when held is emptied, urgent drops or the backlog closes.
	urgent int           // The number of fetch responses waiting for space. They take priority over published records.
	closed bool
}

// NewBacklog returns an empty backlog guarded by l, the state machine's lock.
func NewBacklog(l sync.Locker, limit int) *Backlog {
	b := &Backlog{Limit: limit}
	b.space.L = l
	return b
}

// Bytes returns the size of the held batches.
func (b *Backlog) Bytes() int { return b.bytes }

// Await blocks until the backlog has free space. It returns false if the backlog is closed.
func (b *Backlog) Await(urgent bool) bool {
	if urgent {
		b.urgent++
		defer func() { b.urgent--; b.space.Broadcast() }()
	}
	for !b.closed && (b.bytes >= b.Limit || !urgent && b.urgent > 0) {
		b.space.Wait()
	}
	return !b.closed
}

// Add holds a batch.
func (b *Backlog) Add(batch *zmtp.Batch) {
	b.held = append(b.held, batch)
	b.bytes += batch.Bytes()
}

// Take removes and returns all held batches. The caller passes them to Release once they are stored. before is an
// earlier result, whose memory is reused.
func (b *Backlog) Take(before []*zmtp.Batch) []*zmtp.Batch {
	all := b.held
	b.held, b.bytes = before[:0], 0
	b.space.Broadcast()
	return all
}

// Drop releases all held batches.
func (b *Backlog) Drop() { b.held = Release(b.Take(nil)) }

// Close unblocks all callers of Await.
func (b *Backlog) Close() {
	b.closed = true
	b.space.Broadcast()
}

// Release releases the batches and returns the emptied slice for reuse.
func Release(batches []*zmtp.Batch) []*zmtp.Batch {
	for _, b := range batches {
		b.Release()
	}
	clear(batches)
	return batches[:0]
}
