package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/barnabas-log/barnabas/model"
)

// Positions of the batch header fields. The base offset and the leader epoch precede the checksum and are not
// covered by it, so a broker can set them without touching the rest.
const (
	posBaseOffset      = 0
	posLength          = 8
	posLeaderEpoch     = 12
	posMagic           = 16
	posCRC             = 17
	posAttributes      = 21
	posLastOffsetDelta = 23
	posBaseTimestamp   = 27
	posMaxTimestamp    = 35
	posProducerID      = 43
	posProducerEpoch   = 51
	posBaseSequence    = 53
	posCount           = 57

	// HeaderSize is the length of a batch without its records.
	HeaderSize = 61
	// prefixSize is the size of the base offset and length fields, which the length does not count.
	prefixSize = 12
	// MagicV2 is the magic byte of record batches. [Upgrade] reads the older message formats.
	MagicV2 = 2
)

// Bits of the attributes field.
const (
	attrCodec         = 0x07
	attrLogAppendTime = 1 << 3
	attrTransactional = 1 << 4
	attrControl       = 1 << 5
	attrDeleteHorizon = 1 << 6
)

// NoTimestamp is Kafka's "no timestamp".
const NoTimestamp int64 = -1

// NoSequence is the base sequence of a batch without a producer.
const NoSequence int32 = -1

// Errors from parsing the framing of a batch.
var (
	// ErrShort reports that the input ends before the batch does.
	ErrShort = errors.New("record: truncated batch")
	// ErrCorrupt reports an inconsistent header or a checksum mismatch.
	ErrCorrupt = errors.New("record: batch corrupt")
	// ErrMagic reports a batch whose format is not v2.
	ErrMagic = errors.New("record: batch magic not supported")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Batch is one whole record batch in memory, including its header. It aliases the bytes that it was parsed from.
// Its methods assume a header that [Next] has accepted.
type Batch []byte

// Next returns the first batch of b and the remaining bytes. It checks only the length and the magic byte. ErrShort
// means that b holds less than one batch, not that the data is corrupt. A message of format v0 or v1 is converted
// by [Upgrade].
func Next(b []byte) (batch Batch, rest []byte, err error) {
	if len(b) < HeaderSize || b[posMagic] != MagicV2 {
		return nextSlow(b)
	}
	n, err := Size(b)
	if err != nil {
		return nil, b, err
	}
	if len(b) < n {
		return nil, b, ErrShort
	}
	return Batch(b[:n:n]), b[n:], nil
}

// Size checks the length and magic byte of a batch header and returns the batch's size in bytes. header must hold
// at least HeaderSize bytes.
func Size(header []byte) (int, error) {
	n := int64(int32(binary.BigEndian.Uint32(header[posLength:]))) + prefixSize
	if header[posMagic] != MagicV2 {
		return 0, fmt.Errorf("%w: magic %d", ErrMagic, int8(header[posMagic]))
	}
	if n < HeaderSize {
		return 0, fmt.Errorf("%w: invalid batch length %d", ErrCorrupt, n-prefixSize)
	}
	return int(n), nil
}

// BaseOffset is the offset of the batch's first record, kept when compaction
// drops that record.
func (b Batch) BaseOffset() model.Offset {
	return model.Offset(binary.BigEndian.Uint64(b[posBaseOffset:]))
}

// SetBaseOffset sets the base offset. The checksum stays valid.
func (b Batch) SetBaseOffset(o model.Offset) {
	binary.BigEndian.PutUint64(b[posBaseOffset:], uint64(o))
}

// LeaderEpoch is the epoch of the leader that appended the batch.
func (b Batch) LeaderEpoch() model.Epoch {
	return model.Epoch(binary.BigEndian.Uint32(b[posLeaderEpoch:]))
}

// SetLeaderEpoch sets the partition leader epoch. The checksum stays valid.
func (b Batch) SetLeaderEpoch(e model.Epoch) {
	binary.BigEndian.PutUint32(b[posLeaderEpoch:], uint32(e))
}

// Magic is the format version.
func (b Batch) Magic() int8 { return int8(b[posMagic]) }

// CRC is the stored CRC-32C of everything from the attributes to the end.
func (b Batch) CRC() uint32 { return binary.BigEndian.Uint32(b[posCRC:]) }

// ComputeCRC computes the checksum that CRC should return.
func (b Batch) ComputeCRC() uint32 { return crc32.Checksum(b[posAttributes:], castagnoli) }

// UpdateCRC recomputes and stores the checksum, after a change to a field that it covers.
func (b Batch) UpdateCRC() { binary.BigEndian.PutUint32(b[posCRC:], b.ComputeCRC()) }

// Attributes are the raw attribute bits.
func (b Batch) Attributes() int16 { return int16(binary.BigEndian.Uint16(b[posAttributes:])) }

// Codec is the compression of the records.
func (b Batch) Codec() Codec { return Codec(b.Attributes() & attrCodec) }

// IsLogAppendTime reports whether the timestamp type is LogAppendTime. MaxTimestamp is then the broker's time and
// applies to every record.
func (b Batch) IsLogAppendTime() bool { return b.Attributes()&attrLogAppendTime != 0 }

// IsTransactional reports that the batch belongs to a transaction.
func (b Batch) IsTransactional() bool { return b.Attributes()&attrTransactional != 0 }

// IsControl reports that the batch holds a marker, not user data.
func (b Batch) IsControl() bool { return b.Attributes()&attrControl != 0 }

// HasDeleteHorizon reports that BaseTimestamp is the time after which
// compaction may drop the batch's tombstones (KIP-534).
func (b Batch) HasDeleteHorizon() bool { return b.Attributes()&attrDeleteHorizon != 0 }

// LastOffsetDelta is the distance from the base offset to the last record's.
func (b Batch) LastOffsetDelta() int32 { return int32(binary.BigEndian.Uint32(b[posLastOffsetDelta:])) }

// LastOffset is the offset of the last record.
func (b Batch) LastOffset() model.Offset { return b.BaseOffset() + model.Offset(b.LastOffsetDelta()) }

// End is one past the last offset.
func (b Batch) End() model.Offset { return b.LastOffset() + 1 }

// BaseTimestamp is the base of the records' timestamp deltas, in Unix milliseconds.
func (b Batch) BaseTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[posBaseTimestamp:])) }

