package record

import (
	"encoding/binary"
	"math/bits"
)

const (
	xxhPrime1 = 2654435761
	xxhPrime2 = 2246822519
	xxhPrime3 = 3266489917
	xxhPrime4 = 668265263
	xxhPrime5 = 374761393
	xxhStripe = 16
)

// xxh32Digest computes XXH32 with seed 0, the checksum of LZ4 frames. The LZ4 library does not export its own.
type xxh32Digest struct {
	lanes [4]uint32
	tail  [xxhStripe]byte // The bytes after the last whole stripe.
	size  uint64
}

func newXXH32() xxh32Digest {
	return xxh32Digest{lanes: [4]uint32{xxhPrime1 + xxhPrime2 - 1<<32, xxhPrime2, 0, 1<<32 - xxhPrime1}}
}

func xxh32(b []byte) uint32 {
	d := newXXH32()
	d.write(b)
	return d.sum()
}

func (d *xxh32Digest) write(b []byte) {
	held := int(d.size % xxhStripe)
	d.size += uint64(len(b))
	if held > 0 {
		n := copy(d.tail[held:], b)
		d.mixStripes(d.tail[:held+n])
		b = b[n:]
	}
	copy(d.tail[:], d.mixStripes(b))
}

func (d *xxh32Digest) mixStripes(b []byte) (rest []byte) {
	v0, v1, v2, v3 := d.lanes[0], d.lanes[1], d.lanes[2], d.lanes[3]
	for ; len(b) >= xxhStripe; b = b[xxhStripe:] {
		v0, v1, v2, v3 = xxhRound(v0, b[0:4]), xxhRound(v1, b[4:8]), xxhRound(v2, b[8:12]), xxhRound(v3, b[12:16])
	}
	d.lanes = [4]uint32{v0, v1, v2, v3}
	return b
}

func xxhRound(lane uint32, word []byte) uint32 {
	return bits.RotateLeft32(lane+binary.LittleEndian.Uint32(word)*xxhPrime2, 13) * xxhPrime1
}

func (d *xxh32Digest) sum() uint32 {
	h := uint32(xxhPrime5)
	if v := &d.lanes; d.size >= xxhStripe {
		h = bits.RotateLeft32(v[0], 1) + bits.RotateLeft32(v[1], 7) + bits.RotateLeft32(v[2], 12) + bits.RotateLeft32(v[3], 18)
	}
	h += uint32(d.size)
	b := d.tail[:d.size%xxhStripe]
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*xxhPrime3, 17) * xxhPrime4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*xxhPrime5, 11) * xxhPrime1
	}
	h = (h ^ h>>15) * xxhPrime2
	h = (h ^ h>>13) * xxhPrime3
	return h ^ h>>16
}
