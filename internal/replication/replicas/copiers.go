package replicas

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// partitionID identifies a partition by topic ID, so it is unaffected by reuse of the topic name.
type partitionID struct {
	topic model.TopicID
	index int32
}

// copiers is the replica fetcher manager: it tracks which partitions are fetched from which broker. Each source has
// one fetcher, and a second while some partitions are catching up. A single-node cluster has none.
type copiers struct {
	mu struct {
		lockorder.Mutex[lockorder.Fetchers]
		of   map[source]*fetcher
		from map[partitionID]*fetcher
		// chains holds the links of partitions that use chain replication.
		chains    map[partitionID]*chainLink
		reporters map[model.NodeID]*chainReporter
		// changes are queued for the fetchers; see applyFetcherChanges.
		changes []leaderChange
	}
}

// source identifies a fetcher by its peer and its class of partitions.
type source struct {
	peer model.NodeID
	// catchUp selects partitions that are catching up. They are kept apart so that in-sync partitions, which producers
	// wait for, do not wait behind large responses.
	catchUp bool
}

// leaderChange sets the broker from which a partition is fetched. model.NoNode stops fetching.
type leaderChange struct {
	id          partitionID
	p           *partition.Partition
	leader      model.NodeID
	predecessor model.NodeID // The predecessor in a chain, which is fetched from as well.
}

func (c *copiers) init() {
	c.mu.of, c.mu.from = map[source]*fetcher{}, map[partitionID]*fetcher{}
	c.mu.chains, c.mu.reporters = map[partitionID]*chainLink{}, map[model.NodeID]*chainReporter{}
}

// follow queues a change to fetch a partition from its leader, if that is another broker.
func (r *Replicas) follow(x *replica, p *metadata.Partition) {
	leader := p.Leader
	if leader == r.opts.Self || r.opts.SendToBroker == nil {
		leader = model.NoNode
	}
	change := leaderChange{partitionID{x.id, x.ID.Index}, x.Partition, leader, model.NoNode}
	if leader != model.NoNode && x.Config().Chain {
		if b := p.Predecessor(r.opts.Self); b != leader {
			change.predecessor = b
		}
	}
	if x.Config().Chain {
		if role := metadata.RoleIn(p.Chain(), r.opts.Self); role != "" {
			r.opts.Log.Debug("chain role of partition", "topic", x.ID.Topic, "partition", x.ID.Index, "epoch", p.LeaderEpoch, "role", role)
		}
	}
	r.queueChange(change)
}

func (r *Replicas) queueChange(x leaderChange) {
	c := &r.fetchers
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.leader != model.NoNode || c.mu.from[x.id] != nil || len(c.mu.changes) > 0 {
		c.mu.changes = append(c.mu.changes, x)
	}
}

// applyFetcherChanges passes the queued changes to the fetchers all at once, because a fetcher that has sent a request for
// some partitions waits for it before adding others.
func (r *Replicas) applyFetcherChanges() {
	c := &r.fetchers
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.mu.changes {
		r.applyChangeLocked(x)
	}
	c.mu.changes = nil
	for _, x := range c.mu.of {
		if len(x.updates) > 0 && !x.interrupting.Swap(true) {
			r.tasks.start(x.interruptLongPoll)
		}
	}
}

func (r *Replicas) applyChangeLocked(x leaderChange) {
	c := &r.fetchers
	if was := c.mu.chains[x.id]; was != nil && was.predecessor != x.predecessor {
		delete(c.mu.chains, x.id)
		was.fetcher.queueUpdate(x.id, assignment{})
	}
	if was := c.mu.from[x.id]; was != nil && was.peer != x.leader {
		delete(c.mu.from, x.id)
		was.queueUpdate(x.id, assignment{})
	}
	if x.leader == model.NoNode {
		return
	}
	if x.predecessor != model.NoNode {
		l := c.mu.chains[x.id]
		if l == nil {
			l = &chainLink{predecessor: x.predecessor, fetcher: r.fetcherLocked(source{x.predecessor, !x.p.IsInSync()})}
			c.mu.chains[x.id] = l
		}
		l.lastDelivery.Store(nil) // The chain starts over in a new epoch.
		l.fetcher.queueUpdate(x.id, assignment{x.p, l, true})
	}
	if c.mu.from[x.id] == nil {
		c.mu.from[x.id] = r.fetcherLocked(source{x.leader, !x.p.IsInSync()})
	}
	c.mu.from[x.id].queueUpdate(x.id, assignment{x.p, c.mu.chains[x.id], false})
}

// fetcherLocked returns the fetcher for a source, starting it if needed.
func (r *Replicas) fetcherLocked(s source) *fetcher {
	c := &r.fetchers
	if c.mu.of[s] == nil {
		c.mu.of[s] = newFetcher(r, s)
		r.tasks.start(c.mu.of[s].run)
	}
	return c.mu.of[s]
}

// handOver moves a partition that has caught up or fallen behind to the other fetcher for the same peer. No fetch
// for it may be in flight. A pending change for the partition takes precedence.
func (c *fetcher) handOver(x *partitionState) {
	all := &c.owner.fetchers
	all.mu.Lock()
	defer all.mu.Unlock()
	if _, ok := c.updates[x.id]; ok {
		return
	}
	c.removeFromSession(x)
	delete(c.partitions, x.id)
	next := c.owner.fetcherLocked(source{c.peer, !c.catchUp})
	if x.chained {
		x.link.fetcher = next
	} else {
		all.mu.from[x.id] = next
	}
	next.queueUpdate(x.id, x.assignment)
}

// taskRunner holds goroutines that are started on demand. Run starts them and waits for them.
type taskRunner struct {
	wake chan struct{}
	mu   struct {
		lockorder.Mutex[lockorder.DeferredStarts]
		tasks []func(context.Context)
	}
}

// start schedules task to run in a new goroutine.
func (l *taskRunner) start(task func(context.Context)) {
	l.mu.Lock()
	l.mu.tasks = append(l.mu.tasks, task)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run starts the scheduled tasks until ctx ends.
func (l *taskRunner) run(ctx context.Context, all *sync.WaitGroup) {
	for {
		l.mu.Lock()
		tasks := l.mu.tasks
		l.mu.tasks = nil
		l.mu.Unlock()
		for _, task := range tasks {
			all.Go(func() { task(ctx) })
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
			return
		}
	}
}
