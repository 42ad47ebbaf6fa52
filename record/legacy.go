package record

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/barnabas-log/barnabas/model"
)

// Message formats v0 (Kafka 0.7 to 0.9) and v1 (0.10) have no batches, only entries of one record each. A
// compressed entry wraps others in its value. The offset, length and magic byte are at the same positions as in a
// batch.
const (
	posLegacyCRC        = 12
	posLegacyAttributes = 17
	posLegacyTimestamp  = 18 // Format 1 only.

	// OldHeaderSize is the number of bytes needed to recognize a legacy entry and read its length.
	OldHeaderSize = posMagic + 1
)

// IsOld reports whether b begins with an entry of format v0 or v1. It needs OldHeaderSize bytes.
func IsOld(b []byte) bool {
	return len(b) >= OldHeaderSize && b[posMagic] < MagicV2 && int32(binary.BigEndian.Uint32(b[posLength:])) >= minSize
}

// OldSize is the length in bytes of an entry that [IsOld].
func OldSize(b []byte) int { return int(binary.BigEndian.Uint32(b[posLength:])) + prefixSize }

// Upgrade converts one whole legacy entry (see [IsOld]) to a newly allocated v2 batch with the same offsets,
// timestamps and codec. It returns ErrCorrupt or an error from Decompress.
func Upgrade(entry []byte) (Batch, error) {
	outer, err := parseLegacy(entry)
	if err != nil {
		return nil, err
	}
	o := BuilderOptions{
		BaseOffset: outer.Offset, LeaderEpoch: model.NoEpoch,
		Codec: Codec(entry[posLegacyAttributes] & attrCodec), LogAppendTime: outer.appendTime,
	}
	records := []legacyRecord{outer}
	if o.Codec != None {
		buf, err := decompressLegacy(o.Codec, entry[posMagic], outer.Value)
		if err != nil {
			return nil, err
		}
		defer buf.Release()
		if records, err = outer.innerRecords(buf.Bytes(), entry[posMagic]); err != nil {
			return nil, err
		}
		o.BaseOffset = records[0].Offset
	}
	b := NewBuilder(o)
	for _, r := range records {
		if err := b.AddAt(r.Record); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
	}
	_, batch, err := b.Build(nil)
	return batch, err
}

// UpgradeAll converts the legacy entries in b to v2 batches and keeps the other batches. If there are no legacy
// entries, it returns b itself.
func UpgradeAll(b []byte) ([]byte, error) {
	var out []byte
	kept := 0 // The number of bytes of b that out covers.
	for rest := b; len(rest) > 0; {
		at := len(b) - len(rest)
		batch, tail, err := Next(rest)
		if err != nil {
			return nil, err
		}
		if IsOld(rest) {
			out = append(append(out, b[kept:at]...), batch...)
			kept = len(b) - len(tail)
		}
		rest = tail
	}
	if kept == 0 {
		return b, nil
	}
	return append(out, b[kept:]...), nil
}

// nextSlow is the slow path of Next, for input that does not begin with a whole v2 header.
func nextSlow(b []byte) (batch Batch, rest []byte, err error) {
	if !IsOld(b) {
		if len(b) >= HeaderSize {
			_, err = Size(b)
			return nil, b, err
		}
		return nil, b, ErrShort
	}
	n := OldSize(b)
	if len(b) < n {
		return nil, b, ErrShort
	}
	if batch, err = Upgrade(b[:n]); err != nil {
		return nil, b, err
	}
	return batch, b[n:], nil
}

type legacyRecord struct {
	Record
	appendTime bool // The timestamp is the broker's.
}

// parseLegacy reads one whole entry.
func parseLegacy(b []byte) (r legacyRecord, err error) {
	if have, want := crc32.ChecksumIEEE(b[posMagic:]), binary.BigEndian.Uint32(b[posLegacyCRC:]); have != want {
		return r, fmt.Errorf("%w: checksum %08x, stored %08x", ErrCorrupt, have, want)
	}
	r.Offset = model.Offset(binary.BigEndian.Uint64(b))
	r.Timestamp = NoTimestamp
	rest := b[posLegacyTimestamp:]
	if b[posMagic] == 1 {
		if len(rest) < 8 {
			return r, fmt.Errorf("%w: an entry of %d bytes", ErrCorrupt, len(b))
		}
		r.Timestamp, rest = int64(binary.BigEndian.Uint64(rest)), rest[8:]
		r.appendTime = b[posLegacyAttributes]&attrLogAppendTime != 0
	}
	var ok, whole bool
	r.Key, rest, ok = cutLegacyField(rest)
	r.Value, rest, whole = cutLegacyField(rest)
	if !ok || !whole || len(rest) > 0 {
		return r, fmt.Errorf("%w: key and value do not fill an entry of %d bytes", ErrCorrupt, len(b))
	}
	return r, nil
}

func cutLegacyField(b []byte) (field, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	n := int32(binary.BigEndian.Uint32(b))
	b = b[4:]
	if n < 0 {
		return nil, b, true
	}
	if int(n) > len(b) {
		return nil, nil, false
	}
	return b[:n:n], b[n:], true
}

// innerRecords parses the inner records of a compressed entry. In format v1 their offsets are relative, and the wrapper
// has the absolute offset of the last one.
func (outer *legacyRecord) innerRecords(b []byte, magic byte) ([]legacyRecord, error) {
	var records []legacyRecord
	for len(b) > 0 {
		if !IsOld(b) || OldSize(b) > len(b) || b[posMagic] != magic || b[posLegacyAttributes]&attrCodec != 0 {
			return nil, fmt.Errorf("%w: no record in a compressed entry", ErrCorrupt)
		}
		n := OldSize(b)
		r, err := parseLegacy(b[:n])
		if err != nil {
			return nil, err
		}
		if outer.appendTime {
			r.Timestamp = outer.Timestamp
		}
		records, b = append(records, r), b[n:]
	}
	if len(records) == 0 {
		return nil, fmt.Errorf("%w: a compressed entry without records", ErrCorrupt)
	}
	if magic == 1 {
		base := outer.Offset - records[len(records)-1].Offset
		for i := range records {
			records[i].Offset += base
		}
	}
	return records, nil
}

func decompressLegacy(c Codec, magic byte, b []byte) (*Buffer, error) {
	if c == LZ4 && magic == 0 {
		b = fixLZ4HeaderChecksum(b)
	}
	return Decompress(c, b, 0)
}

// fixLZ4HeaderChecksum corrects a frame's header checksum. Writers of format v0 wrongly included the magic number in it
// (KAFKA-3160).
func fixLZ4HeaderChecksum(b []byte) []byte {
	const descriptor = 4 // The position of the frame descriptor.
	end := descriptor + 2
	if len(b) > descriptor && b[descriptor]&lz4ContentSize != 0 {
		end += 8
	}
	if len(b) <= end {
		return b
	}
	b = append([]byte(nil), b...)
	b[end] = byte(xxh32(b[descriptor:end]) >> 8)
	return b
}
