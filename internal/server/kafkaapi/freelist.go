package kafkaapi

import "sync"

// freeList recycles response objects within a connection. It needs a lock because the reader starts a response and
// the writer may finish it.
type freeList[T any] struct {
	mu   sync.Mutex
	free []*T
}

// maxFree is the number of objects kept for reuse. An idempotent producer has five requests in flight.
const maxFree = 8

// get returns a used T, or nil.
func (l *freeList[T]) get() *T {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.free)
	if n == 0 {
		return nil
	}
	t := l.free[n-1]
	l.free = l.free[:n-1]
	return t
}

func (l *freeList[T]) put(t *T) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.free) < maxFree {
		l.free = append(l.free, t)
	}
}
