package replicas

import (
	"context"
	"maps"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// lagCheckInterval is how often leaders check for lagging followers.
	lagCheckInterval = time.Second
	// maxBatch limits the ISR changes in one request, so that the controller can serve other requests in
	// between.
	maxBatch = 1000
)

// wishes sends the ISR changes of this node's leaders to the controller. It batches pending changes, with one
// request in flight at a time. Accepted changes arrive with the next image.
type wishes struct {
	owner *Replicas
	wake  chan struct{}
	mu    struct {
		lockorder.Mutex[lockorder.ISRChanges]
		begun bool
		// leaders are the replicated partitions that this node leads. told are those with an ISR change to propose.
		leaders  map[*partition.Partition]model.TopicID
		reported map[*partition.Partition]struct{}
	}
}

func (w *wishes) init(r *Replicas) {
	w.owner, w.wake = r, make(chan struct{}, 1)
	w.mu.leaders, w.mu.reported = map[*partition.Partition]model.TopicID{}, map[*partition.Partition]struct{}{}
}

// Track notes whether this node leads a partition that has other replicas.
func (w *wishes) Track(x *replica, p *metadata.Partition) {
	if p.Leader != w.owner.opts.Self || len(p.Replicas) < 2 || w.owner.opts.SendToController == nil {
		w.Untrack(x.Partition)
		return
	}
	w.mu.Lock()
	w.mu.leaders[x.Partition] = x.id
	begin := !w.mu.begun
	w.mu.begun = true
	w.mu.Unlock()
	if begin {
		w.owner.tasks.start(w.run)
	}
}

func (w *wishes) Untrack(p *partition.Partition) {
	w.mu.Lock()
	delete(w.mu.leaders, p)
	delete(w.mu.reported, p)
	w.mu.Unlock()
}

// Notify queues a leader that has an ISR change to propose.
func (w *wishes) Notify(p *partition.Partition) {
	w.mu.Lock()
	if _, ok := w.mu.leaders[p]; ok {
		w.mu.reported[p] = struct{}{}
	}
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// pendingChange is an ISR change without a response yet.
type pendingChange struct {
	*partition.Partition
	topic model.TopicID
	isr.Change
	// maybeDelivered means that an abandoned request may still reach the controller, so a rejection counts only when it is
	// repeated.
	maybeDelivered bool
}

// run sends ISR changes until ctx ends.
func (w *wishes) run(ctx context.Context) {
	tick := time.NewTicker(lagCheckInterval)
	defer tick.Stop()
	var open []pendingChange
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			open = append(open, w.collect(w.takeNotified())...)
		case <-tick.C:
			open = append(open, w.collect(w.allLeaders())...)
		}
		for len(open) > 0 {
			some := min(len(open), maxBatch)
			left := w.submit(ctx, open[:some])
			if open = append(left, open[some:]...); len(left) > 0 {
				break // Retry at the next tick.
			}
		}
	}
}

func (w *wishes) allLeaders() map[*partition.Partition]model.TopicID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.mu.leaders)
}

func (w *wishes) takeNotified() map[*partition.Partition]model.TopicID {
	w.mu.Lock()
	defer w.mu.Unlock()
	heard := make(map[*partition.Partition]model.TopicID, len(w.mu.reported))
	for p := range w.mu.reported {
		heard[p] = w.mu.leaders[p]
	}
	clear(w.mu.reported)
	return heard
}

// collect collects the partitions' ISR changes. Each has at most one in flight.
func (w *wishes) collect(of map[*partition.Partition]model.TopicID) (all []pendingChange) {
	now := w.owner.opts.Now()
	for p, topic := range of {
		if x, ok := p.ProposeISRChange(now); ok {
			all = append(all, pendingChange{Partition: p, topic: topic, Change: x})
		}
	}
	return all
}

// submit sends ISR changes and returns those to retry.
func (w *wishes) submit(ctx context.Context, some []pendingChange) (left []pendingChange) {
	codes, err := w.send(ctx, some)
	if err != nil {
		w.owner.opts.Log.Debug("AlterPartition request for ISR changes failed", "partitions", len(some), "err", err)
	}
	for _, x := range some {
		code, ok := codes[partitionID{x.topic, x.ID.Index}]
		switch {
		case err != nil:
			x.maybeDelivered = true
			left = append(left, x)
		case !ok, code == wire.OperationNotAttempted, code == wire.NotController:
			left = append(left, x)
		case code != wire.IneligibleReplica && code != wire.InvalidRequest: // Accepted or outdated.
			x.CompleteISRChange(x.Change, false)
		case x.maybeDelivered:
			x.maybeDelivered = false
			left = append(left, x)
		default:
			x.CompleteISRChange(x.Change, true)
		}
	}
	return left
}

// send sends an AlterPartition request and returns each partition's error code.
func (w *wishes) send(ctx context.Context, some []pendingChange) (map[partitionID]wire.ErrorCode, error) {
	resp, err := peers.As[*wire.AlterPartitionResponse](w.owner.opts.SendToController(ctx, w.buildRequest(some)))
	if err == nil && resp.ErrorCode != 0 {
		err = wire.ErrorCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	codes := make(map[partitionID]wire.ErrorCode, len(some))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			codes[partitionID{t.TopicID, p.PartitionIndex}] = wire.ErrorCode(p.ErrorCode)
		}
	}
	return codes, nil
}

func (w *wishes) buildRequest(some []pendingChange) *wire.AlterPartitionRequest {
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(w.owner.opts.Self), w.owner.brokerEpoch()
	for _, x := range some {
		p := wire.AlterPartitionRequestPartitionData{
			PartitionIndex: x.ID.Index, LeaderEpoch: int32(x.LeaderEpoch), PartitionEpoch: x.PartitionEpoch,
		}
		for _, f := range x.ISR {
			if f.ID == w.owner.opts.Self {
				f.Epoch = q.BrokerEpoch
			}
			p.NewIsrWithEpochs = append(p.NewIsrWithEpochs, wire.AlterPartitionRequestBrokerState{BrokerID: int32(f.ID), BrokerEpoch: f.Epoch})
		}
		q.Topics = append(q.Topics, wire.AlterPartitionRequestTopicData{TopicID: x.topic, Partitions: []wire.AlterPartitionRequestPartitionData{p}})
	}
	return q
}

func (r *Replicas) brokerEpoch() int64 {
	if r.opts.BrokerEpoch == nil {
		return -1
	}
	return r.opts.BrokerEpoch()
}
