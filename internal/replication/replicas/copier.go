package replicas

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// copyRetry is how long a partition, or a node, is left alone after its first error;
	// that doubles up to replica.fetch.backoff.ms.
	copyRetry = 50 * time.Millisecond
	// copyPatience is after how many errors on end it is said.
	copyPatience = 10
	// copySays is how often a copier speaks of partitions.
	copySays = time.Minute
)

// copier copies all partitions that this node follows and one other leads, or has before it
// in a chain: one goroutine, one connection, one fetch session (KIP-227), in which it names
// only the partitions of which it wants something else than the last time. What one of them
// lacks, or does wrong, holds up no other. Those that have to catch up have a copier of their
// own: see [copier.handOver].
//
// An offset that is asked for says that everything before it is here: with
// durability=fsync, on disk. So a copier asks again when that is so.
type copier struct {
	source
	owner *Replicas
	wake  chan struct{}
	// hurrying says that hurry is under way.
	hurrying atomic.Bool
	// news are partitions that begin, change their epoch or, without one, end. The lock of
	// copiers guards it.
	news map[partID]copyNews

	// What follows is the goroutine's own.

	parts   map[partID]*copied
	due     []*copied // To be named in the next request.
	resting []*copied
	lost    []*copied // See findLost.
	fed     []*copied // Of which leaders have to be told: see reporter.
	// forgotten are partitions that the session has and should not; named is how many
	// others it has. Before one is named again the leader has to have forgotten it, or he
	// would not repeat what he believes to be known: how far it is committed.
	forgotten map[partID]struct{}
	named     int
	session   int32
	epoch     int32 // Of the session; 0 begins one.
	failures  int
	said      time.Time
	pursuit   pursuit // Of what is late.
	// keepingStart are the partitions whose log start offset is being written; see pollStarts.
	keepingStart map[*copied]struct{}
	startWait    time.Duration
}

// copyNews is what a copier has to know of a partition.
type copyNews struct {
	*partition.Partition
	link    *link // If it is copied in a chain, too.
	chained bool  // The peer does not lead, but is before this node in a chain.
}

// copied is one partition of a copier.
type copied struct {
	copyNews
	id       partID
	at       partition.Position // What the leader was told.
	named    bool               // The session has it.
	due      bool
	failures int
	until    time.Time    // When its rest ends.
	caughtUp bool         // It has all that is committed.
	goal     model.Offset // How far all was committed, when it was heard last.
}

func newCopier(r *Replicas, s source) *copier {
	return &copier{
		source: s, owner: r, wake: make(chan struct{}, 1), news: map[partID]copyNews{},
		parts: map[partID]*copied{}, forgotten: map[partID]struct{}{}, keepingStart: map[*copied]struct{}{},
	}
}

// tell has the copier look at a partition. Caller holds the lock of copiers.
func (c *copier) tell(id partID, n copyNews) {
	c.news[id] = n
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// hurry has the leader answer a fetch that waits for records, until the copier has the news:
// a leader answers a follower at once who sends another request behind.
func (c *copier) hurry(ctx context.Context) {
	defer c.hurrying.Store(false)
	for ctx.Err() == nil && c.hasNews() {
		q := wire.NewFetchRequest()
		q.ReplicaState.ReplicaID, q.MaxWaitMs, q.SessionEpoch = int32(c.owner.opts.Self), 0, -1
		if _, err := c.ask(ctx, q); err != nil {
			return // It is not waiting, then.
		}
		pause(ctx, copyRetry)
	}
}

func (c *copier) hasNews() bool {
	mu := &c.owner.copiers.mu
	mu.Lock()
	defer mu.Unlock()
	return len(c.news) > 0
}

// run copies until ctx ends, or nothing is left to copy.
func (c *copier) run(ctx context.Context) {
	for ctx.Err() == nil && c.learn() {
		q := c.request()
		if q == nil {
			c.idle(ctx)
			continue
		}
		asked := time.Now()
		answer, err := peers.As[*wire.FetchResponse](c.ask(ctx, q))
		if err == nil && answer.ErrorCode != 0 {
			err = wire.ErrorCode(answer.ErrorCode)
		}
		if err != nil {
			c.failed(ctx, err)
			continue
		}
		c.take(answer)
		c.findLost(ctx)
		c.pursuit.syncs = c.awaitSync(ctx)
		if len(c.fed) > 0 {
			c.owner.report(c.fed)
			c.fed = nil
		}
		if c.late {
			c.giveWay(ctx, asked, time.Duration(answer.BusyMs)*time.Millisecond)
		}
	}
}

// ask asks the peer.
func (c *copier) ask(ctx context.Context, q wire.Request) (wire.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.owner.config.Load().Cluster.Fetch.Timeout)
	defer cancel()
	ask := c.owner.opts.AskNode
	if c.late && c.owner.opts.AskAside != nil {
		ask = c.owner.opts.AskAside
	}
	return ask(ctx, c.peer, q)
}

