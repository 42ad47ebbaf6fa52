package tiering

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Reads never wait. If something is not in the cache, they start to load it and return ErrPending, and the caller
// repeats the whole read when it is woken. A read with a nil Waker starts no load.

// Errors of reads.
var (
	// ErrPending means that the caller must try again: when it is woken, or after a while if the cache is busy.
	ErrPending = remote.ErrPending
	// ErrUnavailable means that remote storage has failed, or returned corrupt data. A later read may succeed.
	ErrUnavailable = errors.New("tiering: cannot read from remote storage")

	errDeleted = fmt.Errorf("%w: the records have been deleted from remote storage", partition.ErrOutOfRange)
)

const (
	// manifestBytes estimates the memory of a manifest that has not been read yet, and entryBytes is the memory of one
	// entry in it or in a transaction index.
	manifestBytes = 16 << 10
	entryBytes    = 48
)

// objectKey identifies a part of a segment in the cache.
type objectKey struct {
	storageID model.UUID
	partition int32
	segment   catalog.Segment
	part      int // The index of the first chunk, or one of the parts below.
	chunks    int
}

// The parts of a segment that are not chunks.
const (
	manifestPart = -1 - iota
	abortedPart
	firstOpenPart
)

func (t *task) key(s catalog.Segment, part int) objectKey {
	return objectKey{t.objects.StorageID, t.objects.Index, s, part, 0}
}

func (t *task) chunksKey(m *remote.Manifest, s remote.Span) objectKey {
	return objectKey{t.objects.StorageID, t.objects.Index, m.Segment, s.First, s.End - s.First}
}

func (t *task) manifestItem(s catalog.Segment) remote.Item {
	return remote.Item{Key: t.key(s, manifestPart), Size: manifestBytes, Load: func(ctx context.Context) (any, int64, error) {
		m, err := t.objects.Manifest(ctx, s)
		if err != nil {
			return nil, 0, err
		}
		return m, entryBytes * int64(len(m.Chunks)+len(m.Epochs)), nil
	}}
}

func (t *task) chunksItem(m *remote.Manifest, s remote.Span) remote.Item {
	size := m.Bytes(s)
	return remote.Item{Key: t.chunksKey(m, s), Size: size, Load: func(ctx context.Context) (any, int64, error) {
		if err := t.fetchLimit.Acquire(ctx, int(size)); err != nil {
			return nil, 0, err
		}
		b, err := t.objects.Chunks(ctx, m, s)
		return b, size, err
	}}
}

func cached[T any](c *remote.Cache, item remote.Item, w remote.Waker) (T, error) {
	value, _, err := c.Get(item, w)
	typed, _ := value.(T)
	return typed, err
}

// taskOf returns a replica's task. It fails with ErrPending if the replica's configuration is just changing.
func (m *Manager) taskOf(p *partition.Partition) (*task, error) {
	if m == nil {
		return nil, fmt.Errorf("%w: this node lacks remote.storage.url", ErrUnavailable)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.mu.tasks[p.ID]; t != nil && t.partition == p {
		return t, nil
	}
	return nil, ErrPending
}

// Read continues a [partition.Partition.Read] that has returned [partition.ErrRemote] and the given state. With
// read_committed it also returns the aborted transactions that overlap the batches. m may be nil.
//
// It fails with ErrPending, ErrUnavailable or [partition.ErrOutOfRange].
func (m *Manager) Read(p *partition.Partition, q partition.ReadRequest, state partition.State, w remote.Waker) (commitlog.View, []commitlog.AbortedTxn, error) {
	t, err := m.taskOf(p)
	if err != nil {
		return commitlog.View{}, nil, err
	}
	limit := state.Readable(q.Isolation)
	if q.Below > 0 {
		limit = min(limit, q.Below)
	}
	t.noteRead()
	view, finished, err := t.read(q, limit, w)
	var aborted []commitlog.AbortedTxn
	if err == nil && q.Isolation == partition.ReadCommitted && view.Size() > 0 {
		var decided model.Offset
		if aborted, decided, err = t.aborted(q.From, view.End(), w); err != nil {
			if view.Close(); decided > q.From { // A lost object holds back only the records from the first undecided transaction on.
				aborted = slices.DeleteFunc(aborted, func(a commitlog.AbortedTxn) bool { return a.First >= decided })
				view, finished, err = t.read(q, decided, w)
			}
		}
	}
	if err != nil {
		return commitlog.View{}, nil, t.readFailed(err, q.From, w)
	}
	if t.readSucceeded(q.From, view.End()); finished != nil {
		m.cache.Finish(finished)
	}
	return view, aborted, nil
}

// read returns batches of one chunk or run. finished is its key in the cache if they reach its end.
func (t *task) read(q partition.ReadRequest, limit model.Offset, w remote.Waker) (_ commitlog.View, finished any, err error) {
	// The loop repeats only if compaction has left a gap before the topic was tiered.
	for at := q.From; at < limit; {
		if log := t.partition.Log(); at >= log.Start() {
			view, err := log.ReadVerified(at, limit, q.MaxBytes, q.MinOneBatch)
			return view, nil, err
		}
		v, err := t.viewUpTo(at+1, w)
		if err != nil {
			return commitlog.View{}, nil, err
		}
		pieces := v.chain.From(at)
		if len(pieces) == 0 || pieces[0].From > at {
			return commitlog.View{}, nil, errGap(at)
		}
		m, err := cached[*remote.Manifest](t.cache, t.manifestItem(pieces[0].Segment), w)
		if err != nil {
			return commitlog.View{}, nil, err
		}
		if i := m.ChunkAt(at); i < len(m.Chunks) {
			span := t.spanAt(m, i)
			chunk, wasAhead, err := t.cache.Get(t.chunksItem(m, span), w)
			if err == nil || w != nil && errors.Is(err, ErrPending) {
				t.readAhead(pieces, m, span.End, wasAhead)
			}
			if err != nil {
				return commitlog.View{}, nil, err
			}
			batches, end, isLast, err := sliceBatches(chunk.([]byte), at, min(limit, pieces[0].To), q)
			if end >= min(m.Chunks[span.End-1].End, pieces[0].To) {
				finished = t.chunksKey(m, span)
			}
			if err != nil || end > at {
				return commitlog.SharedView(chunk.([]byte), batches, q.From, end), finished, err
			}
			if !isLast {
				break
			}
		}
		at = pieces[0].To
	}
	return commitlog.View{}, nil, nil
}

// sliceBatches returns the batches of a chunk from the one that holds offset from, as far as they are below limit and
// fit the request. isLast is set unless the size of the request is what ends them.
func sliceBatches(chunk []byte, from, limit model.Offset, q partition.ReadRequest) (batches []byte, end model.Offset, isLast bool, err error) {
	start, stop := 0, 0
	for end = from; stop < len(chunk); {
		b, rest, err := record.Next(chunk[stop:])
		if err != nil {
			return nil, from, false, fmt.Errorf("%w: %w", remote.ErrCorrupt, err)
		}
		switch next := len(chunk) - len(rest); {
		case b.End() <= from:
			start, stop = next, next
		case b.End() > limit:
			return chunk[start:stop], end, true, nil
		case next-start > q.MaxBytes && (stop > start || !q.MinOneBatch):
			return chunk[start:stop], end, false, nil
		default:
			stop, end = next, b.End()
		}
	}
	return chunk[start:stop], end, true, nil
}
