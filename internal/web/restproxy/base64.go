package restproxy

import (
	"encoding/base64"
	"encoding/binary"
	"sync"
)

// notBase64 marks a character outside the alphabet. It is below the 24 bits that four characters decode to.
const notBase64 = 1

// base64Bits returns, for each position in a group of four characters, the bits that a character contributes.
var base64Bits = sync.OnceValue(func() *[4][256]uint32 {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	var bits [4][256]uint32
	for position := range bits {
		for c := range bits[position] {
			bits[position][c] = notBase64
		}
		for value, c := range []byte(alphabet) {
			bits[position][c] = uint32(value) << (26 - 6*position)
		}
	}
	return &bits
})

// decodeBase64InPlace decodes text with or without padding, and overwrites it. The standard decoder was the largest
// cost of a produce request, so it only gets the end of the text, or the rest from the first irregular character.
func decodeBase64InPlace(text []byte) ([]byte, error) {
	encoding := base64.StdEncoding
	if len(text)%4 != 0 {
		encoding = base64.RawStdEncoding
	}
	bits, in, n := base64Bits(), text, 0
	for ; len(in) >= 8; in, n = in[8:], n+6 {
		first := bits[0][in[0]] | bits[1][in[1]] | bits[2][in[2]] | bits[3][in[3]]
		second := bits[0][in[4]] | bits[1][in[5]] | bits[2][in[6]] | bits[3][in[7]]
		if (first|second)&notBase64 != 0 {
			break
		}
		binary.BigEndian.PutUint64(text[n:], uint64(first)<<32|uint64(second)<<8) // Only bytes that have been read are overwritten.
	}
	last, err := encoding.Decode(text[n:], in)
	return text[:n+last], err
}
