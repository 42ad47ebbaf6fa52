package backup

import (
	"encoding/binary"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// The parts of a batch header that only backups rewrite; package record has the whole layout.
const (
	lengthAt, lengthEnd     = 8, 12
	magicAt                 = 16
	attributesAt            = 21
	lastOffsetDeltaAt       = 23
	timestampsAt            = 27
	producerAt, producerEnd = 43, 57 // The id, the epoch and the base sequence.
	transactionalBit        = 1 << 4
)

// AppendCommitted appends a committed batch without its producer and its transaction, whose marker may lie past the backup.
func AppendCommitted(dst []byte, b record.Batch) []byte {
	dst = append(dst, b...)
	plain := record.Batch(dst[len(dst)-len(b):])
	binary.BigEndian.PutUint16(plain[attributesAt:], uint16(b.Attributes()&^transactionalBit))
	setToMinusOne(plain[producerAt:producerEnd])
	plain.UpdateCRC()
	return dst
}

// EmptyBatch returns a batch without records, like those that compaction leaves, which takes up a number of offsets.
func EmptyBatch(base model.Offset, offsets int32) record.Batch {
	b := make(record.Batch, record.HeaderSize)
	b.SetBaseOffset(base)
	binary.BigEndian.PutUint32(b[lengthAt:], record.HeaderSize-lengthEnd)
	b[magicAt] = record.MagicV2
	binary.BigEndian.PutUint32(b[lastOffsetDeltaAt:], uint32(offsets-1))
	setToMinusOne(b[timestampsAt:producerEnd])
	b.UpdateCRC()
	return b
}

func setToMinusOne(fields []byte) {
	for i := range fields {
		fields[i] = 0xff
	}
}
