package tiering

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
)

const (
	// readAheadRequests is how many requests are made ahead of a sequential reader: up to 40 MiB, which sustains 400 MB/s if
	// a request takes 100 ms. Any other reader gets one, for one chunk.
	readAheadRequests = 8
	// keepReader is how long after its last remote read a partition still gets its share of the read-ahead.
	keepReader = time.Minute
)

// noteRead counts the partition among those that are being read.
func (t *task) noteRead() {
	if t.lastRead.Swap(time.Now().UnixNano()) == 0 {
		t.readPartitions.Add(1)
	}
}

// forgetReadBefore undoes noteRead, unless the partition has been read since a time.
func (t *task) forgetReadBefore(at time.Time) {
	if last := t.lastRead.Load(); last != 0 && last <= at.UnixNano() && t.lastRead.CompareAndSwap(last, 0) {
		t.readPartitions.Add(-1)
	}
}

// spanAt returns the chunks in which a reader finds chunk i: its run if that was read ahead, or else the chunk alone.
func (t *task) spanAt(m *remote.Manifest, i int) remote.Span {
	if run := m.RunOf(i); t.cache.Has(t.chunksKey(m, run)) {
		return run
	}
	return remote.Span{First: i, End: i + 1}
}

// readAhead starts to load the chunks from next on of the first piece, whose manifest is m, and then those of later pieces.
// The partitions that are being read share the memory for that equally. If there are many, nothing is read ahead: a fetch
// of many partitions keeps enough requests in flight by itself.
func (t *task) readAhead(pieces catalog.Chain, m *remote.Manifest, next int, isSequential bool) {
	requests, bytes := 1, t.cache.AheadLimit()/max(1, t.readPartitions.Load())
	if isSequential {
		requests = readAheadRequests
	}
	useRuns := isSequential && bytes >= 2*remote.RunBytes
	for n, p := range pieces {
		if n > 0 {
			if m, _ = t.cache.ReadAhead(t.manifestItem(p.Segment)).(*remote.Manifest); m != nil {
				next = m.ChunkAt(p.From)
			}
		}
		if m == nil { // The segment's chunks are requested by a later read.
			requests, bytes = requests-1-int(p.Size/remote.RunBytes), bytes-p.Size
		}
		for ; m != nil && requests > 0 && next < len(m.Chunks) && m.ChunkBase(next) < p.To; requests-- {
			span := t.spanAt(m, next)
			if run := m.RunOf(next); useRuns && run.First == next && !t.cache.Has(t.chunksKey(m, span)) {
				span = run
			}
			if bytes -= m.Bytes(span); bytes < 0 {
				return
			}
			t.cache.ReadAhead(t.chunksItem(m, span))
			next = span.End
		}
		if requests <= 0 || bytes <= 0 {
			// Otherwise the reader would wait for two requests in turn at each segment: the manifest, and then the chunks.
			if isSequential && n+1 < len(pieces) {
				t.cache.ReadAhead(t.manifestItem(pieces[n+1].Segment))
			}
			return
		}
	}
}
