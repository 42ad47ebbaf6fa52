package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// scout prepares partitions for fetching: it finds their leaders and starting offsets, and checks for truncation.
func (c *Consumer) scout(ctx context.Context) {
	var news time.Time // When to refresh the subscription.
	for ctx.Err() == nil {
		if c.subscribes() && !c.isMember() && (c.takeSubscriptionChange() || !time.Now().Before(news)) {
			news = time.Now().Add(c.subscribe(ctx))
		}
		c.route(ctx)
		c.place(ctx)
		c.examine(ctx)
		again := c.tidy()
		if c.subscribes() && !c.isMember() {
			again = min(again, time.Until(news))
		}
		pause(ctx, again, c.look)
	}
}

// pause sleeps for d or until it is woken.
func pause(ctx context.Context, d time.Duration, woken chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-woken:
	case <-t.C:
	}
}

// tidy releases unused sources and expired read replicas, and returns when to run again.
func (c *Consumer) tidy() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return 0
	}
	now := time.Now()
	for _, s := range c.mu.sources {
		if len(s.partitions) == 0 && !s.busy {
			c.abandon(s)
		}
	}
	clear(c.mu.ids)
	again := min(c.opts.Refresh, 5*time.Second)
	for _, p := range c.mu.partitions {
		c.mu.ids[p.id] = p.Topic
		switch {
		case p.near != model.NoNode && p.source != nil && now.After(p.nearUntil): // The leader may now prefer another replica.
			p.near = model.NoNode
			c.leaveSource(p)
			again = time.Millisecond
		case !p.held && !p.frozen && !p.unknown && (p.source == nil || p.position == model.NoOffset || p.check):
			again = min(again, max(p.retryAt.Sub(now), time.Millisecond))
		}
	}
	c.fetch()
	if c.mu.ends != nil { // There may be no record before the end offsets.
		wake(c.more)
	}
	return again
}

// those returns the partitions that match lack and are not backing off.
func (c *Consumer) those(lack func(*partition) bool) (list []*partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for _, p := range c.sorted() {
		if !p.frozen && !p.unknown && !p.held && !now.Before(p.retryAt) && lack(p) {
			list = append(list, p)
		}
	}
	return list
}

// has reports whether a partition is still assigned.
func (c *Consumer) has(p *partition) bool { return c.mu.partitions[p.Partition] == p && !p.frozen }

// place is a partition's broker and metadata, or the error of the lookup.
type place struct {
	topic  cluster.Topic
	broker cluster.Broker
	err    error
}

// route finds the broker of each partition.
func (c *Consumer) route(ctx context.Context) {
	lost := c.those(func(p *partition) bool { return p.source == nil })
	places := make([]place, len(lost))
	unknown := map[string]error{} // A failed lookup is not repeated for the other partitions of the topic.
	for i, p := range lost {
		at := &places[i]
		if at.err = unknown[p.Topic]; at.err != nil {
			continue
		}
		if at.topic, at.err = c.cluster.Topic(ctx, p.Topic); at.err == nil {
			at.broker, at.err = c.brokerOf(ctx, p)
		} else {
			unknown[p.Topic] = at.err
		}
	}
	if ctx.Err() != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range lost {
		if !c.has(p) {
			continue
		}
		if places[i].err == nil {
			places[i].err = c.settle(p, &places[i])
		}
		if err := places[i].err; err != nil {
			c.trouble(p, fmt.Errorf("consume: %s: %w", p, err))
		}
	}
}

// brokerOf returns the preferred read replica, or else the leader.
func (c *Consumer) brokerOf(ctx context.Context, p *partition) (cluster.Broker, error) {
	c.mu.Lock()
	near := p.near
	c.mu.Unlock()
	if nodes, ok := c.cluster.(cluster.Nodes); ok && near != model.NoNode {
		if b, err := nodes.Node(ctx, near); err == nil {
			return b, nil
		}
	}
	return c.cluster.Leader(ctx, p.Topic, p.Index)
}