// learn takes the news. It returns false if nothing is left to copy: then nobody
// knows of this copier any more.
func (c *copier) learn() bool {
	mu := &c.owner.copiers.mu
	mu.Lock()
	news := c.news
	c.news = map[partID]copyNews{}
	if len(news) == 0 && len(c.parts) == 0 {
		delete(mu.of, c.source)
		mu.Unlock()
		return false
	}
	mu.Unlock()
	for id, n := range news {
		switch x := c.parts[id]; {
		case n.Partition == nil && x != nil:
			delete(c.parts, id)
			c.forget(x)
		case n.Partition == nil:
		case x == nil || x.copyNews != n:
			if x != nil {
				c.forget(x)
			}
			c.parts[id] = &copied{copyNews: n, id: id, goal: model.NoOffset, caughtUp: !c.late}
			c.want(c.parts[id])
		case c.late && n.IsInSync():
			c.handOver(x)
		default: // Its epoch is another one, and so may be what was wrong.
			x.failures, x.until = 0, time.Time{}
			c.want(x)
		}
	}
	return true
}

// want has a partition named in the next request.
func (c *copier) want(x *copied) {
	if !x.due {
		x.due = true
		c.due = append(c.due, x)
	}
}

// forget takes a partition out of the session.
func (c *copier) forget(x *copied) {
	if x.named {
		x.named = false
		c.named--
		c.forgotten[x.id] = struct{}{}
	}
}

// rest leaves a partition alone for a while.
func (c *copier) rest(x *copied, err error) {
	c.forget(x)
	x.failures++
	now := time.Now()
	x.until = now.Add(c.backoff(x.failures))
	c.resting = append(c.resting, x)
	if x.failures >= copyPatience && !x.chained && now.Sub(c.said) >= copySays {
		c.said = now
		c.owner.opts.Log.Warn("replica fetcher cannot replicate some partitions, retrying; showing one of them", "topic", x.ID.Topic, "partition", x.ID.Index,
			"peer", c.peer, "partitions", len(c.resting), "err", err)
	}
}

func (c *copier) backoff(failures int) time.Duration {
	return min(c.owner.config.Load().Cluster.Fetch.Backoff, copyRetry<<min(failures-1, 10))
}

// failed begins a new session after a while.
func (c *copier) failed(ctx context.Context, err error) {
	c.epoch = 0
	if ctx.Err() != nil {
		return
	}
	if c.failures++; c.failures == copyPatience {
		c.owner.opts.Log.Warn("replica fetcher cannot fetch from broker, retrying", "peer", c.peer, "err", err)
	}
	pause(ctx, c.backoff(c.failures))
}

// idle waits for news, or the end of a rest.
func (c *copier) idle(ctx context.Context) {
	t := time.NewTimer(c.longest(time.Minute))
	defer t.Stop()
	select {
	case <-c.wake:
	case <-t.C:
	case <-ctx.Done():
	}
}

// longest is how long to wait, so as not to miss the end of a rest.
func (c *copier) longest(wait time.Duration) time.Duration {
	for _, x := range c.resting {
		wait = min(wait, time.Until(x.until))
	}
	return max(wait, 0)
}

// request asks for what has changed, and of a new session for all; nil if there is
// nothing to ask for.
func (c *copier) request() *wire.FetchRequest {
	if c.epoch == 0 {
		clear(c.forgotten)
		c.named = 0
		for _, x := range c.parts {
			x.named = false
			c.want(x)
		}
	}
	now := time.Now()
	c.resting = slices.DeleteFunc(c.resting, func(x *copied) bool {
		if x.until.After(now) {
			return false
		}
		c.want(x)
		return true
	})
	c.pollStarts()
	cfg := c.owner.config.Load().Cluster.Fetch
	q := wire.NewFetchRequest()
	q.DurableLogStart = true
	q.ReplicaState.ReplicaID, q.ReplicaState.ReplicaEpoch = int32(c.owner.opts.Self), c.owner.brokerEpoch()
	q.MinBytes, q.MaxBytes = int32(cfg.MinBytes), int32(c.pursuit.most(now, cfg.ResponseBytes))
	q.SessionID, q.SessionEpoch = c.session, c.epoch
	topics := map[model.TopicID]int{}
	due := c.due
	c.due = nil
	for _, x := range due {
		x.due = false
		if _, ok := c.forgotten[x.id]; ok && c.parts[x.id] == x {
			c.want(x) // With the next request.
			continue
		}
		if !c.place(x, now) {
			continue
		}
		q.Topics = x.askFor(q.Topics, topics, &x.at, int32(cfg.MaxBytes))
	}
	for id := range c.forgotten {
		q.ForgottenTopicsData = append(q.ForgottenTopicsData, wire.FetchRequestForgottenTopic{TopicID: id.topic, Partitions: []int32{id.index}})
	}
	switch {
	case c.named > 0 && len(c.due) == 0:
		q.MaxWaitMs = int32((c.longest(c.fetchWait(cfg.Wait)) + time.Millisecond - 1).Milliseconds()) // Not to ask again and again in the last one.
	case c.named == 0 && len(c.due) == 0:
		return nil
	case c.named == 0: // There is nothing to continue.
		c.epoch = 0
		return c.request()
	}
	clear(c.forgotten)
	return q
}

