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
	// copyRetry is the backoff after the first error of a partition or broker. It doubles up to
	// replica.fetch.backoff.ms.
	copyRetry = 50 * time.Millisecond
	// copyPatience is the number of consecutive errors after which a warning is logged.
	copyPatience = 10
	// copySays is the minimum interval between a fetcher's partition warnings.
	copySays = time.Minute
)

// copier is a replica fetcher. It replicates all partitions for which one other broker is the leader or this node's
// predecessor in a chain. It uses one goroutine, one connection and one fetch session (KIP-227), in which it lists
// only partitions whose fetch position has changed. An error on one partition does not delay the others. Partitions
// that are catching up have a separate fetcher; see [copier.handOver].
//
// A fetch offset acknowledges all records before it, which with durability=fsync must be on disk. The fetcher
// therefore waits for the sync before it fetches again.
type copier struct {
	source
	owner *Replicas
	wake  chan struct{}
	// hurrying is set while hurry runs.
	hurrying atomic.Bool
	// news are pending changes: partitions that are added, have a new epoch or, if the Partition is nil, are
	// removed. It is guarded by the lock of copiers.
	news map[partID]copyNews

	// The remaining fields belong to the fetcher's goroutine.

	parts   map[partID]*copied
	due     []*copied // To be listed in the next request.
	resting []*copied
	lost    []*copied // See findLost.
	fed     []*copied // To be reported to their leaders; see reporter.
	// forgotten are the partitions to remove from the session, and named counts the others in it. A partition must
	// be removed before it is listed again; otherwise the leader would omit the high watermark, which it assumes
	// the follower knows.
	forgotten map[partID]struct{}
	named     int
	session   int32
	epoch     int32 // Fetch session epoch; 0 starts a new session.
	failures  int
	said      time.Time
	pursuit   pursuit // Used by catch-up fetchers.
	// keepingStart are the partitions whose log start offset is being written; see pollStarts.
	keepingStart map[*copied]struct{}
	startWait    time.Duration
}

// copyNews describes a partition assigned to a fetcher.
type copyNews struct {
	*partition.Partition
	link    *link // Set with chain replication.
	chained bool  // The peer is this node's predecessor in a chain, not the leader.
}

// copied is a fetcher's state for one partition.
type copied struct {
	copyNews
	id       partID
	at       partition.Position // The position last sent to the peer.
	named    bool               // It is in the fetch session.
	due      bool
	failures int
	until    time.Time    // When its backoff ends.
	caughtUp bool         // It has reached the high watermark.
	goal     model.Offset // The high watermark in the last response.
}

func newCopier(r *Replicas, s source) *copier {
	return &copier{
		source: s, owner: r, wake: make(chan struct{}, 1), news: map[partID]copyNews{},
		parts: map[partID]*copied{}, forgotten: map[partID]struct{}{}, keepingStart: map[*copied]struct{}{},
	}
}

// tell queues a partition change for the fetcher. The caller holds the lock of copiers.
func (c *copier) tell(id partID, n copyNews) {
	c.news[id] = n
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// hurry ends a long-polling fetch so that the fetcher picks up its pending changes. It relies on the leader
// responding at once when a follower pipelines another request.
func (c *copier) hurry(ctx context.Context) {
	defer c.hurrying.Store(false)
	for ctx.Err() == nil && c.hasNews() {
		q := wire.NewFetchRequest()
		q.ReplicaState.ReplicaID, q.MaxWaitMs, q.SessionEpoch = int32(c.owner.opts.Self), 0, -1
		if _, err := c.ask(ctx, q); err != nil {
			return // Then no fetch is waiting either.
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

// run replicates until ctx ends or no partitions are left.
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

// ask sends a request to the peer.
func (c *copier) ask(ctx context.Context, q wire.Request) (wire.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.owner.config.Load().Cluster.Fetch.Timeout)
	defer cancel()
	ask := c.owner.opts.AskNode
	if c.late && c.owner.opts.AskAside != nil {
		ask = c.owner.opts.AskAside
	}
	return ask(ctx, c.peer, q)
}

// learn applies the pending changes. If no partitions are left, it unregisters the fetcher and returns false.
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
		default: // The epoch changed, which may have resolved its errors.
			x.failures, x.until = 0, time.Time{}
			c.want(x)
		}
	}
	return true
}

// want schedules a partition for the next request.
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

// rest puts a partition in backoff.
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

// failed resets the fetch session and backs off.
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

// idle waits for a partition change or the end of a backoff.
func (c *copier) idle(ctx context.Context) {
	t := time.NewTimer(c.longest(time.Minute))
	defer t.Stop()
	select {
	case <-c.wake:
	case <-t.C:
	case <-ctx.Done():
	}
}

// longest caps wait at the end of the earliest backoff.
func (c *copier) longest(wait time.Duration) time.Duration {
	for _, x := range c.resting {
		wait = min(wait, time.Until(x.until))
	}
	return max(wait, 0)
}

// request builds an incremental fetch, or a full fetch for a new session. It returns nil if there is nothing to
// fetch.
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
		q.MaxWaitMs = int32((c.longest(c.fetchWait(cfg.Wait)) + time.Millisecond - 1).Milliseconds()) // Round up, to avoid spinning during the last millisecond.
	case c.named == 0 && len(c.due) == 0:
		return nil
	case c.named == 0: // The session is empty, so start a new one.
		c.epoch = 0
		return c.request()
	}
	clear(c.forgotten)
	return q
}

// askFor adds a partition to a fetch request. places maps topics to their indexes in all.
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

// place updates a partition's fetch position and reports whether the request must list it.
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
		c.forget(x) // Otherwise the leader would keep sending records.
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

// take applies a fetch response to the partitions.
func (c *copier) take(answer *wire.FetchResponse) {
	c.failures = 0
	switch c.session = answer.SessionID; {
	case c.session == 0: // The leader's fetch session cache is full.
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

// takeFed applies records from the predecessor in a chain. Its errors and divergence never cause a truncation,
// because only the leader's log is authoritative.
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

// went handles the outcome of a response for one partition. moved means that its fetch position has changed.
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

// isOver reports whether err ends replication from this leader in this epoch. Either a new assignment will follow,
// or the disk has failed, which is already logged.
func (x *copied) isOver(err error) bool {
	return err != nil && (errors.Is(err, partition.ErrNotFollower) || errors.Is(err, partition.ErrFencedEpoch) || x.Err() != nil)
}

// findLost handles OFFSET_OUT_OF_RANGE, which usually means that the leader has deleted the records. It asks for
// the leader's log start offsets and restarts the partitions there.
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

// awaitSync waits until the fetched records are on disk, for topics with durability=fsync, and reports whether it
// had to wait. A disk that takes too long delays only its own partitions.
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
