//go:build ranked

package lockorder

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/petermattis/goid"
)

// Mutex is a sync.Mutex that panics when it is taken out of order.
type Mutex[Rank any] struct{ mu sync.Mutex }

// Lock checks the lock order and locks m.
func (m *Mutex[Rank]) Lock() {
	held.acquire(reflect.TypeFor[Rank]())
	m.mu.Lock()
}

// Unlock unlocks m. It must be called by the goroutine that locked it.
func (m *Mutex[Rank]) Unlock() {
	m.mu.Unlock()
	held.release(reflect.TypeFor[Rank]())
}

// RWMutex is a sync.RWMutex that panics when it is taken out of order. The order applies to readers too, because a
// reader may wait for a writer that waits for another reader.
type RWMutex[Rank any] struct{ mu sync.RWMutex }

// Lock checks the lock order and locks m for writing.
func (m *RWMutex[Rank]) Lock() {
	held.acquire(reflect.TypeFor[Rank]())
	m.mu.Lock()
}

// Unlock undoes Lock. It must be called by the same goroutine.
func (m *RWMutex[Rank]) Unlock() {
	m.mu.Unlock()
	held.release(reflect.TypeFor[Rank]())
}

// RLock checks the lock order and locks m for reading.
func (m *RWMutex[Rank]) RLock() {
	held.acquire(reflect.TypeFor[Rank]())
	m.mu.RLock()
}

// RUnlock undoes RLock. It must be called by the same goroutine.
func (m *RWMutex[Rank]) RUnlock() {
	m.mu.RUnlock()
	held.release(reflect.TypeFor[Rank]())
}

// held tracks the locks that all goroutines hold.
var held = &holders{}

// holders lists the locks that are held. It is sharded by goroutine, which reduces contention and keeps the lists short.
type holders [64]struct {
	sync.Mutex
	locks []heldLock
}

type heldLock struct {
	goroutine int64
	rank      reflect.Type
}

// acquire records that this goroutine is acquiring a lock, and panics if that violates the order. It runs before the
// lock is taken, because taking it might deadlock.
func (h *holders) acquire(rank reflect.Type) {
	me := goid.Get()
	shard := &h[me%int64(len(h))]
	shard.Lock()
	defer shard.Unlock()
	for _, l := range shard.locks {
		if l.goroutine == me && l.rank.Len() >= rank.Len() {
			panic(fmt.Sprintf("lock %s taken while %s is held: see internal/lib/lockorder/order.go", rank.Name(), l.rank.Name()))
		}
	}
	shard.locks = append(shard.locks, heldLock{me, rank})
}

func (h *holders) release(rank reflect.Type) {
	me := goid.Get()
	shard := &h[me%int64(len(h))]
	shard.Lock()
	defer shard.Unlock()
	last := len(shard.locks) - 1
	for i := last; i >= 0; i-- {
		if shard.locks[i] == (heldLock{me, rank}) {
			shard.locks[i] = shard.locks[last]
			shard.locks = shard.locks[:last]
			return
		}
	}
	panic(fmt.Sprintf("lock %s released by a goroutine that did not take it", rank.Name()))
}
