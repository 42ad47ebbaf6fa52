//go:build ranked

package lockorder

import (
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/petermattis/goid"
)

// Mutex is a sync.Mutex that panics when it is taken out of order.
type Mutex[Rank any] struct{ mu sync.Mutex }

// Lock is that of sync.Mutex.
func (m *Mutex[Rank]) Lock() {
	held.take(reflect.TypeFor[Rank]())
	m.mu.Lock()
}

// Unlock is that of sync.Mutex, by the goroutine that took the lock.
func (m *Mutex[Rank]) Unlock() {
	m.mu.Unlock()
	held.giveBack(reflect.TypeFor[Rank]())
}

// RWMutex is a sync.RWMutex that panics when it is taken out of order. Readers keep
// to the order, too: one may wait for a writer that waits for another reader.
type RWMutex[Rank any] struct{ mu sync.RWMutex }

// Lock is that of sync.RWMutex.
func (m *RWMutex[Rank]) Lock() {
	held.take(reflect.TypeFor[Rank]())
	m.mu.Lock()
}

// Unlock is that of sync.RWMutex, by the goroutine that took the lock.
func (m *RWMutex[Rank]) Unlock() {
	m.mu.Unlock()
	held.giveBack(reflect.TypeFor[Rank]())
}

// RLock is that of sync.RWMutex.
func (m *RWMutex[Rank]) RLock() {
	held.take(reflect.TypeFor[Rank]())
	m.mu.RLock()
}

// RUnlock is that of sync.RWMutex, by the goroutine that took the lock.
func (m *RWMutex[Rank]) RUnlock() {
	m.mu.RUnlock()
	held.giveBack(reflect.TypeFor[Rank]())
}

// held are the locks of all goroutines.
var held = &holders{}

// holders are the ranks that each goroutine holds, by its id. They are spread over
// many maps, so that goroutines seldom wait for each other here.
type holders [64]struct {
	sync.Mutex
	ranks map[int64][]reflect.Type
}

// take notes that this goroutine takes a lock, and panics if it must not. It comes
// before the wait, which may be for ever.
func (h *holders) take(rank reflect.Type) {
	me := goid.Get()
	some := &h[me%int64(len(h))]
	some.Lock()
	defer some.Unlock()
	for _, r := range some.ranks[me] {
		if r.Len() >= rank.Len() {
			panic(fmt.Sprintf("lock %s taken while %s is held: see internal/lib/lockorder/order.go", rank.Name(), r.Name()))
		}
	}
	if some.ranks == nil {
		some.ranks = map[int64][]reflect.Type{}
	}
	some.ranks[me] = append(some.ranks[me], rank)
}

func (h *holders) giveBack(rank reflect.Type) {
	me := goid.Get()
	some := &h[me%int64(len(h))]
	some.Lock()
	defer some.Unlock()
	i := slices.Index(some.ranks[me], rank)
	if i < 0 {
		panic(fmt.Sprintf("lock %s given back by a goroutine that did not take it", rank.Name()))
	}
	if some.ranks[me] = slices.Delete(some.ranks[me], i, i+1); len(some.ranks[me]) == 0 {
		delete(some.ranks, me)
	}
}
