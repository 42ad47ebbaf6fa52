package consume

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// join starts the group membership.
func (c *Consumer) join() {
	o := &c.opts
	c.mu.member = group.New(group.Options{
		Group: o.Group, ID: rand.Text(), InstanceID: o.InstanceID, Rack: o.Rack, Protocol: o.Protocol, Strategies: o.Strategies,
		SessionTimeout: o.SessionTimeout, Heartbeat: o.Heartbeat, RebalanceTimeout: o.RebalanceTimeout,
	}, time.Now())
	c.mu.member.Poll(time.Now(), c.mu.polling) // Subscribe may be called while Poll waits.
	c.running.Go(func() { c.belong(c.ctx) })
}

// belong sends the member's requests, independently of the application's calls.
func (c *Consumer) belong(ctx context.Context) {
	var line line
	defer line.close()
	var news time.Time // When to refresh the topic metadata.
	for ctx.Err() == nil {
		if now := time.Now(); c.takeSubscriptionChange() || !now.Before(news) {
			news = now.Add(c.learn(ctx))
		}
		step, gone := c.next()
		switch {
		case gone:
			return
		case step.Know: // The member cannot proceed without metadata.
			again, failed := c.know(ctx)
			if at := time.Now().Add(again); at.Before(news) { // The retry of a failed subscription lookup must not be postponed.
				news = at
			}
			if failed || again <= cluster.RetryPause {
				pause(ctx, again, c.belongs)
			}
		case step.Request != nil:
			resp, err := c.coordinate(ctx, &line, step)
			c.mu.Lock()
			c.mu.member.Answer(time.Now(), resp, err)
			c.mu.Unlock()
		default:
			until := news
			if !step.At.IsZero() && step.At.Before(news) {
				until = step.At
			}
			pause(ctx, max(time.Until(until), 0), c.belongs)
		}
	}
}

// next returns the member's next step, and tells Poll about changes of the assignment.
func (c *Consumer) next() (step group.Step, gone bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.mu.member
	if m.Gone() {
		wake(c.more)
		return step, true
	}
	step = m.Next(time.Now())
	c.mu.stirred = true
	change := m.Change()
	if id, epoch, ok := m.Identity(); ok && len(change.Lost) == 0 {
		c.mu.identity = identity{id, epoch}
	}
	going := setOf(placesOf(slices.Concat(change.Revoked, change.Lost)))
	for _, p := range c.mu.partitions { // A revocation may also have been withdrawn.
		if frozen := p.revoked || going[p.Partition]; frozen != p.frozen {
			p.frozen = frozen
			p.rewind()
			wake(c.look)
		}
	}
	wake(c.more) // Partitions may have been assigned or revoked.
	return step, false
}

// learn resolves the subscription to topic names, and returns when to do so again.
func (c *Consumer) learn(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, c.knowPatience())
	defer cancel()
	names, err := c.names(ctx)
	c.mu.Lock()
	if c.hinder(err) {
		defer c.mu.Unlock()
		return c.lookupBackoffLocked()
	}
	c.mu.member.Subscribe(names)
	c.mu.Unlock()
	again, _ := c.know(ctx)
	return again
}

// knowPatience keeps a slow metadata lookup from delaying heartbeats past the session timeout.
func (c *Consumer) knowPatience() time.Duration {
	return min(questionPatience, c.opts.SessionTimeout/4)
}

// know gives the member the metadata of its topics, and returns when to refresh it.
func (c *Consumer) know(ctx context.Context) (again time.Duration, failed bool) {
	ctx, cancel := context.WithTimeout(ctx, c.knowPatience())
	defer cancel()
	c.mu.Lock()
	names := slices.Clone(c.mu.member.Wants())
	c.mu.Unlock()
	found, err := c.topics(ctx, names)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hinder(err) {
		return c.lookupBackoffLocked(), true
	}
	c.mu.lookupFailures = 0
	topics := make([]group.Topic, len(found))
	for i, t := range found {
		topics[i] = group.Topic{Name: t.Name, ID: t.ID, Partitions: int32(len(t.Partitions))}
	}
	if c.mu.first == nil {
		c.mu.first = map[string]int32{}
		for _, t := range topics {
			c.mu.first[t.Name] = t.Partitions
		}
	}
	c.mu.member.Know(time.Now(), topics)
	if len(found) < len(names) {
		return min(missingPause, c.opts.Refresh), false
	}
	return c.opts.Refresh, false
}

// identity is a member's id and epoch.
type identity struct {
	id    string
	epoch int32
}

// line is a dedicated connection to the group coordinator. JoinGroup waits for the other members, and would block a
// shared connection.
type line struct {
	broker cluster.Broker
	own    cluster.Conn
}

func (l *line) close() {
	if l.own != nil {
		_ = l.own.Close() // No request on it matters any more.
	}
	*l = line{}
}

// coordinate sends a request to the group coordinator.
func (c *Consumer) coordinate(ctx context.Context, l *line, step group.Step) (wire.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, step.Patience)
	defer cancel()
	c.mu.Lock()
	c.mu.interrupt = cancel
	if _, joins := step.Request.(*wire.JoinGroupRequest); joins && c.mu.leaving {
		cancel()
	}
	c.mu.Unlock()
	b, err := c.coordinator(ctx)
	if err != nil {
		return nil, err
	}
	if l.broker != b {
		l.close()
		l.broker = b
		if o, ok := c.cluster.(cluster.Opener); ok {
			if l.own, err = o.Open(b); err != nil {
				l.close()
				return nil, err
			}
		}
	}
	if l.own != nil {
		b = l.own
	}
	resp, err := b.Do(ctx, step.Request)
	switch {
	case errors.Is(err, conn.ErrUnsupported):
		return nil, wire.UnsupportedVersion
	case err != nil:
		l.close() // A request in flight must not block the next one.
		c.forgetCoordinator()
	default:
		resp.EachError(func(code wire.ErrorCode) {
			if code == wire.NotCoordinator || code == wire.CoordinatorNotAvailable {
				c.forgetCoordinator()
			}
		})
	}
	return resp, err
}

