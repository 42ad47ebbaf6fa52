package accounts

import "context"

// Queue is a part of the node that serves requests in their order, on its own goroutines. An application gets only a few
// slots in it. Otherwise an administrator's command or another group's heartbeat would wait behind thousands of requests.
type Queue int

// The queues.
const (
	Controller Queue = iota
	Coordinators
	queues
)

// maxSlots is enough requests to share a sync, and few enough to be served within a second.
const maxSlots = 32

// Enter waits until the client's application has a free slot in a queue, or until ctx ends. The caller calls leave once,
// when its request is served. A nil Account never waits.
func (a *Account) Enter(ctx context.Context, q Queue) (leave func()) {
	if a != nil {
		slots := a.parent.slots[q]
		select {
		case slots <- struct{}{}:
			return func() { <-slots }
		case <-ctx.Done():
		}
	}
	return func() {}
}

// Slots returns the semaphore that Enter uses, for a caller that must not always wait.
func (a *Account) Slots(q Queue) chan struct{} { return a.parent.slots[q] }
