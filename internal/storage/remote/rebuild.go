package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxUnverified limits the memory for a batch, transaction index or snapshot whose size no manifest confirms. It exceeds the
// default of socket.request.max.bytes.
const maxUnverified = 128 << 20

// RebuildManifest derives a lost manifest from the segment's other objects, for [Partition.PutManifest]. Of src it uses the
// topic and the history, which must be that of a log with all the segment's records.
//
// The objects' checksums were lost with the manifest, and the upload may never have been completed. They are therefore checked
// against their own checksums, each other, the segment's name and the history. If that fails, the error is a [DamageError].
func (p Partition) RebuildManifest(ctx context.Context, s catalog.Segment, src Source, now time.Time) (*Upload, error) {
	return readObject(ctx, s, func(ctx context.Context) (*Upload, error) {
		scan := segmentScan{
			segment: s, history: src.History, open: map[model.ProducerID]model.Offset{}, firstMarker: map[model.ProducerID]model.Offset{},
		}
		key := p.dataKey(s, logSuffix)
		if err := scan.read(bufio.NewReaderSize(&objectReader{ctx, p.Store, key, 0}, int(min(s.Size, RunBytes)))); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		m := newManifest(s, src, p.Index, now)
		m.Chunks = scan.chunks
		var err error
		if m.TxnIndex, err = p.checksumIfValid(ctx, p.dataKey(s, txnSuffix), scan.fitsTxnIndex); err != nil {
			return nil, err
		}
		if m.Snapshot, err = p.checksumIfValid(ctx, p.dataKey(s, snapshotSuffix), scan.fitsSnapshot); err != nil {
			return nil, err
		}
		if scan.end != s.End || s.End > src.History.End || !m.isConsistent() {
			return nil, fmt.Errorf("%w: %s: the batches do not fit the name and the log", ErrCorrupt, key)
		}
		return &Upload{Manifest: m}, nil
	})
}

// checksumIfValid returns the checksum of an optional object. isValid gets no bytes if the object does not exist.
func (p Partition) checksumIfValid(ctx context.Context, key string, isValid func([]byte) bool) (Checksum, error) {
	b, err := p.Store.Get(ctx, key, 0, maxUnverified)
	switch {
	case err != nil && !errors.Is(err, objstore.ErrNotFound):
	case len(b) < maxUnverified && isValid(b):
		return checksumOf(b), nil
	case err == nil:
		err = fmt.Errorf("%w: %s is damaged or does not fit the batches", ErrCorrupt, key)
	}
	return Checksum{}, err
}

// objectReader reads an object from its start, with one request for each call. Reading past its end means that it is corrupt.
type objectReader struct {
	ctx      context.Context
	store    objstore.Store
	key      string
	position int64
}

func (r *objectReader) Read(into []byte) (int, error) {
	b, err := r.store.Get(r.ctx, r.key, r.position, min(int64(len(into)), RunBytes))
	if err != nil {
		return 0, err
	}
	if len(b) == 0 {
		return 0, fmt.Errorf("%w: it ends after %d bytes", ErrCorrupt, r.position)
	}
	r.position += int64(len(b))
	return copy(into, b), nil
}

// segmentScan verifies and indexes the batches of a segment that has no manifest.
type segmentScan struct {
	segment catalog.Segment
	history catalog.History

	chunks       []Chunk
	position     int64
	end          model.Offset
	hasProducers bool
	// open has the offset of each undecided transaction's first batch in this segment.
	open map[model.ProducerID]model.Offset
	// aborted has an entry for each abort marker. First equals Last if the transaction has no other batch in this segment.
	aborted []commitlog.AbortedTxn
	// firstMarker has the offset of each producer's first marker. Only that can end a transaction of an earlier segment.
	firstMarker map[model.ProducerID]model.Offset
}

func (s *segmentScan) read(r io.Reader) error {
	b := make(record.Batch, record.HeaderSize)
	for s.position < s.segment.Size {
		b = b[:record.HeaderSize]
		if _, err := io.ReadFull(r, b); err != nil {
			return err
		}
		size, err := record.Size(b)
		if err != nil || int64(size) > min(s.segment.Size-s.position, maxUnverified) {
			return fmt.Errorf("%w: the batch at position %d has an invalid header", ErrCorrupt, s.position)
		}
		b = slices.Grow(b, size-len(b))[:size]
		if _, err := io.ReadFull(r, b[record.HeaderSize:]); err != nil {
			return err
		}
		if !s.isNext(b) {
			return fmt.Errorf("%w: the batch at position %d has a wrong checksum, offset or leader epoch", ErrCorrupt, s.position)
		}
		s.add(b)
	}
	return nil
}

// isNext reports whether a batch is intact. Its checksum covers neither its offset nor its leader epoch. A gap that compaction
// left before the topic was tiered cannot be told from a damaged offset.
func (s *segmentScan) isNext(b record.Batch) bool {
	follows := b.BaseOffset() == s.end
	if s.position == 0 {
		follows = b.BaseOffset() <= s.segment.Base
	}
	isInLog := b.End() <= s.history.Start || b.LeaderEpoch() == s.history.EpochAt(b.LastOffset())
	return follows && isInLog && b.CRC() == b.ComputeCRC()
}

func (s *segmentScan) add(b record.Batch) {
	s.chunks = extendChunks(s.chunks, b, s.position, len(b))
	c := &s.chunks[len(s.chunks)-1]
	c.CRC32C = crc32.Update(c.CRC32C, crc32.MakeTable(crc32.Castagnoli), b)
	id := b.ProducerID()
	s.position, s.end, s.hasProducers = s.position+int64(len(b)), b.End(), s.hasProducers || id >= 0
	if _, isOpen := s.open[id]; b.IsTransactional() && !isOpen {
		s.open[id] = b.BaseOffset()
	}
	if b.IsControl() {
		if marker, err := b.Control(); err == nil && marker.Type == record.Abort {
			s.aborted = append(s.aborted, commitlog.AbortedTxn{ProducerID: id, First: s.open[id], Last: b.BaseOffset()})
		}
		if _, ok := s.firstMarker[id]; !ok {
			s.firstMarker[id] = b.BaseOffset()
		}
		delete(s.open, id)
	}
}

// fitsTxnIndex reports whether a transaction index agrees with the abort markers and with the segment's name.
func (s *segmentScan) fitsTxnIndex(b []byte) bool {
	index, err := commitlog.ParseAborted(b)
	if err != nil || len(commitlog.FormatAborted(index)) != len(b) || lowestFirst(index) != s.segment.AbortedFrom {
		return false
	}
	for _, seen := range s.aborted {
		if len(index) > 0 && index[0].Last == seen.Last && index[0].ProducerID == seen.ProducerID &&
			(index[0].First == seen.First || index[0].First < s.segment.Base && s.firstMarker[seen.ProducerID] == seen.Last) {
			index = index[1:]
		} else if seen.First != seen.Last { // Only a transaction without records has no entry.
			return false
		}
	}
	return len(index) == 0
}

func (s *segmentScan) fitsSnapshot(b []byte) bool {
	if len(b) == 0 {
		return !s.hasProducers
	}
	return producerstate.New(producerstate.Options{}).Load(b) == nil
}
