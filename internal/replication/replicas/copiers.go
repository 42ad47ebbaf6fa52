package replicas

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// partID identifies a partition by topic ID, so it is unaffected by reuse of the topic name.
type partID struct {
	topic model.TopicID
	index int32
}

// copiers is the replica fetcher manager: it tracks which partitions are fetched from which broker. Each source has
// one fetcher, and a second while some partitions are catching up. A single-node cluster has none.
type copiers struct {
	mu struct {
		lockorder.Mutex[lockorder.Copiers]
		of   map[source]*copier
		from map[partID]*copier
		// chains holds the links of partitions that use chain replication.
		chains    map[partID]*link
		reporters map[model.NodeID]*reporter
		// changes are queued for the fetchers; see tellCopiers.
		changes []copyChange
	}
}

// source identifies a fetcher by its peer and its class of partitions.
type source struct {
	peer model.NodeID
	// late selects partitions that are catching up. They are kept apart so that in-sync partitions, which producers
	// wait for, do not wait behind large responses.
	late bool
}

// copyChange sets the broker from which a partition is fetched. model.NoNode stops fetching.
type copyChange struct {
	id     partID
	p      *partition.Partition
	from   model.NodeID
	before model.NodeID // The predecessor in a chain, which is fetched from as well.
}

func (c *copiers) init() {
	c.mu.of, c.mu.from = map[source]*copier{}, map[partID]*copier{}
	c.mu.chains, c.mu.reporters = map[partID]*link{}, map[model.NodeID]*reporter{}
}

// follow queues a change to fetch a partition from its leader, if that is another broker.
func (r *Replicas) follow(x *replica, p *metadata.Partition) {
	leader := p.Leader
	if leader == r.opts.Self || r.opts.AskNode == nil {
		leader = model.NoNode
	}
	change := copyChange{partID{x.id, x.ID.Index}, x.Partition, leader, model.NoNode}
	if leader != model.NoNode && x.Config().Chain {
		if b := p.Predecessor(r.opts.Self); b != leader {
			change.before = b
		}
	}
	if x.Config().Chain {
		if role := metadata.RoleIn(p.Chain(), r.opts.Self); role != "" {
			r.opts.Log.Debug("chain role of partition", "topic", x.ID.Topic, "partition", x.ID.Index, "epoch", p.LeaderEpoch, "role", role)
		}
	}
	r.copy(change)
}

func (r *Replicas) copy(x copyChange) {
	c := &r.copiers
	c.mu.Lock()
	defer c.mu.Unlock()
	if x.from != model.NoNode || c.mu.from[x.id] != nil || len(c.mu.changes) > 0 {
		c.mu.changes = append(c.mu.changes, x)
	}
}

// tellCopiers passes the queued changes to the fetchers all at once, because a fetcher that has sent a request for
// some partitions waits for it before adding others.
func (r *Replicas) tellCopiers() {
	c := &r.copiers
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, x := range c.mu.changes {
		r.tellCopierLocked(x)
	}
	c.mu.changes = nil
	for _, x := range c.mu.of {
		if len(x.news) > 0 && !x.hurrying.Swap(true) {
			r.later.begin(x.hurry)
		}
	}
}

func (r *Replicas) tellCopierLocked(x copyChange) {
	c := &r.copiers
	if was := c.mu.chains[x.id]; was != nil && was.before != x.before {
		delete(c.mu.chains, x.id)
		was.by.tell(x.id, copyNews{})
	}
	if was := c.mu.from[x.id]; was != nil && was.peer != x.from {
		delete(c.mu.from, x.id)
		was.tell(x.id, copyNews{})
	}
	if x.from == model.NoNode {
		return
	}
	if x.before != model.NoNode {
		l := c.mu.chains[x.id]
		if l == nil {
			l = &link{before: x.before, by: r.copierLocked(source{x.before, !x.p.IsInSync()})}
			c.mu.chains[x.id] = l
		}
		l.fed.Store(nil) // The chain starts over in a new epoch.
		l.by.tell(x.id, copyNews{x.p, l, true})
	}
	if c.mu.from[x.id] == nil {
		c.mu.from[x.id] = r.copierLocked(source{x.from, !x.p.IsInSync()})
	}
	c.mu.from[x.id].tell(x.id, copyNews{x.p, c.mu.chains[x.id], false})
}

// copierLocked returns the fetcher for a source, starting it if needed.
func (r *Replicas) copierLocked(s source) *copier {
	c := &r.copiers
	if c.mu.of[s] == nil {
		c.mu.of[s] = newCopier(r, s)
		r.later.begin(c.mu.of[s].run)
	}
	return c.mu.of[s]
}

// handOver moves a partition that has caught up or fallen behind to the other fetcher for the same peer. No fetch
// for it may be in flight. A pending change for the partition takes precedence.
func (c *copier) handOver(x *copied) {
	all := &c.owner.copiers
	all.mu.Lock()
	defer all.mu.Unlock()
	if _, ok := c.news[x.id]; ok {
		return
	}
	c.forget(x)
	delete(c.parts, x.id)
	next := c.owner.copierLocked(source{c.peer, !c.late})
	if x.chained {
		x.link.by = next
	} else {
		all.mu.from[x.id] = next
	}
	next.tell(x.id, x.copyNews)
}

// later holds goroutines that are started on demand. Run starts them and waits for them.
type later struct {
	wake chan struct{}
	mu   struct {
		lockorder.Mutex[lockorder.Later]
		tasks []func(context.Context)
	}
}

// begin schedules task to run in a new goroutine.
func (l *later) begin(task func(context.Context)) {
	l.mu.Lock()
	l.mu.tasks = append(l.mu.tasks, task)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run starts the scheduled tasks until ctx ends.
func (l *later) run(ctx context.Context, all *sync.WaitGroup) {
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
