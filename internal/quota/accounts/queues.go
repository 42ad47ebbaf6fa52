package accounts

import "context"

// Queue is a part of the node that serves requests in their order, on its own goroutines. An application gets only a few
// places in it. Otherwise an administrator's command or another group's heartbeat would wait behind thousands of requests.
type Queue int

// The queues.
const (
	Controller Queue = iota
	Coordinators
	queues
)

// maxPlaces is enough requests to share a sync, and few enough to be served within a second.
const maxPlaces = 32

// Enter waits until the client's application has a free place in a queue, or until ctx ends. The caller calls leave once,
// when its request is served. A nil Account never waits.
func (a *Account) Enter(ctx context.Context, q Queue) (leave func()) {
	if a != nil {
		places := a.parent.places[q]
		select {
		case places <- struct{}{}:
			return func() { <-places }
		case <-ctx.Done():
		}
	}
	return func() {}
}

// Places returns the semaphore that Enter uses, for a caller that must not always wait.
func (a *Account) Places(q Queue) chan struct{} { return a.parent.places[q] }