// askFor adds a partition to what a fetch asks for; places has its topics.
func (x *copied) askFor(all []wire.FetchRequestFetchTopic, places map[model.TopicID]int, at *partition.Position, maxBytes int32) []wire.FetchRequestFetchTopic {
	n, ok := places[x.id.topic]
	if !ok {
		n = len(all)
		places[x.id.topic] = n
		all = append(all, wire.FetchRequestFetchTopic{Topic: x.ID.Topic, TopicID: x.id.topic})
	}
	p := wire.FetchRequestFetchPartition{}
	p.Reset()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = x.id.index, int64(at.End), maxBytes
	p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset = int32(at.Epoch), int32(at.LastEpoch), int64(at.DurableStart)
	all[n].Partitions = append(all[n].Partitions, p)
	return all
}

// place finds out where a partition stands, and reports whether that has to be said.
func (c *copier) place(x *copied, now time.Time) bool {
	if c.parts[x.id] != x || x.until.After(now) {
		return false
	}
	position, wait := x.Position, c.owner.throttle.wait(x, now)
	if x.chained {
		position = x.ChainPosition
	} else {
		wait = max(wait, x.link.relies(now))
	}
	at, err := position()
	switch {
	case x.isOver(err):
		c.forget(x)
		return false
	case wait > 0:
		c.forget(x) // Else the leader would send more.
		x.until = now.Add(wait)
		c.resting = append(c.resting, x)
		return false
	case err != nil || x.Config().FsyncAcks && !x.chained && at.Synced < at.End:
		c.rest(x, err)
		return false
	}
	known := x.named && at.Epoch == x.at.Epoch && at.LastEpoch == x.at.LastEpoch && at.End == x.at.End && at.DurableStart == x.at.DurableStart
	if at.KeepingStart && !x.chained {
		c.keepingStart[x] = struct{}{}
	}
	if x.at = at; !x.named {
		x.named = true
		c.named++
	}
	return !known
}

// take hands the leader's answers to the partitions.
func (c *copier) take(answer *wire.FetchResponse) {
	c.failures = 0
	switch c.session = answer.SessionID; {
	case c.session == 0: // The leader has no place for one.
		c.epoch = 0
	case c.epoch == 1<<31-1:
		c.epoch = 1
	default:
		c.epoch++
	}
	for i := range answer.Responses {
		t := &answer.Responses[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			if x := c.parts[partID{t.TopicID, p.PartitionIndex}]; x != nil && x.named {
				c.takeOne(x, p)
			}
		}
	}
}

func (c *copier) takeOne(x *copied, p *wire.FetchResponsePartitionData) {
	var err error
	moved := true
	switch code := wire.ErrorCode(p.ErrorCode); {
	case x.chained:
		err = c.takeFed(x, p)
		moved = len(p.Records) > 0
	case code == wire.OffsetOutOfRange:
		c.lost = append(c.lost, x)
		return
	case code != wire.None:
		err = code
	case p.DivergingEpoch.EndOffset >= 0:
		end := partition.EpochEnd{Epoch: model.Epoch(p.DivergingEpoch.Epoch), End: model.Offset(p.DivergingEpoch.EndOffset)}
		err = c.owner.truncate(x.Partition, func() error { return x.Diverged(x.at, end) })
		// The session takes this response's log start offset as known, and the follower needs it to join the ISR.
		c.forget(x)
	default:
		leader := partition.Progress{Committed: model.Offset(p.HighWatermark), Start: model.Offset(p.LogStartOffset)}
		var admitted bool
		if admitted, err = c.admit(x, p); admitted {
			err = x.Replicate(x.at, p.Records, leader, c.owner.opts.Now())
		}
		x.caughtUp = x.Log().End() >= leader.Committed
		c.gained(x, leader.Committed)
		c.owner.throttle.spend(x, len(p.Records), time.Now())
		moved = len(p.Records) > 0 || leader.Start > x.at.DurableStart
	}
	c.noteCorrupt(x, err)
	c.went(x, err, moved)
}