// MaxTimestamp is the greatest timestamp of the records, in milliseconds since
// 1970.
func (b Batch) MaxTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[posMaxTimestamp:])) }

// ProducerID is the idempotent producer, or model.NoProducer.
func (b Batch) ProducerID() model.ProducerID {
	return model.ProducerID(binary.BigEndian.Uint64(b[posProducerID:]))
}

// ProducerEpoch is the producer's epoch, or -1.
func (b Batch) ProducerEpoch() int16 { return int16(binary.BigEndian.Uint16(b[posProducerEpoch:])) }

// BaseSequence is the sequence of the first record, or NoSequence.
func (b Batch) BaseSequence() int32 { return int32(binary.BigEndian.Uint32(b[posBaseSequence:])) }

// LastSequence is the sequence number of the last record. Sequences wrap from 2147483647 to 0.
func (b Batch) LastSequence() int32 {
	if b.BaseSequence() == NoSequence {
		return NoSequence
	}
	return AddSequence(b.BaseSequence(), b.LastOffsetDelta())
}

// Count is the number of records according to the header. It may be 0 after compaction.
func (b Batch) Count() int32 { return int32(binary.BigEndian.Uint32(b[posCount:])) }

// Payload returns the encoded records, compressed with Codec.
func (b Batch) Payload() []byte { return b[HeaderSize:] }

// AddSequence returns the sequence n after s; sequences wrap from 2147483647
// to 0 (KIP-98).
func AddSequence(s, n int32) int32 { return int32((int64(s) + int64(n)) & 0x7fffffff) }
