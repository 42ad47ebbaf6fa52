package tiering

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// OffsetForTime is [partition.Partition.OffsetForTime] across both tiers. m may be nil. It fails as Read does.
func (m *Manager) OffsetForTime(p *partition.Partition, timestamp int64, w remote.Waker) (commitlog.TimePoint, error) {
	local, err := p.OffsetForTime(timestamp)
	if err != nil {
		return local, err
	}
	return m.searchEvicted(p, local, w, func(catalog.Chain) int64 { return timestamp })
}

// MaxTimestamp is [partition.Partition.MaxTimestamp] across both tiers. m may be nil. It fails as Read does.
func (m *Manager) MaxTimestamp(p *partition.Partition, w remote.Waker) (commitlog.TimePoint, error) {
	local, err := p.MaxTimestamp()
	if err != nil {
		return local, err
	}
	return m.searchEvicted(p, local, w, func(chain catalog.Chain) int64 {
		highest := max(0, local.Timestamp)
		for _, piece := range chain {
			highest = max(highest, piece.MaxTimestamp)
		}
		return highest
	})
}

// searchEvicted returns the first record below the local segments whose timestamp is at least the chosen one, or else
// local. The caller has searched the local segments first, so that none is missed if it is evicted meanwhile.
func (m *Manager) searchEvicted(p *partition.Partition, local commitlog.TimePoint, w remote.Waker, choose func(catalog.Chain) int64) (commitlog.TimePoint, error) {
	start, end := p.Start(), p.Log().Start()
	if start >= end {
		return local, nil
	}
	t, err := m.taskOf(p)
	if err != nil {
		return local, err
	}
	v, err := t.viewUpTo(end, w)
	if err != nil {
		return local, t.readFailed(err, start, w)
	}
	chain := v.chain.From(start)
	timestamp, at := choose(chain), start
	for _, piece := range chain {
		if piece.From > at || at >= end {
			break
		}
		if found, ok, err := t.searchPiece(piece, at, timestamp, w); ok || err != nil {
			return found, t.lookupFailed(err, at, w)
		}
		at = piece.To
	}
	if at < end {
		return local, t.lookupFailed(errGap(at), at, w)
	}
	return local, nil
}

// lookupFailed is readFailed, except that deleted records only make the lookup start over.
func (t *task) lookupFailed(err error, at model.Offset, w remote.Waker) error {
	if err = t.readFailed(err, at, w); err == errDeleted {
		return ErrPending
	}
	return err
}

func (t *task) searchPiece(p catalog.Piece, from model.Offset, timestamp int64, w remote.Waker) (found commitlog.TimePoint, ok bool, err error) {
	if p.MaxTimestamp < timestamp {
		return found, false, nil
	}
	m, err := cached[*remote.Manifest](t.cache, t.manifestItem(p.Segment), w)
	if err != nil {
		return found, false, err
	}
	for i := m.ChunkAt(from); i < len(m.Chunks) && m.ChunkBase(i) < p.To; i++ {
		if m.Chunks[i].MaxTimestamp < timestamp {
			continue
		}
		item := t.chunksItem(m, remote.Span{First: i, End: i + 1})
		chunk, err := cached[[]byte](t.cache, item, w)
		if err != nil {
			return found, false, err
		}
		if found, ok, err = searchBatches(chunk, from, p.To, timestamp); ok || err != nil {
			t.cache.Finish(item.Key)
			return found, ok, err
		}
	}
	return found, false, nil
}

func searchBatches(rest []byte, from, to model.Offset, timestamp int64) (found commitlog.TimePoint, ok bool, err error) {
	for len(rest) > 0 && !ok {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil && b.End() > from && b.End() <= to && b.MaxTimestamp() >= timestamp {
			found.Epoch = b.LeaderEpoch()
			found.Offset, found.Timestamp, ok, err = b.FirstSince(timestamp, from)
		}
		if err != nil {
			return found, false, fmt.Errorf("%w: %w", remote.ErrCorrupt, err)
		}
	}
	return found, ok, nil
}