// takeFed takes records from a replica that does not lead. What else it says is its own
// affair: the leader's log counts.
func (c *copier) takeFed(x *copied, p *wire.FetchResponsePartitionData) error {
	switch {
	case p.ErrorCode != 0:
		return wire.ErrorCode(p.ErrorCode)
	case p.DivergingEpoch.EndOffset >= 0:
		return partition.ErrNotAligned
	}
	if err := x.AdmitPredecessor(x.at, model.Offset(p.RemovedEndOffset)); err != nil {
		return err
	}
	now := time.Now()
	err := x.Chained(x.at, p.Records, model.Offset(p.HighWatermark), c.owner.opts.Now())
	x.caughtUp = err == nil && x.Log().End() >= model.Offset(p.HighWatermark)
	if err == nil && len(p.Records) > 0 {
		x.link.fed.Store(&now)
		c.owner.throttle.spend(x, len(p.Records), now)
		c.fed = append(c.fed, x)
	}
	c.gained(x, model.Offset(p.HighWatermark))
	return err
}

// went notes what became of an answer; moved says that the partition wants something
// else now.
func (c *copier) went(x *copied, err error, moved bool) {
	switch {
	case x.isOver(err):
		c.forget(x)
	case err != nil:
		c.rest(x, err)
	default:
		x.failures = 0
		if moved {
			c.want(x)
		}
		if c.late == (x.caughtUp || x.IsInSync()) {
			c.handOver(x)
		}
	}
}

// isOver reports an error after which a partition does not copy from this leader in this
// epoch any more: the next assignment says more, or the disk has failed, and that was said.
func (x *copied) isOver(err error) bool {
	return err != nil && (errors.Is(err, partition.ErrNotFollower) || errors.Is(err, partition.ErrFencedEpoch) || x.Err() != nil)
}

// findLost asks where the leader's logs start that have nothing in common with what is
// here, most often because their beginning was deleted, and has the partitions begin
// anew there.
func (c *copier) findLost(ctx context.Context) {
	if len(c.lost) == 0 {
		return
	}
	lost := c.lost
	c.lost = nil
	const earliest = -2
	q := wire.NewListOffsetsRequest()
	q.ReplicaID = int32(c.owner.opts.Self)
	for _, x := range lost {
		q.Topics = append(q.Topics, wire.ListOffsetsRequestListOffsetsTopic{Name: x.ID.Topic, Partitions: []wire.ListOffsetsRequestListOffsetsPartition{
			{PartitionIndex: x.ID.Index, CurrentLeaderEpoch: int32(x.at.Epoch), Timestamp: earliest},
		}})
	}
	answer, err := peers.As[*wire.ListOffsetsResponse](c.ask(ctx, q))
	starts := map[model.Partition]wire.ListOffsetsResponseListOffsetsPartitionResponse{}
	if err == nil {
		for _, t := range answer.Topics {
			for _, p := range t.Partitions {
				starts[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = p
			}
		}
	}
	for _, x := range lost {
		start, ok := starts[x.ID]
		switch code := wire.ErrorCode(start.ErrorCode); {
		case err != nil:
			c.rest(x, err)
		case code != wire.None:
			c.rest(x, code)
		case !ok || start.Offset < 0:
			c.rest(x, wire.OffsetOutOfRange)
		default:
			c.went(x, c.owner.truncate(x.Partition, func() error { return x.RestartAt(x.at, model.Offset(start.Offset)) }), true)
		}
	}
}

// awaitSync waits until what was copied is on disk, where that counts, and reports whether it
// had to. A disk that takes too long holds up its own partitions only.
func (c *copier) awaitSync(ctx context.Context) (waited bool) {
	late, cancel := context.WithTimeout(ctx, c.owner.config.Load().Cluster.Fetch.Wait)
	defer cancel()
	for _, x := range c.due {
		for late.Err() == nil && x.Config().FsyncAcks && x.Err() == nil {
			d, ok := x.Home().(*disk)
			if !ok {
				break
			}
			synced := d.flusher.round()
			if l := x.Log(); l.SyncedEnd() >= l.End() {
				break
			}
			waited = true
			select {
			case <-synced:
			case <-late.Done():
			}
		}
	}
	return waited
}
