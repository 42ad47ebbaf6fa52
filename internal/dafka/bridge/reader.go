package bridge

import (
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// reader is the node that serves fetches and publishes topics. It is the [mesh.Source] of its FetchServer.
type reader struct {
	*mesh.FetchServer
	bridge    *Bridge
	table     *table    // Guarded by the FetchServer's lock.
	logReader logReader // Used only by the Run goroutine.
}

func newReader(b *Bridge, address, writer string) *reader {
	r := &reader{bridge: b, table: &table{}}
	r.FetchServer = mesh.NewFetchServer(rfc46.NewReader(rfc46.ReaderOptions{
		Address: address, Writer: writer, Store: b.opts.ClusterID, IsEnd: r.isEndLocked, MayBeDeposed: func() bool { return !b.opts.HasController() },
	}))
	return r
}

// isEndLocked lets only a partition's leader speak for the cluster, and only when its whole log is committed.
func (r *reader) isEndLocked(of rfc46.Partition, end uint64) bool {
	switch p := r.table.byPartition[of]; {
	case p == nil || !p.mayRead && !p.mayWrite:
		return r.bridge.opts.HasController()
	case p.replica == nil:
		return false
	case !p.mayRead && p.published:
		return true
	default:
		s, err := p.replica.State(p.epoch)
		return err == nil && uint64(s.End) <= end
	}
}

func (r *reader) applyTable(t *table) {
	r.Lock()
	was := r.table
	gone := was.ledButNotIn(t)
	for _, p := range gone {
		r.Machine.SetHolding(p.Partition, rfc46.Holding{})
	}
	r.table = t
	r.Machine.SetPercentFull(t.percentFull)
	r.Unlock()
	for _, p := range slices.Concat(gone, t.ledButNotIn(was)) { // This node may still lead another partition with the address.
		r.updateHolding(p)
	}
}

// updateHolding updates what this node announces under a partition's address.
func (r *reader) updateHolding(changed *meshPartition) {
	r.Lock()
	defer r.Unlock()
	if p := r.table.byPartition[changed.Partition]; p != nil && (p.mayRead || p.isStored()) {
		h := r.table.holding(p, (*meshPartition).cachedEpochAt)
		h.IsPublisher = p.published
		if r.Machine.SetHolding(p.Partition, h); !p.mayRead {
			r.Machine.Hide(p.Partition)
		}
	}
}

// led returns the partition that is responsible for a record if this node leads it, and otherwise nil.
func (r *reader) led(of rfc46.Partition, sequence uint64) *meshPartition {
	r.Lock()
	defer r.Unlock()
	if p := r.table.at(of, sequence); p != nil && p.replica != nil {
		return p
	}
	return nil
}

// Respond implements [mesh.Source]. It says nothing of the records that another node serves.
func (r *reader) Respond(a *mesh.Response) {
	first, now := a.Read.First, time.Now()
	p := r.led(a.Read.Partition, first)
	if p == nil || !p.mayRead {
		return
	}
	clusterNow := now.Add(r.bridge.opts.clockOffset())
	gap, err := r.logReader.read(p, first, p.limited(first+uint64(a.Read.Count)), func(sequence uint64, content []byte) bool {
		if p.published {
			return a.Add(content, rfc46.AgeOf(p.timeOf(sequence), now), r.logReader.epochAt(sequence))
		}
		return a.Add(content, a.AgeOf(r.logReader.timestamp, clusterNow), r.logReader.epochAt(sequence))
	})
	a.Flush()
	if a.IsEmpty() {
		a.Gap = p.limited(gap)
	}
	if a.StartAdvanced = errors.Is(err, partition.ErrOutOfRange); a.StartAdvanced || gap > 0 {
		r.bridge.currentTable().loadTips(p)
		r.updateHolding(p)
	}
}

// Locate implements [mesh.Source]. A prefix does not respond, because later records may be old enough too.
func (r *reader) Locate(of rfc46.Partition, before time.Time) (rfc46.Mark, bool) {
	p := r.led(of, rfc46.MaxSequence)
	if p == nil {
		return rfc46.Mark{}, false
	}
	if found := p.markBefore(before); !found.Time.IsZero() {
		return found, true
	}
	h, offset := p.holding(), r.bridge.opts.clockOffset()
	at, err := p.replica.OffsetForTime(before.Add(offset).UnixMilli() - 1)
	found := rfc46.Mark{Sequence: h.End, Time: before}
	if at.Offset != model.NoOffset {
		found.Sequence = p.state.BeforeSkipped(min(h.End, uint64(at.Offset))) // The age of skipped records is unknown.
	}
	if err != nil || found.Sequence <= h.Start {
		return rfc46.Mark{}, err == nil && h.End > 0
	}
	_, err = r.logReader.read(p, found.Sequence-1, found.Sequence, func(uint64, []byte) bool { return false })
	if exact := rfc46.Timestamp(r.logReader.timestamp).Add(-offset); err == nil && exact.Before(before) {
		found.Time = exact
	}
	return found, true
}

// EpochAt implements [mesh.Source].
func (r *reader) EpochAt(of rfc46.Partition, sequence uint64) rfc46.Epoch {
	if p := r.led(of, sequence); p != nil {
		return p.epochAt(sequence)
	}
	return rfc46.Epoch{}
}

// Unverified implements [mesh.Source]. A topic may have gaps where the bridge has skipped records, and only a read finds them.
func (r *reader) Unverified() bool { return true }
