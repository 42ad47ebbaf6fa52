package browse

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"
)

// Search finds a text in bytes, ignoring case. It is not safe for concurrent use.
type Search struct {
	lower   []byte
	isASCII bool
	scratch []byte
}

// NewSearch returns a search for text.
func NewSearch(text string) *Search {
	lower := bytes.ToLower([]byte(text))
	return &Search{lower: lower, isASCII: !slices.ContainsFunc(lower, func(b byte) bool { return b >= utf8.RuneSelf })}
}

// In reports whether b contains the text.
func (s *Search) In(b []byte) bool {
	if !s.isASCII {
		return bytes.Contains(bytes.ToLower(b), s.lower)
	}
	s.scratch = append(s.scratch[:0], b...)
	lowerASCII(s.scratch)
	return bytes.Contains(s.scratch, s.lower)
}

// lowerASCII converts A to Z in place, eight bytes at a time. bytes.ToLower allocates, and decodes binary values as UTF-8.
func lowerASCII(b []byte) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b)
		low := word &^ highBits
		// Each sum sets the high bit of the bytes that have reached a bound, and cannot carry into the next byte.
		fromA, pastZ := low+ones*(0x80-'A'), low+ones*(0x80-'Z'-1)
		binary.LittleEndian.PutUint64(b, word|(fromA&^pastZ&^word&highBits)>>2)
	}
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c | 0x20
		}
	}
}
