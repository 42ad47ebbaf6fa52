package avroschema

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

// CanonicalNaN is the double that Java, Python and JavaScript write for NaN. Go's differs in its lowest bit.
const CanonicalNaN = 0x7ff8 << 48

// Canonicalize is like CheckSize, and also rewrites data in place so that equal values have equal bytes. It sorts each
// block of a map by key, and gives NaN one representation.
func (s *Schema) Canonicalize(data []byte, limit int64) error {
	m := meter{data: data, left: limit, canonicalizes: true}
	m.binary(s)
	return m.err
}

func (m *meter) double() {
	start := m.data
	if m.skip(8); m.canonicalizes && m.err == nil && math.IsNaN(math.Float64frombits(binary.LittleEndian.Uint64(start))) {
		binary.LittleEndian.PutUint64(start, CanonicalNaN)
	}
}

// sortEntries sorts the map entries with which block starts.
func sortEntries(block []byte, entries [][]byte) {
	key := func(entry []byte) []byte {
		length, n := binary.Varint(entry)
		return entry[n:][:length]
	}
	slices.SortFunc(entries, func(a, b []byte) int { return bytes.Compare(key(a), key(b)) })
	copy(block, slices.Concat(entries...))
}
