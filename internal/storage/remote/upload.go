package remote

import (
	"bufio"
	"cmp"
	"context"
	"crypto/md5"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// ChunkBytes is the most that a chunk holds, unless one batch is larger. It is the default of max.partition.fetch.bytes,
	// so a consumer of many partitions takes a whole chunk at once, and the cache need not keep a rest for each partition.
	// Earlier releases wrote chunks of 5 MiB.
	ChunkBytes = 1 << 20
	// RunBytes is the most that one request reads of several chunks.
	RunBytes = 5 * ChunkBytes
)

// Source is a range of a leader's log that is committed and has no undecided transaction.
type Source struct {
	Topic   string
	TopicID model.TopicID
	// Writer is the leader's epoch.
	Writer model.Epoch
	// Base is the first offset. History ends where the range does.
	Base    model.Offset
	History catalog.History
	// Batches holds Size bytes of verified batches.
	Batches io.ReaderAt
	Size    int64
	// Time is used as the segment's greatest timestamp if no record has one.
	Time int64
	// Aborted lists the aborted transactions whose markers are in the range.
	Aborted []commitlog.AbortedTxn
	// Producers is the producer snapshot at the end of the range, or nil.
	Producers []byte
}

// Upload is a segment that is ready to be written.
type Upload struct {
	Manifest *Manifest
	objects  map[string]objstore.Body // By suffix.
}

// Prepare reads a source once, to index it and compute its checksums. If the source changes afterwards, the store
// rejects the upload.
func Prepare(src Source, index int32, now time.Time) (*Upload, error) {
	h := src.History
	chunks, sum, err := indexBatches(src.Batches, src.Size)
	if err != nil {
		return nil, fmt.Errorf("remote: read the batches from offset %d: %w", src.Base, err)
	}
	s := catalog.Segment{
		Base: src.Base, End: h.End, LastEpoch: h.EpochAt(h.End - 1), Writer: src.Writer, MaxTimestamp: record.NoTimestamp,
		Size: src.Size, AbortedFrom: lowestFirst(src.Aborted), Attempt: rand.Uint64(),
	}
	for _, c := range chunks {
		s.MaxTimestamp = max(s.MaxTimestamp, c.MaxTimestamp)
	}
	if s.MaxTimestamp < 0 {
		s.MaxTimestamp = src.Time
	}
	m, aborted := newManifest(s, src, index, now), commitlog.FormatAborted(src.Aborted)
	m.Chunks, m.TxnIndex, m.Snapshot = chunks, checksumOf(aborted), checksumOf(src.Producers)
	if s.End <= s.Base || !m.isConsistent() {
		return nil, fmt.Errorf("remote: the batches and leader epochs do not fit the offsets %d to %d", s.Base, s.End-1)
	}
	u := &Upload{m, map[string]objstore.Body{logSuffix: {Data: src.Batches, Size: src.Size, MD5: sum, LongLived: true}}}
	for suffix, b := range map[string][]byte{txnSuffix: aborted, snapshotSuffix: src.Producers} {
		if len(b) > 0 {
			u.objects[suffix] = objstore.Bytes(b)
		}
	}
	return u, nil
}

// newManifest returns a manifest without chunks and checksums.
func newManifest(s catalog.Segment, src Source, index int32, now time.Time) *Manifest {
	m := &Manifest{
		Segment: s, Name: s.Name(), Topic: src.Topic, TopicID: src.TopicID.String(), Partition: index, UploadedAt: now.UnixMilli(),
		LogStart: min(src.History.Start, s.Base), Epochs: []Epoch{},
	}
	for _, e := range src.History.Below(s.End).Epochs {
		m.Epochs = append(m.Epochs, Epoch(e))
	}
	return m
}

// lowestFirst returns the first offset of the earliest transaction, or model.NoOffset.
func lowestFirst(aborted []commitlog.AbortedTxn) model.Offset {
	lowest := model.NoOffset
	for i, t := range aborted {
		if i == 0 || t.First < lowest {
			lowest = t.First
		}
	}
	return lowest
}

