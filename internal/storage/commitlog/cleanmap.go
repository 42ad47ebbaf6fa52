package commitlog

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/barnabas-log/barnabas/model"
)

// slotBytes is the memory per key in an OffsetMap. It matches Kafka, so that log.cleaner.dedupe.buffer.size holds
// the same number of keys.
const slotBytes = 24

// slot holds 128 bits of a key's hash and the key's latest offset plus one. A next of 0 marks an empty slot.
type slot struct {
	high, low uint64
	next      model.Offset
}

// OffsetMap maps each key to its latest offset, in memory that is bounded regardless of the number and length of
// the keys. It identifies keys by their SHA-256, truncated to 128 bits, which rules out collisions in practice. (A
// faster 64-bit hash would collide in one of every hundred thousand logs of 50 million keys, and lose a record each
// time.)
//
// It uses linear probing with Robin Hood hashing. With plain linear probing, a lookup of an absent key would
// examine fifty slots at a load factor of 0.9.
type OffsetMap struct {
	maxSlots int
	load     float64
	slots    []slot
	used     int
	// limit is the maximum number of keys.
	limit int
}

// NewOffsetMap returns a map with a memory limit and a load factor (log.cleaner.io.buffer.load.factor). It
// allocates no slots until Reset.
func NewOffsetMap(bytes int64, load float64) (*OffsetMap, error) {
	m := &OffsetMap{maxSlots: int(bytes / slotBytes), load: load}
	if float64(m.maxSlots)*load <= 1 || m.maxSlots < 2 {
		return nil, fmt.Errorf("commitlog: an offset map of %d bytes with load factor %v has no room for a key", bytes, load)
	}
	return m, nil
}

// Reset empties the map and sizes it for the given number of keys, up to its memory limit.
func (m *OffsetMap) Reset(keys int64) {
	want := float64(max(keys, 1))/m.load + 1
	n := m.maxSlots
	if want < float64(n) {
		n = max(int(want), 2)
	}
	if n <= cap(m.slots) {
		m.slots = m.slots[:n]
		clear(m.slots)
	} else {
		m.slots = make([]slot, n)
	}
	m.used, m.limit = 0, max(1, min(int(float64(n)*m.load), n-1))
}

// Release frees the map's memory.
func (m *OffsetMap) Release() { m.slots, m.used, m.limit = nil, 0, 0 }

// Utilization returns the map's utilization relative to its maximum capacity, from 0 to 1.
func (m *OffsetMap) Utilization() float64 {
	return float64(m.used) / (float64(m.maxSlots) * m.load)
}

func (m *OffsetMap) slot(key []byte, o model.Offset) slot {
	sum := sha256.Sum256(key)
	return slot{binary.LittleEndian.Uint64(sum[:]), binary.LittleEndian.Uint64(sum[8:]), o + 1}
}

// homeSlot returns the index at which the search for a key begins.
func (m *OffsetMap) homeSlot(s *slot) int {
	at, _ := bits.Mul64(s.high, uint64(len(m.slots)))
	return int(at)
}

// distance returns how far the key in slot i is from its home slot.
func (m *OffsetMap) distance(i int) int {
	d := i - m.homeSlot(&m.slots[i])
	if d < 0 {
		d += len(m.slots)
	}
	return d
}

// find returns the slot that holds a key or where it would be inserted, and the distance from its home slot.
func (m *OffsetMap) find(s *slot) (i, distance int, found bool) {
	for i = m.homeSlot(s); ; distance++ {
		at := &m.slots[i]
		if at.high == s.high && at.low == s.low && at.next != 0 {
			return i, distance, true
		}
		if at.next == 0 || m.distance(i) < distance {
			return i, distance, false
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
}

// Put records the offset of a key. If the key is new and the map is full, it changes nothing and reports false.
func (m *OffsetMap) Put(key []byte, o model.Offset) bool {
	s := m.slot(key, o)
	i, distance, found := m.find(&s)
	if found {
		m.slots[i].next = s.next
		return true
	}
	if m.used >= m.limit {
		return false
	}
	m.used++
	for ; m.slots[i].next != 0; distance++ {
		if d := m.distance(i); d < distance {
			m.slots[i], s, distance = s, m.slots[i], d
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
	m.slots[i] = s
	return true
}

// Get returns the latest recorded offset of a key, or model.NoOffset.
func (m *OffsetMap) Get(key []byte) model.Offset {
	if m.used == 0 {
		return model.NoOffset
	}
	s := m.slot(key, 0)
	i, _, found := m.find(&s)
	if !found {
		return model.NoOffset
	}
	return m.slots[i].next - 1
}
