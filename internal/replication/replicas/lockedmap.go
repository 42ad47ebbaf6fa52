package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
)

// lockedMap is a map with a lock of its own, for entries that need not change together with other state. The zero value is
// an empty map.
type lockedMap[Rank any, K comparable, V any] struct {
	mu      lockorder.Mutex[Rank]
	entries map[K]V
}

// get returns the value of a key, or the zero value.
func (m *lockedMap[_, K, V]) get(key K) V {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.entries[key]
}

func (m *lockedMap[_, K, V]) set(key K, value V) { m.update(key, func(V, bool) V { return value }) }

// update atomically replaces the value of a key.
func (m *lockedMap[_, K, V]) update(key K, next func(old V, exists bool) V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = map[K]V{}
	}
	old, exists := m.entries[key]
	m.entries[key] = next(old, exists)
}

func (m *lockedMap[_, K, V]) delete(key K) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, key)
}

// deleteFunc deletes the entries that match. It holds the lock while it calls matches.
func (m *lockedMap[_, K, V]) deleteFunc(matches func(K, V) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.entries, matches)
}

func (m *lockedMap[_, K, V]) len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.entries)
}

// snapshot returns a copy of the entries. Unlike maps.Clone, it does not copy the room that deleted entries have left.
func (m *lockedMap[_, K, V]) snapshot() map[K]V {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := make(map[K]V, len(m.entries))
	maps.Copy(entries, m.entries)
	return entries
}

// take removes all entries and returns them.
func (m *lockedMap[_, K, V]) take() map[K]V {
	m.mu.Lock()
	defer m.mu.Unlock()
	entries := m.entries
	m.entries = nil
	return entries
}
