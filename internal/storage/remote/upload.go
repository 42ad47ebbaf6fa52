package remote

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ChunkBytes is the most that a chunk holds, unless one batch is larger. With batches of up to 1 MiB, reading a GiB
// takes at most 256 requests.
const ChunkBytes = 5 << 20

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
		Size: src.Size, AbortedFrom: model.NoOffset, Attempt: rand.Uint64(),
	}
	for _, c := range chunks {
		s.MaxTimestamp = max(s.MaxTimestamp, c.MaxTimestamp)
	}
	if s.MaxTimestamp < 0 {
		s.MaxTimestamp = src.Time
	}
	for i, t := range src.Aborted {
		if i == 0 || t.First < s.AbortedFrom {
			s.AbortedFrom = t.First
		}
	}
	aborted := commitlog.FormatAborted(src.Aborted)
	m := &Manifest{
		Segment: s, Name: s.Name(), Topic: src.Topic, TopicID: src.TopicID.String(), Partition: index, UploadedAt: now.UnixMilli(),
		LogStart: h.Start, Epochs: []Epoch{}, Chunks: chunks, TxnIndex: checksumOf(aborted), Snapshot: checksumOf(src.Producers),
	}
	for _, e := range h.Epochs {
		m.Epochs = append(m.Epochs, Epoch(e))
	}
	if s.End <= s.Base || !m.isConsistent() {
		return nil, fmt.Errorf("remote: the batches and leader epochs do not fit the offsets %d to %d", s.Base, s.End-1)
	}
	u := &Upload{m, map[string]objstore.Body{logSuffix: {Data: src.Batches, Size: src.Size, MD5: sum}}}
	for suffix, b := range map[string][]byte{txnSuffix: aborted, snapshotSuffix: src.Producers} {
		if len(b) > 0 {
			u.objects[suffix] = objstore.Bytes(b)
		}
	}
	return u, nil
}

// indexBatches splits batches into chunks, and returns those and the MD5 of all the bytes.
func indexBatches(batches io.ReaderAt, size int64) (chunks []Chunk, sum [md5.Size]byte, err error) {
	hash, buf := md5.New(), make([]byte, min(size, ChunkBytes))
	chunks = []Chunk{}
	for position := int64(0); position < size; {
		b := buf[:min(int64(len(buf)), size-position)]
		if n, err := batches.ReadAt(b, position); n < len(b) {
			return nil, sum, err
		}
		c, err := firstChunk(b)
		if errors.Is(err, record.ErrShort) && int64(len(b)) < size-position { // One batch is larger than the buffer.
			buf = make([]byte, min(2*int64(len(buf)), size-position))
			continue
		}
		if err != nil {
			return nil, sum, err
		}
		hash.Write(b[:c.Size])
		c.Position = position
		chunks, position = append(chunks, c), position+c.Size
	}
	return chunks, [md5.Size]byte(hash.Sum(nil)), nil
}

// firstChunk describes the chunk at the beginning of b. It fails with [record.ErrShort] if b lacks a whole batch.
func firstChunk(b []byte) (Chunk, error) {
	c, size := Chunk{MaxTimestamp: record.NoTimestamp}, 0
	for size < len(b) {
		batch, rest, err := record.Next(b[size:])
		if size > 0 && (errors.Is(err, record.ErrShort) || err == nil && len(b)-len(rest) > ChunkBytes) {
			break
		}
		if err != nil {
			return c, err
		}
		c.End, c.MaxTimestamp, size = batch.End(), max(c.MaxTimestamp, batch.MaxTimestamp()), len(b)-len(rest)
	}
	c.Checksum = checksumOf(b[:size])
	return c, nil
}

// Put writes a segment's objects, the manifest last. After an error the caller must prepare a new Upload, because a
// cleanup may already have decided to delete this one.
func (p Partition) Put(ctx context.Context, u *Upload) error {
	manifest, err := u.Manifest.encode()
	if err != nil {
		return err
	}
	var requests []func() error
	for suffix, body := range u.objects {
		requests = append(requests, func() error { return p.Store.Put(ctx, p.dataKey(u.Manifest.Segment, suffix), body) })
	}
	if err := inParallel(requests); err != nil {
		return err
	}
	return p.Store.Put(ctx, p.manifestKey(u.Manifest.Segment), objstore.Bytes(manifest))
}

// PutStart writes a start marker.
func (p Partition) PutStart(ctx context.Context, m catalog.StartMarker) error {
	return p.Store.Put(ctx, p.Prefix()+indexDir+m.Name(), objstore.Bytes(nil))
}

// maxParallel limits the concurrent requests of one call.
const maxParallel = 8

// inParallel runs requests, maxParallel at a time, and stops after a group in which one failed.
func inParallel(requests []func() error) error {
	for len(requests) > 0 {
		errs := make([]error, min(len(requests), maxParallel))
		var running sync.WaitGroup
		for i := range errs {
			running.Go(func() { errs[i] = requests[i]() })
		}
		running.Wait()
		for _, err := range errs {
			if err != nil {
				return err
			}
		}
		requests = requests[len(errs):]
	}
	return nil
}
