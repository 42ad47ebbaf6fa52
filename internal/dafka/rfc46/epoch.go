package rfc46

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"math"
	"time"
)

// A sequence number is used twice if a producer's volume is rolled back, or if a published topic loses committed records. The
// partition then has two branches. Epochs tell their records apart, as leader epochs do in Kafka (KIP-320): two records with
// the same sequence number and epoch are the same, and so are all records before them.

// EpochID identifies an epoch. Zero means that the epoch is unknown, which contradicts no other.
//
// The upper half never falls within a branch, and normally not from one branch to a later one either. That exposes a branch whose
// records no longer overlap with the other's. Where a clock breaks that order, the branch is in [doubt]. The lower half tells
// epochs with the same upper half apart.
type EpochID uint64

// producerEpochBit is set in the IDs of a producer's epochs, and in those of no leader epoch.
const producerEpochBit EpochID = 1 << 63

// ProducerEpochID returns the ID of an epoch that follows another one, or 0. The text must never be used again.
func ProducerEpochID(parent EpochID, now time.Time, unique string) EpochID {
	const year2025 = 1_735_689_600 // The seconds since then fit for 68 years.
	order := min(max(now.Unix()-year2025, int64(parent&^producerEpochBit>>32)+1), math.MaxInt32)
	sum := sha256.Sum256([]byte(unique))
	return producerEpochBit | EpochID(order)<<32 | EpochID(max(1, binary.BigEndian.Uint32(sum[:])))
}

// LeaderEpochID returns the ID of a published partition's leader epoch, which must not be negative. A cluster that is restored
// from a backup repeats its leader epochs, so the ID includes the checksum of the epoch's first batch, or 0 if that is gone.
func LeaderEpochID(epoch int32, checksum uint32) EpochID {
	return (EpochID(epoch)+1)<<32&^producerEpochBit | EpochID(checksum)
}

func (a EpochID) isLeaderEpoch() bool { return a != 0 && a&producerEpochBit == 0 }

func (a EpochID) isAfter(b EpochID) bool { return b != 0 && a>>32 > b>>32 }

// Is reports whether both IDs are known and name the same epoch.
func (a EpochID) Is(b EpochID) bool {
	return a != 0 && b != 0 && (a == b || a>>32 == b>>32 && (uint32(a) == 0 || uint32(b) == 0))
}

// Contradicts reports whether both IDs are known and name different epochs.
func (a EpochID) Contradicts(b EpochID) bool { return a != 0 && b != 0 && !a.Is(b) }

// Epoch is a range of records that one owner numbered without going back: a producer between two reboots, or a leader.
type Epoch struct {
	ID EpochID `json:"id"`
	// Base is the sequence number of the epoch's first record, and Parent is the epoch of the record before it.
	Base   uint64  `json:"base"`
	Parent EpochID `json:"parent,omitempty"`
}

// IDAt returns what e says about a record of its branch that is not after e.
func (e Epoch) IDAt(sequence uint64) EpochID {
	switch {
	case sequence >= e.Base:
		return e.ID
	case sequence+1 == e.Base:
		return e.Parent
	}
	return 0
}

// Append appends the encoding of e that messages and logs use.
func (e Epoch) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(e.ID)), uint64(e.Parent))
	return binary.AppendUvarint(dst, e.Base)
}

// ParseEpoch decodes the epoch of a record. It returns the zero Epoch if b has none.
func ParseEpoch(b []byte, sequence uint64) Epoch {
	v := fields{rest: b}
	if e := v.epoch(sequence); v.err == nil {
		return e
	}
	return Epoch{}
}

func (v *fields) epoch(sequence uint64) Epoch {
	return Epoch{ID: v.epochID(), Parent: v.epochID(), Base: v.next(0, sequence)}
}

func (v *fields) epochID() (id EpochID) {
	if v.err == nil && len(v.rest) < 8 {
		v.err = ErrTruncated
	}
	if v.err == nil {
		id, v.rest = EpochID(binary.BigEndian.Uint64(v.rest)), v.rest[8:]
	}
	return id
}

// Tip is the last record of a range of consecutive records, with its epoch.
type Tip struct {
	Epoch
	Last uint64
}

// tipAt returns the epoch of the tip at a sequence number, or the zero Epoch.
func tipAt(tips []Tip, sequence uint64) Epoch {
	for _, t := range tips {
		if t.Last == sequence {
			return t.Epoch
		}
	}
	return Epoch{}
}

// tips iterates over the records whose epochs a record, head or ACK states.
func (m *Message) tips() iter.Seq[Tip] {
	return func(yield func(Tip) bool) {
		if m.Epoch.ID != 0 && !yield(Tip{m.Epoch, m.Sequence}) || m.Detail == nil {
			return
		}
		for _, t := range m.Detail.Tips {
			if !yield(t) {
				return
			}
		}
	}
}

// lastEpoch returns the epoch of the record at m.Sequence, or the zero Epoch.
func (m *Message) lastEpoch() Epoch {
	if m.Epoch.ID != 0 || m.Detail == nil {
		return m.Epoch
	}
	return tipAt(m.Detail.Tips, m.Sequence)
}
