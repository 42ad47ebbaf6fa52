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

// reportAgain is how soon a leader is told again what it knows already, to hear whether
// that is committed by now.
const reportAgain = 5 * time.Millisecond

// reporter tells one leader how much of its partitions came here through a chain. The
// answers say how far they are committed. It works while there is something to tell.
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

// report has the leaders told of partitions that got records from others.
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

// run reports until nothing is left to say: what is new at once, and from time to time what
// was not committed yet.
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

// ask reports partitions, and forgets those of which all is committed, or which the leader
// is asked for anyway. It reports whether to wait before the others are told again.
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

// heard takes the leader's answer about one partition, and reports whether there is more
// to hear.
func (r *reporter) heard(x *copied, at partition.Position, p *wire.FetchResponsePartitionData) bool {
	if p.ErrorCode != 0 || p.DivergingEpoch.EndOffset >= 0 {
		x.link.fed.Store(nil) // The leader's copier finds out.
		return false
	}
	leader := partition.Progress{Committed: model.Offset(p.HighWatermark), Start: model.Offset(p.LogStartOffset)}
	err := x.Told(at, leader, r.owner.opts.Now())
	return err == nil && leader.Committed < x.Log().End()
}
