package kafkaapi

import (
	"errors"
	"sync"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// WriteMarker writes a transaction marker to a local partition, and calls done when it is committed or has failed.
// Markers for the offsets topic go through the group coordinator, which must see them.
func (a *API) WriteMarker(p model.Partition, m partition.Marker, done func(error)) {
	a.transactions.appendMarker(p, m, done)
}

// appendMarkerOnce is appendMarker for a marker that has crossed the network, and may therefore be late or repeated.
func (h *txnHandler) appendMarkerOnce(p model.Partition, m partition.Marker, done func(error)) {
	if m.Serial == 0 {
		h.appendMarker(p, m, done)
		return
	}
	replica, err := h.replicas.Partition(p)
	if err != nil {
		done(err)
		return
	}
	switch finish, err := replica.AdmitMarker(m); {
	case errors.Is(err, partition.ErrMarkerRepeated):
		done(nil)
	case err != nil:
		done(err)
	default:
		h.appendMarker(p, m, func(err error) {
			finish(err)
			done(err)
		})
	}
}

func (h *txnHandler) appendMarker(p model.Partition, m partition.Marker, done func(error)) {
	if p.Topic == metadata.OffsetsTopic {
		h.writeOffsetMarker(p.Index, m, done)
		return
	}
	replica, err := h.replicas.Partition(p)
	if err != nil {
		done(err)
		return
	}
	at, err := replica.AppendMarker(m, h.now())
	if err != nil {
		done(err)
		return
	}
	w := &commitWait{replica: replica, appended: at, done: done}
	w.Wake()
}

func (h *txnHandler) writeOffsetMarker(shard int32, m partition.Marker, done func(error)) {
	in := group.Marker{
		Producer:  record.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, Sequence: record.NoSequence},
		Committed: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch, TransactionVersion: m.TransactionVersion,
	}
	err := h.groupCoordinator.Submit(shard, in, func(resp any, err error) {
		if err == nil {
			if c := resp.(wire.ErrorCode); c != wire.None {
				err = c
			}
		}
		done(err)
	})
	if err != nil {
		done(err)
	}
}

// commitWait calls done once the appended marker is committed, or can no longer be committed.
type commitWait struct {
	replica  *partition.Partition
	appended partition.Appended
	mu       sync.Mutex
	done     func(error) // Nil once it has been called.
}

// Wake checks whether the marker is committed. See [partition.Waker].
func (w *commitWait) Wake() {
	for {
		ok, err := w.replica.Acknowledged(w.appended.End, w.appended.Epoch)
		if ok || err != nil {
			w.finish(err)
			return
		}
		if w.replica.AwaitCommitted(w.appended.End, w.appended.Epoch, w) {
			return
		}
	}
}

func (w *commitWait) finish(err error) {
	w.mu.Lock()
	done := w.done
	w.done = nil
	w.mu.Unlock()
	if done != nil {
		done(err)
	}
}

// writeTxnMarkers writes markers for other coordinators, and for administrators who abort a hanging transaction.
func (h *txnHandler) writeTxnMarkers(c *call, q *wire.WriteTxnMarkersRequest) {
	r := wire.NewWriteTxnMarkersResponse()
	denied := !h.auth.actsForCluster(c) && !h.auth.authorizeCluster(c, acl.Alter)
	p := h.responder.newCoordinatorCall(c)
	var mu sync.Mutex
	left := 1 // This function holds one count until it has started every write.
	one := func() {
		mu.Lock()
		defer mu.Unlock()
		if left--; left == 0 {
			p.complete(r)
		}
	}
	for i := range q.Markers {
		in := &q.Markers[i]
		x := wire.Extend(&r.Markers)
		x.ProducerID = in.ProducerID
		x.Topics = make([]wire.WriteTxnMarkersResponseWritableTxnMarkerTopicResult, len(in.Topics))
		for j := range in.Topics {
			t := &x.Topics[j]
			t.Name = in.Topics[j].Name
			t.Partitions = make([]wire.WriteTxnMarkersResponseWritableTxnMarkerPartitionResult, len(in.Topics[j].PartitionIndexes))
			mu.Lock()
			left += len(t.Partitions)
			mu.Unlock()
			for k, index := range in.Topics[j].PartitionIndexes {
				out := &t.Partitions[k]
				out.PartitionIndex = index
				done := func(err error) {
					out.ErrorCode = int16(code(err))
					one()
				}
				if denied {
					done(wire.ClusterAuthorizationFailed)
					continue
				}
				if !in.TransactionResult && !h.peers.isNode(c.conn, config.InterBrokerRole) {
					x := newChange(history.TransactionAborted, history.TypeTopic, t.Name).
						value("partition", nil, history.Value(index)).value("producer", nil, history.Value(in.ProducerID))
					h.auditor.record(c.author(), x.line("topic", loglimit.Shorten(t.Name), "partition", index, "producer", in.ProducerID))
				}
				h.writeMarker(in, model.Partition{Topic: t.Name, Index: index}, done)
			}
		}
	}
	one()
	p.park()
}

func (h *txnHandler) writeMarker(in *wire.WriteTxnMarkersRequestWritableTxnMarker, p model.Partition, done func(error)) {
	if !exists(h.image(), p.Topic, p.Index) {
		done(wire.UnknownTopicOrPartition)
		return
	}
	h.appendMarkerOnce(p, partition.Marker{
		ProducerID: model.ProducerID(in.ProducerID), ProducerEpoch: in.ProducerEpoch, CoordinatorEpoch: in.CoordinatorEpoch,
		Committed: in.TransactionResult, TransactionVersion: int16(in.TransactionVersion), Serial: in.Serial, LeaderEpoch: model.Epoch(in.LeaderEpoch),
	}, done)
}
