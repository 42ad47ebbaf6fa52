package zmtp

import (
	"context"
	"sync"
	"sync/atomic"
)

// inbox is the socket's queue of received batches. Readers block while it is full, which applies TCP backpressure.
// They are woken in FIFO order, so that a busy peer cannot starve the others.
type inbox struct {
	mu       sync.Mutex
	filled   sync.Cond // Wakes receivers when a message arrives.
	emptied  sync.Cond // Wakes connection readers when there is room.
	batches  []*Batch
	first    int // Index of the oldest message.
	messages int
	bytes    int
	closed   bool

	maxMessages int
	maxBytes    int
}

func newInbox(maxMessages, maxBytes int) *inbox {
	i := &inbox{maxMessages: maxMessages, maxBytes: maxBytes}
	i.filled.L, i.emptied.L = &i.mu, &i.mu
	return i
}

// batchCost returns a batch's cost against the limits, including per-message overhead.
func batchCost(b *Batch) (messages, bytes int) {
	n := len(b.Messages) + len(b.Subscriptions)
	return n, b.bytes + 64*n
}

// put waits for space and adds b. It returns false if cut is set or the inbox is closed first.
func (i *inbox) put(b *Batch, cut *atomic.Bool) bool {
	messages, bytes := batchCost(b)
	i.mu.Lock()
	defer i.mu.Unlock()
	for !i.closed && !cut.Load() && i.messages > 0 && (i.messages+messages > i.maxMessages || i.bytes+bytes > i.maxBytes) {
		i.emptied.Wait()
	}
	if i.closed || cut.Load() {
		i.emptied.Signal() // Pass on a wakeup that another reader may need.
		return false
	}
	i.batches = append(i.batches, b)
	i.messages += messages
	i.bytes += bytes
	i.filled.Signal()
	if i.messages < i.maxMessages {
		i.emptied.Signal() // There may be space for another reader's batch too.
	}
	return true
}

// get waits for a batch, or until the context is done or the inbox closed.
func (i *inbox) get(ctx context.Context) (*Batch, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.empty() && !i.closed {
		stop := context.AfterFunc(ctx, i.wake)
		defer stop()
	}
	for i.empty() && !i.closed {
		if ctx.Err() != nil {
			i.filled.Signal()
			return nil, context.Cause(ctx)
		}
		i.filled.Wait()
	}
	if i.closed {
		return nil, ErrClosed
	}
	b := i.batches[i.first]
	i.batches[i.first] = nil
	i.first++
	if i.first == len(i.batches) {
		i.batches, i.first = i.batches[:0], 0
	} else if i.first > len(i.batches)/2 {
		n := copy(i.batches, i.batches[i.first:])
		clear(i.batches[n:])
		i.batches, i.first = i.batches[:n], 0
	}
	messages, bytes := batchCost(b)
	i.messages -= messages
	i.bytes -= bytes
	i.emptied.Signal()
	return b, nil
}

func (i *inbox) empty() bool { return i.first == len(i.batches) }

// wake wakes all waiters to recheck their conditions.
func (i *inbox) wake() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.filled.Broadcast()
	i.emptied.Broadcast()
}

func (i *inbox) close() {
	i.mu.Lock()
	i.closed = true
	i.batches, i.first = nil, 0
	i.mu.Unlock()
	i.wake()
}
