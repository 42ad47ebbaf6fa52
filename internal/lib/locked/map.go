// Package locked has a map whose lock has a rank.
package locked

import (
	"maps"
	"sync"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
)

// Map is a map with a lock of its own, for entries that need not change together with other state. The zero value is
// an empty map.
type Map[Rank any, K comparable, V any] struct {
	mu      lockorder.Mutex[Rank]
	entries map[K]V
}

// Get returns the value of a key, or the zero value.
func (m *Map[_, K, V]) Get(key K) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[key]
}

// Set sets the value of a key.
func (m *Map[_, K, V]) Set(key K, value V) { m.Update(key, func(V, bool) V { return value }) }

// Update atomically replaces the value of a key.
func (m *Map[_, K, V]) Update(key K, next func(old V, exists bool) V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[K]V{}
	}
	old, exists := m.entries[key]
	m.entries[key] = next(old, exists)
}

// Delete removes a key.
func (m *Map[_, K, V]) Delete(key K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, key)
}

// DeleteFunc deletes the entries that match. It holds the lock while it calls matches.
func (m *Map[_, K, V]) DeleteFunc(matches func(K, V) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.entries, matches)
}

// Len returns the number of entries.
func (m *Map[_, K, V]) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.entries)
}

// Snapshot returns a copy of the entries. Unlike maps.Clone, it does not copy the room that deleted entries have left.
func (m *Map[_, K, V]) Snapshot() map[K]V {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := make(map[K]V, len(m.entries))
	maps.Copy(entries, m.entries)
	return entries
}

// Take removes all entries and returns them.
func (m *Map[_, K, V]) Take() map[K]V {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := m.entries
	m.entries = nil
	return entries
}

// Liveness returns the lock, for a liveness probe.
func (m *Map[_, K, V]) Liveness() sync.Locker { return &m.mu }
