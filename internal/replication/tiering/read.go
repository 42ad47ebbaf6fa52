package tiering

import (
	"cmp"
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
// repeats the whole read when it is woken.

// Errors of reads.
var (
	// ErrPending means that the caller must try again: when it is woken, or after a while if the cache is busy.
	ErrPending = remote.ErrPending
	// ErrUnavailable means that remote storage has failed, or returned corrupt data. A later read may succeed.
	ErrUnavailable = errors.New("tiering: cannot read from remote storage")

	errDeleted = fmt.Errorf("%w: the records have been deleted from remote storage", partition.ErrOutOfRange)
)

const (
	// readAheadChunks is how many chunks are loaded ahead of a sequential reader: 40 MiB, which sustains 400 MB/s if a
	// request takes 100 ms. Any other reader gets one.
	readAheadChunks = 8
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
	part      int // A chunk's index, manifestPart or abortedPart.
}

const (
	manifestPart = -1
	abortedPart  = -2
)

func (t *task) key(s catalog.Segment, part int) objectKey {
	return objectKey{t.objects.StorageID, t.objects.Index, s, part}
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

func (t *task) chunkItem(m *remote.Manifest, i int) remote.Item {
	size := m.Chunks[i].Size
	return remote.Item{Key: t.key(m.Segment, i), Size: size, Load: func(ctx context.Context) (any, int64, error) {
		if err := t.fetchLimit.acquire(ctx, size); err != nil {
			return nil, 0, err
		}
		b, err := t.objects.Chunk(ctx, m, i)
		return b, size, err
	}}
}

func (t *task) abortedItem(m *remote.Manifest) remote.Item {
	return remote.Item{Key: t.key(m.Segment, abortedPart), Size: m.TxnIndex.Size, Load: func(ctx context.Context) (any, int64, error) {
		list, err := t.objects.Aborted(ctx, m)
		return list, entryBytes * int64(len(list)), err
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
	view, finished, err := t.read(q, limit, w)
	var aborted []commitlog.AbortedTxn
	if err == nil && q.Isolation == partition.ReadCommitted && view.Size() > 0 {
		if aborted, err = t.aborted(q.From, view.End(), w); err != nil {
			view.Close()
		}
	}
	if err != nil {
		return commitlog.View{}, nil, t.readFailed(err, q.From, w)
	}
	if finished != nil {
		m.cache.Finish(finished)
	}
	return view, aborted, nil
}

// Aborted continues a [partition.Partition.Aborted] that has returned [partition.ErrRemote]. It fails as Read does.
func (m *Manager) Aborted(p *partition.Partition, from, upTo model.Offset, w remote.Waker) ([]commitlog.AbortedTxn, error) {
	t, err := m.taskOf(p)
	if err != nil {
		return nil, err
	}
	from = max(from, p.Start()) // A batch may begin below the log start offset.
	list, err := t.aborted(from, upTo, w)
	return list, t.lookupFailed(err, from, w)
}

// read returns batches of one chunk. finished is the chunk's key if they reach its end.
func (t *task) read(q partition.ReadRequest, limit model.Offset, w remote.Waker) (_ commitlog.View, finished any, err error) {
	// The loop repeats only if compaction has left a gap before the topic was tiered.
	for at := q.From; at < limit; {
		if log := t.partition.Log(); at >= log.Start() {
			view, err := log.ReadChecked(at, limit, q.MaxBytes, q.MinOneBatch)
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
			chunk, wasAhead, err := t.cache.Get(t.chunkItem(m, i), w)
			if t.readAhead(pieces, m, i, wasAhead); err != nil {
				return commitlog.View{}, nil, err
			}
			batches, end, isLast, err := sliceBatches(chunk.([]byte), at, min(limit, pieces[0].To), q)
			if end >= min(m.Chunks[i].End, pieces[0].To) {
				finished = t.key(m.Segment, i)
			}
			if err != nil || end > at {
				return commitlog.MemoryView(batches, q.From, end), finished, err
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

// readAhead starts to load what follows chunk i of the first piece, whose manifest is m.
func (t *task) readAhead(pieces catalog.Chain, m *remote.Manifest, i int, isSequential bool) {
	left, next := 1, i+1
	if isSequential {
		left = readAheadChunks
	}
	for n, p := range pieces {
		if n > 0 {
			if m, _ = t.cache.ReadAhead(t.manifestItem(p.Segment)).(*remote.Manifest); m != nil {
				next = m.ChunkAt(p.From)
			}
		}
		if m == nil { // The segment's chunks are requested by a later read.
			left -= 1 + int(p.Size/remote.ChunkBytes)
		}
		for ; m != nil && left > 0 && next < len(m.Chunks) && (next == 0 || m.Chunks[next-1].End < p.To); next, left = next+1, left-1 {
			t.cache.ReadAhead(t.chunkItem(m, next))
		}
		if left <= 0 {
			// Otherwise the reader would wait for two requests in turn at each segment: the manifest, and then the chunks.
			if isSequential && n+1 < len(pieces) {
				t.cache.ReadAhead(t.manifestItem(pieces[n+1].Segment))
			}
			return
		}
	}
}

// aborted returns the aborted transactions that overlap [from, upTo). Each is listed in the segment that holds its
// marker, which may be any later one in either tier.
func (t *task) aborted(from, upTo model.Offset, w remote.Waker) ([]commitlog.AbortedTxn, error) {
	// The local segments go first. One that is evicted meanwhile is then seen twice, instead of not at all.
	all, err := t.partition.Log().Aborted(from, upTo)
	if err != nil {
		return nil, err
	}
	localStart := t.partition.Log().Start()
	v, err := t.viewUpTo(localStart, w)
	if err != nil {
		return nil, err
	}
	if covered := v.chain.CoveredFrom(from); covered < localStart {
		return nil, errGap(covered)
	}
	var pending error
	for _, p := range v.chain.From(from) {
		if p.AbortedFrom == model.NoOffset || p.AbortedFrom >= upTo || p.From >= localStart {
			continue
		}
		m, err := cached[*remote.Manifest](t.cache, t.manifestItem(p.Segment), w)
		var list []commitlog.AbortedTxn
		if err == nil {
			list, err = cached[[]commitlog.AbortedTxn](t.cache, t.abortedItem(m), w)
		}
		pending = cmp.Or(pending, err)
		for _, a := range list {
			if a.First < upTo && a.Last >= max(from, p.From) && a.Last < p.To {
				all = append(all, a)
			}
		}
	}
	slices.SortFunc(all, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.Last, b.Last) })
	return slices.CompactFunc(all, func(a, b commitlog.AbortedTxn) bool { return a.Last == b.Last }), pending
}
