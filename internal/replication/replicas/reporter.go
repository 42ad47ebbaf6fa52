package replicas

import (
	"context"
	"maps"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// reportAgain is how soon an unchanged position is reported again, to learn whether it has been committed.
const reportAgain = 5 * time.Millisecond

// reporter sends one leader the offsets of partitions replicated through a chain. The responses carry the high
// watermarks. It runs only while there is something to report.
type reporter struct {
	owner  *Replicas
	leader model.NodeID
	wake   chan struct{}
	mu     struct {
		lockorder.Mutex[lockorder.Reporter]
		works bool
		news  map[partID]*copied
	}
}

func newReporter(r *Replicas, leader model.NodeID) *reporter {
	p := &reporter{owner: r, leader: leader, wake: make(chan struct{}, 1)}
	p.mu.news = map[partID]*copied{}
	return p
}

// report queues reports to the leaders of partitions that received records from a predecessor.
func (r *Replicas) report(some []*copied) {
	c := &r.copiers
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range some {
		to := c.mu.reporters[x.at.Leader]
		if to == nil {
			to = newReporter(r, x.at.Leader)
			c.mu.reporters[x.at.Leader] = to
		}
		to.tell(x)
	}
}

func (r *reporter) tell(x *copied) {
	r.mu.Lock()
	r.mu.news[x.id] = x
	begin := !r.mu.works
	r.mu.works = true
	r.mu.Unlock()
	if begin {
		r.owner.later.begin(r.run)
		return
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// run reports until nothing is left: new positions at once, and uncommitted ones periodically.
func (r *reporter) run(ctx context.Context) {
	open := map[partID]*copied{}
	for ctx.Err() == nil {
		r.mu.Lock()
		news := r.mu.news
		r.mu.news = map[partID]*copied{}
		if len(news) == 0 && len(open) == 0 {
			r.mu.works = false
			r.mu.Unlock()
			return
		}
		r.mu.Unlock()
		if len(news) == 0 {
			news, open = open, map[partID]*copied{}
		}
		again := r.ask(ctx, news)
		maps.Copy(open, news)
		if !again {
			continue
		}
		t := time.NewTimer(reportAgain)
		select {
		case <-r.wake:
		case <-t.C:
		case <-ctx.Done():
		}
		t.Stop()
	}
}

// ask reports partitions and drops those that are fully committed or are fetched from the leader again. It returns
// whether to wait before reporting the rest again.
func (r *reporter) ask(ctx context.Context, open map[partID]*copied) (wait bool) {
	q := wire.NewFetchRequest()
	q.ReplicaState.ReplicaID, q.ReplicaState.ReplicaEpoch = int32(r.owner.opts.Self), r.owner.brokerEpoch()
	q.MaxWaitMs, q.MinBytes, q.SessionEpoch, q.DurableLogStart = 0, 0, -1, true
	told, now := map[partID]partition.Position{}, time.Now()
	topics := map[model.TopicID]int{}
	for id, x := range open {
		at, err := x.Held()
		if err != nil || at.Leader != r.leader || x.link.relies(now) <= 0 {
			delete(open, id)
			continue
		}
		told[id] = at
		q.Topics = x.askFor(q.Topics, topics, &at, 0)
	}
	if len(told) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, r.owner.config.Load().Cluster.Fetch.Timeout)
	defer cancel()
	answer, err := peers.As[*wire.FetchResponse](r.owner.opts.AskNode(ctx, r.leader, q))
	if err != nil || answer.ErrorCode != 0 {
		return true
	}
	for i := range answer.Responses {
		t := &answer.Responses[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			id := partID{t.TopicID, p.PartitionIndex}
			if x := open[id]; x != nil && !r.heard(x, told[id], p) {
				delete(open, id)
			}
		}
	}
	return true
}

// heard applies the leader's response for one partition and reports whether it still has uncommitted records.
func (r *reporter) heard(x *copied, at partition.Position, p *wire.FetchResponsePartitionData) bool {
	if p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0 {
		x.link.fed.Store(nil) // The fetcher for the leader handles the problem.
		return false
	}
	leader := partition.Progress{Committed: model.Offset(p.HighWatermark), Start: model.Offset(p.LogStartOffset)}
	err := x.Told(at, leader, r.owner.opts.Now())
	return err == nil && leader.Committed < x.Log().End()
}
