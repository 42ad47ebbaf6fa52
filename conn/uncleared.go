package conn

import (
	"strings"
	"unsafe"
)

// uncleared returns n bytes of new memory with anything in them, so the caller has to write all of
// them before anybody reads one. Clearing an answer's memory just before the kernel fills it would
// be one more pass over every byte that a consumer reads.
//
// A strings.Builder is how the standard library gives out such memory. Bytes of a
// string must not change while somebody has the string: this one never leaves the function.
func uncleared(n int) []byte {
	if n < large {
		return make([]byte, n)
	}
	var b strings.Builder
	b.Grow(n)
	b.WriteByte(0) // An empty string need not point anywhere.
	return unsafe.Slice(unsafe.StringData(b.String()), n)
}