// extendChunks adds a batch to the last chunk or to a new one. The caller updates that chunk's checksum.
func extendChunks(chunks []Chunk, header record.Batch, position int64, size int) []Chunk {
	if len(chunks) == 0 || chunks[len(chunks)-1].Size+int64(size) > ChunkBytes {
		chunks = append(chunks, Chunk{Position: position, MaxTimestamp: record.NoTimestamp})
	}
	c := &chunks[len(chunks)-1]
	c.End, c.MaxTimestamp, c.Size = header.End(), max(c.MaxTimestamp, header.MaxTimestamp()), c.Size+int64(size)
	return chunks
}

// indexBuffer is all that an upload holds of a segment in memory, however large its batches are.
const indexBuffer = 256 << 10

// crcFrom is the position in a batch at which the checksummed part begins.
const crcFrom = 21

// indexBatches splits batches into chunks, and returns those and the MD5 of all the bytes. It verifies the batches again,
// because they may have left the page cache, and retention and eviction rely on what it reads.
func indexBatches(batches io.ReaderAt, size int64) (chunks []Chunk, sum [md5.Size]byte, err error) {
	r := bufio.NewReaderSize(io.NewSectionReader(batches, 0, size), int(min(size, indexBuffer)))
	hash, table := md5.New(), crc32.MakeTable(crc32.Castagnoli)
	chunks = []Chunk{}
	for position := int64(0); position < size; {
		header, err := r.Peek(record.HeaderSize)
		if err != nil {
			return nil, sum, err
		}
		left, err := record.Size(header)
		if err != nil {
			return nil, sum, err
		}
		chunks = extendChunks(chunks, header, position, left)
		c := &chunks[len(chunks)-1]
		stored, crc, skip := record.Batch(header).CRC(), uint32(0), crcFrom
		for position += int64(left); left > 0; skip = 0 {
			b, err := r.Peek(min(left, r.Size()))
			if err != nil {
				return nil, sum, err
			}
			hash.Write(b)
			crc = crc32.Update(crc, table, b[skip:])
			c.CRC32C, left = crc32.Update(c.CRC32C, table, b), left-len(b)
			_, _ = r.Discard(len(b)) // The bytes are buffered.
		}
		if crc != stored {
			return nil, sum, fmt.Errorf("%w: wrong checksum before position %d", record.ErrCorrupt, position)
		}
	}
	return chunks, [md5.Size]byte(hash.Sum(nil)), nil
}

// PutData writes a segment's objects except for the manifest. After an error from it or from PutManifest, the caller
// must prepare a new Upload, because a cleanup may already have decided to delete this one.
func (p Partition) PutData(ctx context.Context, u *Upload) error {
	var requests []func() error
	for suffix, body := range u.objects {
		requests = append(requests, func() error { return p.Store.Put(ctx, p.dataKey(u.Manifest.Segment, suffix), body) })
	}
	return inParallel(requests)
}

// PutManifest completes an upload for which PutData has succeeded, or that RebuildManifest has returned.
func (p Partition) PutManifest(ctx context.Context, u *Upload) error {
	manifest, err := u.Manifest.encode()
	if err != nil {
		return err
	}
	return p.Store.Put(ctx, p.manifestKey(u.Manifest.Segment), objstore.Bytes(manifest))
}

// PutStart writes a start marker.
func (p Partition) PutStart(ctx context.Context, m catalog.StartMarker) error {
	return p.Store.Put(ctx, p.Prefix()+indexDir+m.Name(), objstore.Bytes(nil))
}

// PutAside writes markers that set segments aside.
func (p Partition) PutAside(ctx context.Context, markers []catalog.AsideMarker) error {
	var requests []func() error
	for _, m := range markers {
		requests = append(requests, func() error { return p.Store.Put(ctx, p.Prefix()+indexDir+m.Name(), objstore.Bytes(nil)) })
	}
	return inParallel(requests)
}

// maxParallel limits the concurrent requests of one call.
const maxParallel = 8

// inParallel runs requests, maxParallel at a time, and stops after a group in which one failed.
func inParallel(requests []func() error) error {
	for group := range slices.Chunk(requests, maxParallel) {
		errs := make([]error, len(group))
		parallel.For(len(group), len(group), func(i int) { errs[i] = group[i]() })
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}
