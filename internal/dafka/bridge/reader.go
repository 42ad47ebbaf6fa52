package bridge

import (
	"errors"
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
	r.FetchServer = mesh.NewFetchServer(rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: writer, Store: b.opts.ClusterID, IsEnd: r.isEndLocked}))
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
	for _, p := range was.ledButNotIn(t) {
		r.Machine.SetHolding(p.Partition, rfc46.Holding{})
	}
	r.table = t
	r.Unlock()
	for _, p := range t.ledButNotIn(was) {
		r.updateHolding(p)
	}
}

func (r *reader) updateHolding(p *meshPartition) {
	r.Lock()
	defer r.Unlock()
	if p.replica != nil && r.table.has(p) && (p.mayRead || p.isStored()) {
		if r.Machine.SetHolding(p.Partition, p.holding()); !p.mayRead {
			r.Machine.Hide(p.Partition)
		}
	}
}

// led returns a partition if this node leads it, and otherwise nil.
func (r *reader) led(of rfc46.Partition) *meshPartition {
	r.Lock()
	defer r.Unlock()
	if p := r.table.byPartition[of]; p != nil && p.replica != nil {
		return p
	}
	return nil
}

// Respond implements [mesh.Source].
func (r *reader) Respond(a *mesh.Response) {
	p, first, now := r.led(a.Read.Partition), a.Read.First, time.Now()
	if p == nil || !p.mayRead {
		return
	}
	clusterNow := now.Add(r.bridge.clockOffset())
	gap, err := r.logReader.read(p, first, first+uint64(a.Read.Count), func(sequence uint64, content []byte) bool {
		if p.published {
			return a.Add(content, rfc46.AgeOf(p.timeOf(sequence), now), rfc46.Epoch{})
		}
		return a.Add(content, a.AgeOf(r.logReader.timestamp, clusterNow), rfc46.Epoch{})
	})
	a.Flush()
	if a.IsEmpty() {
		a.Gap = gap
	}
	if a.StartAdvanced = errors.Is(err, partition.ErrOutOfRange); a.StartAdvanced || gap > 0 {
		r.updateHolding(p)
	}
}

// Locate implements [mesh.Source].
func (r *reader) Locate(of rfc46.Partition, before time.Time) (rfc46.Mark, bool) {
	p := r.led(of)
	if p == nil {
		return rfc46.Mark{}, false
	}
	if found := p.markBefore(before); !found.Time.IsZero() {
		return found, true
	}
	h, offset := p.holding(), r.bridge.clockOffset()
	at, err := p.replica.OffsetForTime(before.Add(offset).UnixMilli() - 1)
	found := rfc46.Mark{Sequence: h.End, Time: before}
	if at.Offset != model.NoOffset {
		found.Sequence = min(h.End, uint64(at.Offset))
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
func (r *reader) EpochAt(rfc46.Partition, uint64) rfc46.Epoch { return rfc46.Epoch{} }

// Unverified implements [mesh.Source]. A topic may have gaps where the bridge has skipped records, and only a read finds them.
func (r *reader) Unverified() bool { return true }