// settle attaches a partition to a broker, after checking for a changed topic id or leader epoch.
func (c *Consumer) settle(p *partition, at *place) error {
	i, ok := slices.BinarySearchFunc(at.topic.Partitions, p.Index, func(q cluster.Partition, i int32) int { return cmp.Compare(q.Index, i) })
	if !ok {
		return wire.UnknownTopicOrPartition
	}
	if id := at.topic.ID; !id.IsZero() {
		if id != p.id && !p.id.IsZero() {
			c.recreated(p)
		}
		p.id, c.mu.ids[id] = id, p.Topic
	}
	epoch := at.topic.Partitions[i].Epoch
	// The metadata is stale. Without topic ids a lower epoch may also mean a recreated topic, so waiting could be
	// endless.
	if epoch < p.leaderEpoch && !p.id.IsZero() {
		return wire.LeaderNotAvailable
	}
	if epoch > p.leaderEpoch && p.position != model.NoOffset && p.epoch != model.NoEpoch {
		p.check = true
		p.rewind()
	}
	p.leaderEpoch = epoch
	s := c.mu.sources[at.broker]
	if s == nil {
		if c.mu.closed {
			return ErrClosed
		}
		s = &source{broker: at.broker}
		if o, ok := c.cluster.(cluster.Opener); ok {
			own, err := o.Open(at.broker)
			if err != nil {
				return err
			}
			s.own = own
		}
		c.mu.sources[at.broker] = s
	}
	p.source, p.slot = s, len(s.partitions)
	s.partitions = append(s.partitions, p)
	return nil
}

// recreated restarts a partition at the beginning of a recreated topic.
func (c *Consumer) recreated(p *partition) {
	delete(c.mu.ids, p.id)
	p.aim(Earliest)
	p.leaderEpoch, p.kept, p.near = model.NoEpoch, model.NoOffset, model.NoNode
	c.report(fmt.Errorf("%w: %s", ErrRecreated, p.Topic))
}

// place looks up starting offsets.
func (c *Consumer) place(ctx context.Context) {
	if c.opts.Group != "" {
		if unasked := c.those(func(p *partition) bool { return p.position == model.NoOffset && !p.asked }); len(unasked) > 0 {
			c.placeCommitted(ctx, unasked)
		}
	}
	lost := c.those(func(p *partition) bool {
		return p.position == model.NoOffset && p.source != nil && (p.asked || c.opts.Group == "")
	})
	if lost = c.hold(lost); len(lost) > 0 {
		c.bySource(lost, func(s *source, list []*partition) { c.listOffsets(ctx, s, list) })
	}
}

// hold suspends the partitions that need a Seek, and returns the others.
func (c *Consumer) hold(lost []*partition) (others []*partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range lost {
		if p.goal != Fail {
			others = append(others, p)
			continue
		}
		p.held = true
		c.hand(&OffsetError{p.Partition, p.missed})
	}
	return others
}

// placeCommitted starts partitions at the group's committed offsets.
func (c *Consumer) placeCommitted(ctx context.Context, list []*partition) {
	names := make([]model.Partition, len(list))
	for i, p := range list {
		names[i] = p.Partition
	}
	committed, err := c.committed(ctx, names)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range list {
		switch at, known := committed[p.Partition]; {
		case ctx.Err() != nil, !c.has(p), p.position != model.NoOffset, p.asked: // The application may have called Seek in the meantime.
		case err != nil:
			c.rest(p, fmt.Errorf("consume: %s: committed offset: %w", p, err))
		case known:
			p.seek(at.Offset, at.Epoch)
			p.kept, p.check = at.Offset, at.Epoch != model.NoEpoch
		default:
			p.asked = true
		}
	}
}

// bySource calls ask concurrently for each broker, with its partitions.
func (c *Consumer) bySource(list []*partition, ask func(*source, []*partition)) {
	parts := map[*source][]*partition{}
	c.mu.Lock()
	for _, p := range list {
		parts[p.source] = append(parts[p.source], p)
	}
	c.mu.Unlock()
	var all sync.WaitGroup
	for s, list := range parts {
		if s != nil {
			all.Go(func() { ask(s, list) })
		}
	}
	all.Wait()
}

