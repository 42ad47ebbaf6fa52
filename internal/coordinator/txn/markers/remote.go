package markers

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// RemoteWriter sends transaction markers to partitions that other nodes lead. Markers that accumulate during a request
// are batched into the next.
type RemoteWriter struct {
	ctx   context.Context
	send  func(context.Context, model.NodeID, wire.Request) (wire.Response, error)
	start func(func())
	mu    struct {
		sync.Mutex
		queues map[model.NodeID][]pendingMarker // The queued markers per node. A node has an entry only while drain runs for it.
	}
}

// pendingMarker is a queued marker.
type pendingMarker struct {
	partition model.Partition
	marker    partition.Marker
	done      func(error)
}

// maxMarkersPerRequest is the maximum number of markers per request.
const maxMarkersPerRequest = 1000

// NewRemoteWriter returns a RemoteWriter that sends requests until ctx ends. It calls start to launch its
// goroutines.
func NewRemoteWriter(ctx context.Context, send func(context.Context, model.NodeID, wire.Request) (wire.Response, error), start func(func())) *RemoteWriter {
	w := &RemoteWriter{ctx: ctx, send: send, start: start}
	w.mu.queues = map[model.NodeID][]pendingMarker{}
	return w
}

// Write queues a marker for a partition's leader, and calls done when it is committed or has failed.
func (w *RemoteWriter) Write(leader model.NodeID, to model.Partition, m partition.Marker, done func(error)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	queue, draining := w.mu.queues[leader]
	w.mu.queues[leader] = append(queue, pendingMarker{to, m, done})
	if !draining {
		w.start(func() { w.drain(leader) })
	}
}

// drain sends requests to a node until its queue is empty.
func (w *RemoteWriter) drain(leader model.NodeID) {
	for {
		w.mu.Lock()
		queue := w.mu.queues[leader]
		if len(queue) == 0 {
			delete(w.mu.queues, leader)
			w.mu.Unlock()
			return
		}
		batch := queue[:min(len(queue), maxMarkersPerRequest)]
		w.mu.queues[leader] = queue[len(batch):]
		w.mu.Unlock()
		w.sendBatch(leader, batch)
	}
}

// sendBatch sends one WriteTxnMarkers request and reports the result of each marker.
func (w *RemoteWriter) sendBatch(leader model.NodeID, batch []pendingMarker) {
	req := wire.NewWriteTxnMarkersRequest()
	for _, p := range batch {
		x := wire.Extend(&req.Markers)
		x.ProducerID, x.ProducerEpoch, x.CoordinatorEpoch = int64(p.marker.ProducerID), p.marker.ProducerEpoch, p.marker.CoordinatorEpoch
		x.TransactionResult, x.TransactionVersion = p.marker.Committed, int8(p.marker.TransactionVersion)
		x.Serial, x.LeaderEpoch = p.marker.Serial, int32(p.marker.LeaderEpoch)
		t := wire.Extend(&x.Topics)
		t.Name, t.PartitionIndexes = p.partition.Topic, []int32{p.partition.Index}
	}
	resp, err := w.send(w.ctx, leader, req)
	r, ok := resp.(*wire.WriteTxnMarkersResponse)
	for i, p := range batch {
		switch {
		case err != nil:
			p.done(err)
		case !ok || i >= len(r.Markers) || len(r.Markers[i].Topics) != 1 || len(r.Markers[i].Topics[0].Partitions) != 1:
			p.done(wire.UnknownServerError)
		default:
			if e := wire.ErrorCode(r.Markers[i].Topics[0].Partitions[0].ErrorCode); e != wire.None {
				p.done(e)
			} else {
				p.done(nil)
			}
		}
	}
}
