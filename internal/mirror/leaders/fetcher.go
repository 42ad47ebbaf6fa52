package leaders

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/mirror/copystate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// pollInterval is the maximum wait time of a fetch request. It is therefore also the longest that a new task waits for
// its first fetch.
const pollInterval = 500 * time.Millisecond

// fetcher fetches from one source broker.
type fetcher struct {
	link    *link
	address string
	inbox   *inbox

	conn    *conn.Conn
	session session
	size    responseSize
	backlog backlog
	sweptAt time.Time
	// isContended means that several partitions are behind, and that the source is expected to delete records of at
	// least one. The order of the partitions in a request then matters.
	isContended bool
	// nextTurn is the value of the link's fetchedBytes at which this fetcher may fetch its backlog again, even if other
	// fetchers are more urgent.
	nextTurn int64
}

func (f *fetcher) run(ctx context.Context) {
	for ctx.Err() == nil && f.inbox.arrived.Wait(ctx) {
		f.fetchUntilIdle(ctx)
	}
}

// fetchUntilIdle opens a connection, and fetches over it for as long as the fetcher has tasks.
func (f *fetcher) fetchUntilIdle(ctx context.Context) {
	f.conn, f.session, f.size, f.backlog = f.link.source.OpenForFetching(f.address), newSession(), 0, backlog{}
	defer f.conn.Close()
	f.link.busyFetchers.Add(1)
	defer f.link.busyFetchers.Add(-1)
	defer f.link.deadlines.set(f, copystate.Never)
	for ctx.Err() == nil {
		for _, t := range f.inbox.take() {
			f.session.add(t)
		}
		if len(f.session.tasks) == 0 {
			return
		}
		if !f.plan() {
			f.sweep(f.link.Now())
			f.inbox.arrived.WaitOr(ctx, time.After(pollInterval))
			continue
		}
		if err := f.fetch(ctx); err != nil {
			for _, t := range f.session.tasks {
				t.state.Retry(fmt.Sprintf("cannot fetch from the source broker %s: %v", f.address, err))
				f.release(t)
			}
			return
		}
		f.backlog.awaitFollowers(ctx)
		f.link.throttle.wait(ctx)
	}
}

func (f *fetcher) release(t *task) {
	f.session.remove(t)
	f.link.reroute(t)
}

func (f *fetcher) fetch(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	maxBytes := f.size.limit(f.link.busyFetchers.Load(), f.link.throttle.rate.Load())
	sentAt, q := f.link.Now(), f.session.request(maxBytes)
	isFull := f.session.epoch == 0
	r, err := cluster.Request[*wire.FetchResponse](limited, f.conn, q)
	switch {
	case err != nil:
		return err
	case f.conn.Disconnects() > 0: // The broker may have restarted and lost records, so the logs must be compared again.
		return errors.New("the connection was reopened")
	case r.ErrorCode != 0 && isFull:
		return wire.ErrorCode(r.ErrorCode)
	case !f.session.advance(r):
		return nil
	}
	took := f.link.Now().Sub(sentAt)
	size, outOfRange := f.applyResponse(ctx, r, sentAt)
	f.size.adapt(size, took)
	f.link.charge(size)
	f.tookTurn(size)
	if err := f.resolveOutOfRange(ctx, outOfRange); err != nil {
		return err
	}
	if time.Since(f.sweptAt) >= pollInterval {
		f.sweep(sentAt)
	}
	return nil
}

func (f *fetcher) applyResponse(ctx context.Context, r *wire.FetchResponse, sentAt time.Time) (size int, outOfRange []*task) {
	for i := range r.Responses {
		for j := range r.Responses[i].Partitions {
			p := &r.Responses[i].Partitions[j]
			size += len(p.Records)
			switch t, code := f.session.taskOf(&r.Responses[i], p.PartitionIndex), wire.ErrorCode(p.ErrorCode); {
			case t == nil:
			case t.replaced.Load():
				f.session.remove(t)
			case code == wire.OffsetOutOfRange:
				outOfRange = append(outOfRange, t)
			case code != wire.None:
				t.state.Retry("source: " + code.Error())
				f.release(t)
			default:
				f.applyPartition(ctx, t, p, sentAt)
			}
		}
	}
	return size, outOfRange
}

