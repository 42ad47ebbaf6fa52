package producerstate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrSnapshot reports a malformed or corrupt snapshot. The state is then rebuilt from the log.
var ErrSnapshot = errors.New("producers: bad snapshot")

// Sizes of Kafka's .snapshot file, version 1.
const (
	snapshotVersion    = 1
	snapshotHeaderSize = 2 + 4 + 4 // version, checksum, count
	snapshotCRC        = 2         // position of the checksum
	snapshotBody       = 6         // the position at which the checksummed bytes begin
	entrySize          = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Snapshot appends the state to dst in the format of Kafka's .snapshot files. Kafka writes one entry per producer,
// so after a restart it remembers only each producer's last batch. Barnabas writes one entry per cached batch,
// oldest first; if Kafka loads the file, it uses the last entry. Only that last entry names the open transaction,
// because Kafka would open a separate transaction for each entry that names one.
func (s *State) Snapshot(dst []byte) []byte { return append(dst, s.Freeze()()...) }

// Freeze returns a function that encodes the current state as Snapshot does. That function needs no lock, and the state
// may change meanwhile. Freeze copies one pointer per producer. It takes them from the map, because following the list
// would miss the CPU's cache at each step.
func (s *State) Freeze() (encode func() []byte) {
	s.frozen = s.touches
	all := slices.AppendSeq(make([]*producer, 0, len(s.producers)), maps.Values(s.producers))
	return func() []byte {
		slices.SortFunc(all, func(a, b *producer) int { return cmp.Compare(a.touched, b.touched) })
		return encodeSnapshot(all)
	}
}

func encodeSnapshot(all []*producer) []byte {
	n := 0
	for _, p := range all {
		n += max(int(p.count), 1)
	}
	dst := make([]byte, 0, snapshotHeaderSize+n*entrySize)
	dst = binary.BigEndian.AppendUint16(dst, snapshotVersion)
	dst = append(dst, 0, 0, 0, 0, 0, 0, 0, 0) // checksum and count
	for _, p := range all {
		for i := 0; i < int(p.count)-1; i++ {
			dst = p.appendEntry(dst, p.batches[i], p.batches[i].timestamp, model.NoOffset)
		}
		last := batchMetadata{lastOffset: model.NoOffset, lastSequence: record.NoSequence}
		if p.count > 0 {
			last = *p.last()
		}
		dst = p.appendEntry(dst, last, p.lastTimestamp, p.txnFirst)
	}
	binary.BigEndian.PutUint32(dst[snapshotBody:], uint32(n))
	binary.BigEndian.PutUint32(dst[snapshotCRC:], crc32.Checksum(dst[snapshotBody:], castagnoli))
	return dst
}

func (p *producer) appendEntry(dst []byte, w batchMetadata, timestamp int64, txnFirst model.Offset) []byte {
	be := binary.BigEndian
	dst = be.AppendUint64(dst, uint64(p.id))
	dst = be.AppendUint16(dst, uint16(p.epoch))
	dst = be.AppendUint32(dst, uint32(w.lastSequence))
	dst = be.AppendUint64(dst, uint64(w.lastOffset))
	dst = be.AppendUint32(dst, uint32(w.offsetDelta))
	dst = be.AppendUint64(dst, uint64(timestamp))
	dst = be.AppendUint32(dst, uint32(p.coordinatorEpoch))
	return be.AppendUint64(dst, uint64(txnFirst))
}

// Load replaces the state with a snapshot written by Kafka or Barnabas. On failure it returns ErrSnapshot and
// leaves the state unchanged.
func (s *State) Load(snapshot []byte) error {
	entries, err := snapshotEntries(snapshot)
	if err != nil {
		return err
	}
	loaded := New(Options{MaxProducers: s.max})
	for ; len(entries) > 0; entries = entries[entrySize:] {
		loaded.loadEntry(entries[:entrySize])
	}
	for p := loaded.oldest; p != nil; p = p.newer {
		if p.txnFirst != model.NoOffset {
			loaded.open = insert(loaded.open, txn{producer: p.id, first: p.txnFirst, firstTimestamp: p.lastTimestamp})
		}
	}
	loaded.guards = s.guards // Guards must never be reused.
	*s = *loaded
	return nil
}

// snapshotEntries validates a snapshot's header and checksum and returns its entries.
func snapshotEntries(snapshot []byte) ([]byte, error) {
	be := binary.BigEndian
	if len(snapshot) < snapshotHeaderSize {
		return nil, fmt.Errorf("%w: %d bytes", ErrSnapshot, len(snapshot))
	}
	if v := be.Uint16(snapshot); v != snapshotVersion {
		return nil, fmt.Errorf("%w: version %d", ErrSnapshot, int16(v))
	}
	if have, want := crc32.Checksum(snapshot[snapshotBody:], castagnoli), be.Uint32(snapshot[snapshotCRC:]); have != want {
		return nil, fmt.Errorf("%w: checksum %#x, computed %#x", ErrSnapshot, want, have)
	}
	entries, n := snapshot[snapshotHeaderSize:], int64(be.Uint32(snapshot[snapshotBody:]))
	if n*entrySize != int64(len(entries)) {
		return nil, fmt.Errorf("%w: %d entries in %d bytes", ErrSnapshot, n, len(entries))
	}
	return entries, nil
}

// loadEntry loads one entry. A later entry with the same producer and epoch adds a batch and overrides all other
// fields.
func (s *State) loadEntry(e []byte) {
	be := binary.BigEndian
	p := s.touch(model.ProducerID(be.Uint64(e)))
	p.setEpoch(int16(be.Uint16(e[8:])))
	w := batchMetadata{
		lastSequence: int32(be.Uint32(e[10:])), lastOffset: model.Offset(be.Uint64(e[14:])),
		offsetDelta: int32(be.Uint32(e[22:])), timestamp: int64(be.Uint64(e[26:])),
	}
	if w.lastOffset >= 0 && w.offsetDelta >= 0 {
		p.add(w)
	}
	p.lastTimestamp, p.coordinatorEpoch = w.timestamp, int32(be.Uint32(e[34:]))
	p.txnFirst = max(model.NoOffset, model.Offset(be.Uint64(e[38:])))
}
