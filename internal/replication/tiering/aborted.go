package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// Aborted continues a [partition.Partition.Aborted] that has returned [partition.ErrRemote]. It fails as Read does.
func (m *Manager) Aborted(p *partition.Partition, from, upTo model.Offset, w remote.Waker) ([]commitlog.AbortedTxn, error) {
	t, err := m.taskOf(p)
	if err != nil {
		return nil, err
	}
	from = max(from, p.Start()) // A batch may begin below the log start offset.
	list, _, err := t.aborted(from, upTo, w)
	return list, t.lookupFailed(err, from, w)
}

// aborted returns the aborted transactions that overlap [from, upTo). Each is listed in the segment that holds its
// marker, which may be any later one in either tier.
//
// If a later segment is lost, it fails only if a transaction in the range may end there. The list is then still complete
// for the records below decided.
func (t *task) aborted(from, upTo model.Offset, w remote.Waker) (all []commitlog.AbortedTxn, decided model.Offset, err error) {
	// The local segments go first. One that is evicted meanwhile is then seen twice, instead of not at all.
	if all, err = t.partition.Log().Aborted(from, upTo); err != nil {
		return nil, from, err
	}
	localStart := t.partition.Log().Start()
	v, err := t.viewUpTo(localStart, w)
	if err != nil {
		return nil, from, err
	}
	decided = upTo
	undecidedFrom := func(o model.Offset, cause error) {
		if errors.Is(cause, ErrPending) {
			o = from // A short response would only cost the consumer another fetch.
		}
		if o < decided {
			decided, err = o, cause
		}
	}
	covered := v.chain.CoveredFrom(from)
	if covered < localStart {
		open, openErr := t.firstOpenAt(v.chain, covered, w)
		undecidedFrom(open, cmp.Or(openErr, errGap(covered)))
	}
	for _, p := range v.chain.From(from) {
		if p.AbortedFrom == model.NoOffset || p.AbortedFrom >= upTo || p.From >= localStart {
			continue
		}
		m, err := cached[*remote.Manifest](t.cache, t.manifestItem(p.Segment), w)
		var list []commitlog.AbortedTxn
		if err == nil {
			list, err = cached[[]commitlog.AbortedTxn](t.cache, t.abortedItem(m), w)
		}
		if err != nil {
			undecidedFrom(p.AbortedFrom, err)
		}
		for _, a := range list {
			if a.First < upTo && a.Last >= max(from, p.From) && a.Last < p.To {
				all = append(all, a)
			}
		}
	}
	slices.SortFunc(all, func(a, b commitlog.AbortedTxn) int { return cmp.Compare(a.Last, b.Last) })
	return slices.CompactFunc(all, func(a, b commitlog.AbortedTxn) bool { return a.Last == b.Last }), decided, err
}

// firstOpenAt returns the first offset of the oldest transaction that is open where a piece of the chain ends, or that end
// if there is none. It returns 0 if it cannot tell.
func (t *task) firstOpenAt(chain catalog.Chain, end model.Offset, w remote.Waker) (model.Offset, error) {
	pieces := chain.From(end - 1)
	if len(pieces) == 0 || pieces[0].To != end || pieces[0].End != end { // A snapshot describes the end of its segment.
		return 0, nil
	}
	m, err := cached[*remote.Manifest](t.cache, t.manifestItem(pieces[0].Segment), w)
	if err != nil {
		return 0, err
	}
	return cached[model.Offset](t.cache, t.firstOpenItem(m), w)
}

func (t *task) firstOpenItem(m *remote.Manifest) remote.Item {
	return remote.Item{Key: t.key(m.Segment, firstOpenPart), Size: m.Snapshot.Size, Load: func(ctx context.Context) (any, int64, error) {
		snapshot, err := t.objects.Producers(ctx, m)
		if err != nil || snapshot == nil {
			return m.Segment.End, 0, err
		}
		state := producerstate.New(producerstate.Options{})
		if err := state.Load(snapshot); err != nil {
			return nil, 0, fmt.Errorf("%w: the producer snapshot of segment %s: %w", remote.ErrCorrupt, m.Name, err)
		}
		if open, ok := state.OldestOpen(); ok {
			return open.First, 0, nil
		}
		return m.Segment.End, 0, nil
	}}
}

func (t *task) abortedItem(m *remote.Manifest) remote.Item {
	return remote.Item{Key: t.key(m.Segment, abortedPart), Size: m.TxnIndex.Size, Load: func(ctx context.Context) (any, int64, error) {
		list, err := t.objects.Aborted(ctx, m)
		return list, entryBytes * int64(len(list)), err
	}}
}
