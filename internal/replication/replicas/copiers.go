package replicas

import (
	"context"
	"sync"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// partID names a partition of one topic, whatever bears its name by now.
type partID struct {
	topic model.TopicID
	index int32
}

// copiers knows which partitions this node copies, and from which other. For each of
// these there is one copier, and a second one while some of them catch up. A node that is
// alone has none.
type copiers struct {
	mu struct {
		lockorder.Mutex[lockorder.Copiers]
		of   map[source]*copier
		from map[partID]*copier
		// chains has the places of those that are copied in chains, too.
		chains    map[partID]*link
		reporters map[model.NodeID]*reporter
		// changes are those that the copiers are told of together: see tellCopiers.
		changes []copyChange
	}
}

// source is where a copier gets records, and for which partitions.
type source struct {
	peer model.NodeID
	// late are partitions that have to catch up: producers wait for the others, and these
	// for no large answer.
	late bool
}

// copyChange has a partition copied from a node, and no longer from another;
// model.NoNode is nobody.
type copyChange struct {
	id     partID
	p      *partition.Partition
	from   model.NodeID
	before model.NodeID // Of a chain: whom to copy from as well.
}

func (c *copiers) init() {
	c.mu.of, c.mu.from = map[source]*copier{}, map[partID]*copier{}
	c.mu.chains, c.mu.reporters = map[partID]*link{}, map[model.NodeID]*reporter{}
}

// follow has a partition copied from its leader, if that is another node.
func (r *Replicas) follow(x *replica, p *metadata.Partition) {
	leader := p.Leader
	if leader == r.opts.Self || r.opts.AskNode == nil {
		leader = model.NoNode
	}
	change := copyChange{partID{x.id, x.ID.Index}, x.Partition, leader, model.NoNode}
	if leader != model.NoNode && x.Config().Chain {
		if b := p.Before(r.opts.Self); b != leader {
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

// tellCopiers tells them what has changed since the last time: all at once, as who has
// begun to ask for some waits for these before he asks for others.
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
		l.fed.Store(nil) // In another epoch it has to begin anew.
		l.by.tell(x.id, copyNews{x.p, l, true})
	}
	if c.mu.from[x.id] == nil {
		c.mu.from[x.id] = r.copierLocked(source{x.from, !x.p.IsInSync()})
	}
	c.mu.from[x.id].tell(x.id, copyNews{x.p, c.mu.chains[x.id], false})
}

// copierLocked is the copier for a source, which is started for it.
func (r *Replicas) copierLocked(s source) *copier {
	c := &r.copiers
	if c.mu.of[s] == nil {
		c.mu.of[s] = newCopier(r, s)
		r.later.begin(c.mu.of[s].run)
	}
	return c.mu.of[s]
}

// handOver has the other copier of the same node go on with a partition that has caught up,
// or has to. No fetch that asks for it is under way. If there are news of it, they come first.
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

// later are goroutines that only some nodes need. Run starts them, and waits for them.
type later struct {
	wake chan struct{}
	mu   struct {
		lockorder.Mutex[lockorder.Later]
		tasks []func(context.Context)
	}
}

// begin has a goroutine started.
func (l *later) begin(task func(context.Context)) {
	l.mu.Lock()
	l.mu.tasks = append(l.mu.tasks, task)
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run starts what is begun until ctx ends.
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