func (f *fetcher) applyPartition(ctx context.Context, t *task, p *wire.FetchResponsePartitionData, sentAt time.Time) {
	r := copystate.Response{SentAt: sentAt, Start: model.Offset(p.LogStartOffset), End: model.Offset(p.HighWatermark), Records: p.Records}
	if err := f.link.append(ctx, t, r); err != nil {
		t.state.Retry(err.Error())
	}
	// Also release an unchecked task whose source has no records. It needs another response to complete the check, and a
	// fetch session does not list an unchanged partition again.
	if t.state.Error != "" || !t.state.Checked && r.Start == r.End {
		f.release(t)
		return
	}
	t.publish()
	f.session.changed = append(f.session.changed, t)
	f.backlog.add(t, len(p.Records))
}

// append applies a response to a task, and reports the offsets that it skips.
func (l *link) append(ctx context.Context, t *task, r copystate.Response) (err error) {
	now, before := l.Now(), t.state.Skipped
	rules := t.rules(now)
	if rules.WillReconcile && len(r.Records) > 0 {
		if rules.Orphaned, err = l.findOrphans(ctx, t, r.Start, rules.DeleteRetention); err != nil {
			return fmt.Errorf("cannot look for an open transaction on the source: %w", err)
		}
	}
	if err := t.apply(r, rules, now, l.LocalNow()); err != nil {
		t.state.Skipped = before
		return fmt.Errorf("local replica: %w", err)
	}
	if s := t.state.Skipped; s != before {
		l.skippedOffsets.Add(s.Offsets - before.Offsets)
		l.Log.Warn("the source deleted records before they were mirrored, skipping them", "mirror", l.name, "topic", t.id.Topic,
			"partition", t.id.Index, "from", s.From, "to", s.End-1)
	}
	return nil
}

// resolveOutOfRange handles the tasks that got OFFSET_OUT_OF_RANGE. It asks for their log start offsets with
// ListOffsets, because Kafka leaves those out of a Fetch response with an error.
func (f *fetcher) resolveOutOfRange(ctx context.Context, tasks []*task) error {
	if len(tasks) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := wire.NewListOffsetsRequest()
	q.ReplicaID, q.TimeoutMs = -1, int32(requestTimeout.Milliseconds())
	slices.SortFunc(tasks, func(a, b *task) int { return strings.Compare(a.id.Topic, b.id.Topic) })
	for i, t := range tasks {
		if i == 0 || tasks[i-1].id.Topic != t.id.Topic {
			wire.Extend(&q.Topics).Name = t.id.Topic
		}
		p := wire.Extend(&q.Topics[len(q.Topics)-1].Partitions)
		p.PartitionIndex, p.Timestamp = t.id.Index, admin.EarliestTimestamp
	}
	r, err := cluster.Request[*wire.ListOffsetsResponse](ctx, f.conn, q)
	if err != nil {
		return err
	}
	starts := map[model.Partition]model.Offset{}
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				starts[model.Partition{Topic: topic.Name, Index: p.PartitionIndex}] = model.Offset(p.Offset)
			}
		}
	}
	for _, t := range tasks {
		if f.session.tasks[t.id] != t { // The source listed the partition twice.
			continue
		}
		if start, ok := starts[t.id]; ok {
			t.state.OutOfRange(f.link.Now(), t.rules(f.link.Now()), start)
		} else {
			t.state.Retry("the source does not report the partition's log start offset")
		}
		f.release(t)
	}
	return nil
}

// sweep does the periodic work for all tasks, including those that responses do not list because their partitions are unchanged.
func (f *fetcher) sweep(sentAt time.Time) {
	f.sweptAt = time.Now()
	for _, t := range f.session.tasks {
		if t.replaced.Load() || t.moved.Load() {
			f.release(t)
			continue
		}
		if !f.session.defersBacklog || !t.hasBacklog {
			// The request covered this partition, so the task's state is confirmed as of sentAt even if the response did not list it.
			t.appended(t.state.End, sentAt)
		}
		t.followStart()
		t.publish()
	}
	f.rank(f.link.Now())
}