// listOffsets resolves starting positions to offsets.
func (c *Consumer) listOffsets(ctx context.Context, s *source, list []*partition) {
	q := wire.NewListOffsetsRequest()
	q.ReplicaID, q.IsolationLevel = -1, int8(c.opts.Isolation)
	c.mu.Lock()
	lives := livesOf(list)
	for _, p := range list {
		if n := len(q.Topics); n == 0 || q.Topics[n-1].Name != p.Topic {
			wire.Extend(&q.Topics).Name = p.Topic
		}
		x := wire.Extend(&q.Topics[len(q.Topics)-1].Partitions)
		x.PartitionIndex, x.CurrentLeaderEpoch, x.Timestamp = p.Index, int32(p.leaderEpoch), p.goal.timestamp()
		if p.seeksEnd() {
			x.Timestamp = Latest.timestamp()
		}
	}
	c.mu.Unlock()
	answers := map[model.Partition]*wire.ListOffsetsResponseListOffsetsPartitionResponse{}
	resp, err := ask[*wire.ListOffsetsResponse](ctx, s.broker, q)
	if err == nil {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				a := &resp.Topics[i].Partitions[j]
				answers[model.Partition{Topic: resp.Topics[i].Name, Index: a.PartitionIndex}] = a
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range list {
		a, err := answers[p.Partition], err
		switch {
		case ctx.Err() != nil, !c.has(p), p.position != model.NoOffset, p.life != lives[i]:
			continue
		case err == nil && a == nil:
			err = errNotThis
		case err == nil:
			err = cluster.ResponseError(a.ErrorCode, nil)
		}
		switch {
		case err != nil:
			c.trouble(p, fmt.Errorf("consume: %s: list offsets: %w", p, err))
		case p.goal.isOffset():
			c.startAtOffset(p, model.Offset(a.Offset))
		case p.seeksEnd():
			p.end0 = model.Offset(a.Offset)
			wake(c.look)
		case a.Offset < 0: // No record is that recent, so start with the records written since the lookup began.
			p.seek(p.end0, model.NoEpoch)
		default:
			p.seek(model.Offset(a.Offset), model.Epoch(a.LeaderEpoch))
		}
	}
}

// startAtOffset positions a partition whose starting position is the result of [AtOffset].
func (c *Consumer) startAtOffset(p *partition, logStart model.Offset) {
	switch {
	case p.missed == model.NoOffset:
		p.seek(max(p.goal.offset(), logStart), model.NoEpoch)
	case p.missed < logStart: // Retention has overtaken the consumer.
		p.seek(logStart, model.NoEpoch)
	default:
		p.held = true
		c.hand(&OffsetError{p.Partition, p.missed})
	}
}

// livesOf captures the partitions' state before a request. If the application seeks before the response arrives,
// the response is stale and the request is repeated.
func livesOf(list []*partition) []int {
	lives := make([]int, len(list))
	for i, p := range list {
		lives[i] = p.life
	}
	return lives
}

// errNotThis means that a response lacks a requested partition.
var errNotThis = errors.New("the response lacks a requested partition")

// questionPatience is the timeout of requests that a broker responds to immediately.
const questionPatience = 10 * time.Second

func ask[R wire.Response](ctx context.Context, b cluster.Broker, q wire.Request) (R, error) {
	ctx, cancel := context.WithTimeout(ctx, questionPatience)
	defer cancel()
	return cluster.Request[R](ctx, b, q)
}

// examine checks logs for truncation (KIP-320).
func (c *Consumer) examine(ctx context.Context) {
	doubted := c.those(func(p *partition) bool { return p.check && p.source != nil && p.position != model.NoOffset })
	if len(doubted) > 0 {
		c.bySource(doubted, func(s *source, list []*partition) { c.askEpochs(ctx, s, list) })
	}
}

func (c *Consumer) askEpochs(ctx context.Context, s *source, list []*partition) {
	q := wire.NewOffsetForLeaderEpochRequest()
	q.ReplicaID = -1
	c.mu.Lock()
	lives := livesOf(list)
	for _, p := range list {
		if n := len(q.Topics); n == 0 || q.Topics[n-1].Topic != p.Topic {
			wire.Extend(&q.Topics).Topic = p.Topic
		}
		x := wire.Extend(&q.Topics[len(q.Topics)-1].Partitions)
		x.Partition, x.CurrentLeaderEpoch, x.LeaderEpoch = p.Index, int32(p.leaderEpoch), int32(p.epoch)
	}
	c.mu.Unlock()
	answers := map[model.Partition]*wire.OffsetForLeaderEpochResponseEpochEndOffset{}
	resp, err := ask[*wire.OffsetForLeaderEpochResponse](ctx, s.broker, q)
	silent := errors.Is(err, conn.ErrUnsupported) // Such a broker cannot detect truncation.
	if err == nil {
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				a := &resp.Topics[i].Partitions[j]
				answers[model.Partition{Topic: resp.Topics[i].Topic, Index: a.Partition}] = a
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, p := range list {
		a, err := answers[p.Partition], err
		switch {
		case ctx.Err() != nil, !c.has(p), !p.check, p.life != lives[i]:
			continue
		case silent:
			c.compare(p, model.NoEpoch, model.NoOffset)
			continue
		case err == nil && a == nil:
			err = errNotThis
		case err == nil:
			err = cluster.ResponseError(a.ErrorCode, nil)
		}
		if err != nil {
			c.trouble(p, fmt.Errorf("consume: %s: epochs: %w", p, err))
			continue
		}
		c.compare(p, model.Epoch(a.LeaderEpoch), model.Offset(a.EndOffset))
	}
}

// compare handles the end offset, in the leader's log, of the last epoch that it shares with the consumed records.
func (c *Consumer) compare(p *partition, epoch model.Epoch, end model.Offset) {
	p.check = false
	switch known := p.epoch != model.NoEpoch && end >= 0; {
	case known && end < p.position:
		c.hand(&TruncatedError{p.Partition, p.position, end})
		p.seek(end, epoch)
		p.kept = model.NoOffset
		p.held = c.opts.Start == Fail
	case p.beyond:
		p.missed = p.position
		p.aim(c.opts.Start)
	case known && epoch < p.epoch:
		p.epoch = epoch
		p.rewind()
	}
}

// catalog is a cluster that can look up many topics at once, such as a cluster.Map.
type catalog interface {
	// Metadata fetches the named topics, or all if names is nil.
	Metadata(ctx context.Context, names []string, create bool) (*wire.MetadataResponse, error)
}

// names returns the topics that Topics and Pattern select.
func (c *Consumer) names(ctx context.Context) ([]string, error) {
	names, err := c.namedTopics(ctx)
	if err != nil || c.pattern == nil {
		return names, err
	}
	all, ok := c.cluster.(catalog)
	if !ok {
		return nil, errors.New("consume: a Pattern needs a cluster that can list its topics, such as a cluster.Map")
	}
	m, err := all.Metadata(ctx, nil, false)
	if err != nil {
		return nil, err
	}
	for i := range m.Topics {
		if t := &m.Topics[i]; t.Name != nil && !t.IsInternal && c.pattern.MatchString(*t.Name) && !slices.Contains(names, *t.Name) {
			names = append(names, string([]byte(*t.Name)))
		}
	}
	return names, nil
}

// topics fetches the current metadata of those topics that exist.
func (c *Consumer) topics(ctx context.Context, names []string) (found []cluster.Topic, err error) {
	if all, ok := c.cluster.(catalog); ok && len(names) > 0 {
		if _, err := all.Metadata(ctx, names, false); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		t, err := c.cluster.Topic(ctx, name)
		c.noteMissing(name, errors.Is(err, wire.UnknownTopicOrPartition))
		switch {
		case errors.Is(err, wire.UnknownTopicOrPartition):
		case err != nil && !passes(err): // The other topics are still consumed.
			c.complain(name, err)
		case err != nil:
			return nil, err
		default:
			found = append(found, t)
		}
	}
	return found, nil
}

// complain reports a topic's error once.
func (c *Consumer) complain(topic string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.wrong[topic] == err.Error() {
		return
	}
	if c.mu.wrong == nil {
		c.mu.wrong = map[string]string{}
	}
	c.mu.wrong[topic] = err.Error()
	c.report(err)
}

// missingPause is the interval between lookups of topics that do not exist yet.
const missingPause = time.Second

// subscribe assigns all partitions of the subscribed topics, and returns when to refresh them. Partitions that
// appear after the first lookup start at their first record.
func (c *Consumer) subscribe(ctx context.Context) time.Duration {
	names, err := c.names(ctx)
	var found []cluster.Topic
	if err == nil {
		found, err = c.topics(ctx, names)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hinder(err) {
		return c.lookupBackoffLocked()
	}
	c.mu.lookupFailures = 0
	for i := range found {
		if !c.selectsLocked(found[i].Name) { // Unsubscribe was called during the lookup.
			continue
		}
		for _, q := range found[i].Partitions {
			at := model.Partition{Topic: found[i].Name, Index: q.Index}
			if c.mu.partitions[at] == nil {
				c.add(newPartition(at, found[i].ID, c.startLocked(at.Topic, at.Index, !c.mu.subscribed)))
			}
		}
	}
	c.mu.subscribed = true
	if len(found) < len(names) {
		return min(missingPause, c.opts.Refresh)
	}
	return c.opts.Refresh
}

// lookupBackoffLocked counts a failed lookup of the subscribed topics, and returns how long to wait before the next one.
func (c *Consumer) lookupBackoffLocked() time.Duration {
	c.mu.lookupFailures++
	return backoff.Delay(c.mu.lookupFailures - 1)
}

// hinder records a lookup error for Poll to report, and reports whether there was one.
func (c *Consumer) hinder(err error) bool {
	if c.ctx.Err() != nil {
		return true
	}
	c.mu.obstacle = err
	if err != nil && !passes(err) {
		c.report(err)
	}
	return err != nil
}
