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
	// wishEvery is how often leaders check for lagging followers.
	wishEvery = time.Second
	// wishTogether limits the ISR changes in one request, so that the controller can serve other requests in
	// between.
	wishTogether = 1000
)

// wishes sends the ISR changes of this node's leaders to the controller. It batches pending changes, with one
// request in flight at a time. Accepted changes arrive with the next image.
type wishes struct {
	owner *Replicas
	wake  chan struct{}
	mu    struct {
		lockorder.Mutex[lockorder.Wishes]
		begun bool
		// leads are the replicated partitions that this node leads. told are those with an ISR change to propose.
		leads map[*partition.Partition]model.TopicID
		told  map[*partition.Partition]struct{}
	}
}

func (w *wishes) init(r *Replicas) {
	w.owner, w.wake = r, make(chan struct{}, 1)
	w.mu.leads, w.mu.told = map[*partition.Partition]model.TopicID{}, map[*partition.Partition]struct{}{}
}

// lead notes whether this node leads a partition that has other replicas.
func (w *wishes) lead(x *replica, p *metadata.Partition) {
	if p.Leader != w.owner.opts.Self || len(p.Replicas) < 2 || w.owner.opts.Ask == nil {
		w.forget(x.Partition)
		return
	}
	w.mu.Lock()
	w.mu.leads[x.Partition] = x.id
	begin := !w.mu.begun
	w.mu.begun = true
	w.mu.Unlock()
	if begin {
		w.owner.later.begin(w.run)
	}
}

func (w *wishes) forget(p *partition.Partition) {
	w.mu.Lock()
	delete(w.mu.leads, p)
	delete(w.mu.told, p)
	w.mu.Unlock()
}

// hear queues a leader that has an ISR change to propose.
func (w *wishes) hear(p *partition.Partition) {
	w.mu.Lock()
	if _, ok := w.mu.leads[p]; ok {
		w.mu.told[p] = struct{}{}
	}
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// wish is an ISR change without a response yet.
type wish struct {
	*partition.Partition
	topic model.TopicID
	isr.Wish
	// unsure means that an abandoned request may still reach the controller, so a rejection counts only when it is
	// repeated.
	unsure bool
}

// run sends ISR changes until ctx ends.
func (w *wishes) run(ctx context.Context) {
	tick := time.NewTicker(wishEvery)
	defer tick.Stop()
	var open []wish
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
			open = append(open, w.gather(w.heard())...)
		case <-tick.C:
			open = append(open, w.gather(w.all())...)
		}
		for len(open) > 0 {
			some := min(len(open), wishTogether)
			left := w.ask(ctx, open[:some])
			if open = append(left, open[some:]...); len(left) > 0 {
				break // Retry at the next tick.
			}
		}
	}
}

func (w *wishes) all() map[*partition.Partition]model.TopicID {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.mu.leads)
}

func (w *wishes) heard() map[*partition.Partition]model.TopicID {
	w.mu.Lock()
	defer w.mu.Unlock()
	heard := make(map[*partition.Partition]model.TopicID, len(w.mu.told))
	for p := range w.mu.told {
		heard[p] = w.mu.leads[p]
	}
	clear(w.mu.told)
	return heard
}

// gather collects the partitions' ISR changes. Each has at most one in flight.
func (w *wishes) gather(of map[*partition.Partition]model.TopicID) (all []wish) {
	now := w.owner.opts.Now()
	for p, topic := range of {
		if x, ok := p.Wish(now); ok {
			all = append(all, wish{Partition: p, topic: topic, Wish: x})
		}
	}
	return all
}

// ask sends ISR changes and returns those to retry.
func (w *wishes) ask(ctx context.Context, some []wish) (left []wish) {
	codes, err := w.decided(ctx, some)
	if err != nil {
		w.owner.opts.Log.Debug("AlterPartition request for ISR changes failed", "partitions", len(some), "err", err)
	}
	for _, x := range some {
		code, ok := codes[partID{x.topic, x.ID.Index}]
		switch {
		case err != nil:
			x.unsure = true
			left = append(left, x)
		case !ok, code == wire.OperationNotAttempted, code == wire.NotController:
			left = append(left, x)
		case code != wire.IneligibleReplica && code != wire.InvalidRequest: // Accepted or outdated.
			x.Answered(x.Wish, false)
		case x.unsure:
			x.unsure = false
			left = append(left, x)
		default:
			x.Answered(x.Wish, true)
		}
	}
	return left
}

// decided sends an AlterPartition request and returns each partition's error code.
func (w *wishes) decided(ctx context.Context, some []wish) (map[partID]wire.ErrorCode, error) {
	answer, err := peers.As[*wire.AlterPartitionResponse](w.owner.opts.Ask(ctx, w.request(some)))
	if err == nil && answer.ErrorCode != 0 {
		err = wire.ErrorCode(answer.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	codes := make(map[partID]wire.ErrorCode, len(some))
	for _, t := range answer.Topics {
		for _, p := range t.Partitions {
			codes[partID{t.TopicID, p.PartitionIndex}] = wire.ErrorCode(p.ErrorCode)
		}
	}
	return codes, nil
}

func (w *wishes) request(some []wish) *wire.AlterPartitionRequest {
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(w.owner.opts.Self), w.owner.brokerEpoch()
	for _, x := range some {
		p := wire.AlterPartitionRequestPartitionData{
			PartitionIndex: x.ID.Index, LeaderEpoch: int32(x.LeaderEpoch), PartitionEpoch: x.PartitionEpoch,
		}
		for _, f := range x.InSync {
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
