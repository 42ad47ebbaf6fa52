// Package syncmap has a [sync.Map] that importers do not compile again.
//
// A sync.Map has a field of a generic type. The compiler instantiates that type's methods in each package that can reach the field
// through any chain of types, which takes longer than compiling many a whole package. Here the chain ends at an interface, and
// no method is inlined, because its body would bring the type back.
package syncmap

import (
	"sync"
	"sync/atomic"
)

// Map has the methods of a [sync.Map]. The zero value is an empty map.
type Map struct{ entries atomic.Value }

// entriesOf is no method, because importers would reach the type through its result.
func entriesOf(m *Map) *sync.Map {
	if m.entries.Load() == nil {
		m.entries.CompareAndSwap(nil, new(sync.Map))
	}
	return m.entries.Load().(*sync.Map)
}

// Load is [sync.Map.Load].
//
//go:noinline
func (m *Map) Load(key any) (value any, ok bool) { return entriesOf(m).Load(key) }

// Store is [sync.Map.Store].
//
//go:noinline
func (m *Map) Store(key, value any) { entriesOf(m).Store(key, value) }

// LoadOrStore is [sync.Map.LoadOrStore].
//
//go:noinline
func (m *Map) LoadOrStore(key, value any) (actual any, loaded bool) {
	return entriesOf(m).LoadOrStore(key, value)
}

// CompareAndSwap is [sync.Map.CompareAndSwap].
//
//go:noinline
func (m *Map) CompareAndSwap(key, old, value any) bool {
	return entriesOf(m).CompareAndSwap(key, old, value)
}

// CompareAndDelete is [sync.Map.CompareAndDelete].
//
//go:noinline
func (m *Map) CompareAndDelete(key, old any) bool { return entriesOf(m).CompareAndDelete(key, old) }

// Delete is [sync.Map.Delete].
//
//go:noinline
func (m *Map) Delete(key any) { entriesOf(m).Delete(key) }

// Clear is [sync.Map.Clear].
//
//go:noinline
func (m *Map) Clear() { entriesOf(m).Clear() }

// Range is [sync.Map.Range].
//
//go:noinline
func (m *Map) Range(visit func(key, value any) bool) { entriesOf(m).Range(visit) }