// coordinator returns the group coordinator. The caller has checked that the cluster implements
// [cluster.Coordinators].
func (c *Consumer) coordinator(ctx context.Context) (cluster.Broker, error) {
	return c.cluster.(cluster.Coordinators).Coordinator(ctx, cluster.OfGroup, c.opts.Group)
}

func (c *Consumer) forgetCoordinator() {
	c.cluster.(cluster.Coordinators).ForgetCoordinator(cluster.OfGroup, c.opts.Group)
}

// attend tells the member whether the application is in Poll.
func (c *Consumer) attend(polling bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.polling = polling
	if m := c.mu.member; m != nil {
		was := m.Away()
		m.Poll(time.Now(), polling)
		if was {
			wake(c.belongs)
		}
	}
}

// rebalance applies changes of the assignment. After an error, the next call resumes where it stopped.
func (c *Consumer) rebalance(ctx context.Context) error {
	for {
		c.mu.Lock()
		m := c.mu.member
		if m == nil || !c.mu.stirred {
			c.mu.Unlock()
			return nil
		}
		change := m.Change()
		assigned := c.returned(change)
		if len(assigned) == 0 && change.Empty() {
			assigned = c.takeOver(m.Take())
		}
		c.mu.stirred = len(assigned) > 0 || !change.Empty()
		c.mu.Unlock()
		switch {
		case len(assigned) > 0:
			c.begun(ctx, assigned)
		case change.Empty():
			return nil
		default:
			if err := c.letGo(ctx, change); err != nil {
				c.mu.Lock()
				c.mu.stirred = true
				c.mu.Unlock()
				return err
			}
		}
		wake(c.belongs)
	}
}

// letGo runs the callbacks and the final commit for revoked and lost partitions.
func (c *Consumer) letGo(ctx context.Context, change group.Change) error {
	revoked, lost := placesOf(change.Revoked), placesOf(change.Lost)
	call(ctx, c.opts.OnRevoked, c.untold(revoked))
	if len(revoked) > 0 && c.commitsByItself() {
		err := c.commitDone(ctx, revoked)
		switch {
		case err == nil, errors.Is(err, ErrNotAssigned):
		case ctx.Err() != nil: // The next Poll retries.
			return err
		default: // The next owner consumes the records again.
			c.mu.Lock()
			c.report(err)
			c.mu.Unlock()
		}
	}
	call(ctx, c.opts.OnLost, lost)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range slices.Concat(revoked, lost) {
		if p := c.mu.partitions[at]; p != nil {
			c.drop(p)
		}
	}
	c.mu.member.Changed(change)
	return nil
}

// untold returns the partitions for which OnRevoked has not been called. A Poll may have ended between the callback
// and the commit.
func (c *Consumer) untold(revoked []model.Partition) (list []model.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range revoked {
		if p := c.mu.partitions[at]; p != nil && !p.revoked {
			p.revoked = true
			list = append(list, at)
		}
	}
	return list
}

// returned returns the partitions whose revocation was withdrawn after OnRevoked.
func (c *Consumer) returned(change group.Change) (list []model.Partition) {
	going := setOf(placesOf(change.Revoked))
	for _, p := range c.sorted() {
		if p.revoked && !going[p.Partition] && len(change.Lost) == 0 {
			p.revoked, p.frozen, p.unknown = false, false, c.opts.OnAssigned != nil
			list = append(list, p.Partition)
		}
	}
	return list
}

// takeOver starts consuming newly assigned partitions.
func (c *Consumer) takeOver(assigned []group.Partition) []model.Partition {
	for _, a := range assigned {
		goal := c.startLocked(a.Topic, a.Index, a.Index < c.mu.first[a.Topic])
		p := newPartition(model.Partition{Topic: a.Topic, Index: a.Index}, a.ID, goal)
		p.unknown = c.opts.OnAssigned != nil
		c.add(p)
	}
	return placesOf(assigned)
}

// begun calls OnAssigned before the partitions are fetched, so that the callback can seek.
func (c *Consumer) begun(ctx context.Context, assigned []model.Partition) {
	if c.opts.OnAssigned == nil {
		return
	}
	c.opts.OnAssigned(ctx, assigned)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, at := range assigned {
		if p := c.mu.partitions[at]; p != nil {
			p.unknown = false
		}
	}
	wake(c.look)
}

func call(ctx context.Context, f func(context.Context, []model.Partition), list []model.Partition) {
	if f != nil && len(list) > 0 {
		f(ctx, list)
	}
}

func placesOf(list []group.Partition) []model.Partition {
	out := make([]model.Partition, len(list))
	for i, p := range list {
		out[i] = model.Partition{Topic: p.Topic, Index: p.Index}
	}
	return out
}

// leave revokes all partitions and leaves the group.
func (c *Consumer) leave(ctx context.Context) error {
	c.mu.Lock()
	m := c.mu.member
	if m == nil {
		c.mu.Unlock()
		return nil
	}
	m.Leave()
	c.mu.leaving, c.mu.stirred = true, true
	if c.mu.interrupt != nil {
		c.mu.interrupt() // A rebalance may take minutes.
	}
	c.mu.Unlock()
	for {
		if err := c.rebalance(ctx); err != nil {
			return err
		}
		wake(c.belongs)
		c.mu.Lock()
		gone := m.Gone()
		c.mu.Unlock()
		if gone {
			return nil
		}
		select {
		case <-c.more:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
