package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Consumer reads records. Its methods may be called by many goroutines at once; one Poll runs at
// a time, and the others wait.
type Consumer struct {
	cluster cluster.Cluster
	opts    Options
	pattern *regexp.Regexp

	turn       chan struct{} // Is held by Poll and Close.
	closing    chan struct{} // Closed when Close is called: no Poll waits any longer.
	close      func()
	committing chan struct{} // Is held by who commits: offsets must not go back.
	// What wakes others: Poll; the scout, who finds places; the one who speaks with the group.
	more, look, belongs chan struct{}
	ctx                 context.Context // Ends with Close, and with it all that works in the background.
	stop                context.CancelFunc
	running             sync.WaitGroup
	spares              spares

	mu struct {
		sync.Mutex
		started, closed bool
		partitions      map[model.Partition]*partition
		order           []*partition // The same, sorted; nil after a change.
		ids             map[model.TopicID]string
		sources         map[cluster.Broker]*source
		queue           []*chunk
		given           []*partition                     // Their positions moved since the last Poll.
		spent           []*buffer                        // Of the chunks that were used up since then.
		list            []cluster.Record                 // What it returned, with Options.Reuse.
		ends            map[model.Partition]model.Offset // Of StopAt, or nil.
		reports         []error                          // For Poll; at most maxReports.
		member          *group.Member
		subscribed      bool               // The topics were looked for once.
		retries         backoff.Schedule   // Of the partitions that have failed.
		lookupFailures  int                // Consecutive failures to look up the subscribed topics.
		obstacle        error              // Why nothing could be found out, last time.
		interrupt       context.CancelFunc // Ends what is asked of the group's coordinator.
		stirred         bool               // The group may want something of the program.
		first           map[string]int32   // Partitions of the topics that were there when it began; nil before.
		wrong           map[string]string  // What the program was told of topics that cannot be read.
		identity        identity           // By which the group knew the member last.
		leaving         bool
	}
}

// maxReports bounds the errors that wait for a Poll: who does not poll learns the first ones.
const maxReports = 100

// New returns a consumer. Nobody is asked for anything before the first Poll.
func New(c cluster.Cluster, o Options) *Consumer {
	k := &Consumer{
		cluster: c, opts: o.filled(), turn: make(chan struct{}, 1), committing: make(chan struct{}, 1),
		more: make(chan struct{}, 1), look: make(chan struct{}, 1), belongs: make(chan struct{}, 1),
	}
	k.closing = make(chan struct{})
	k.close = sync.OnceFunc(func() { close(k.closing) })
	k.ctx, k.stop = context.WithCancel(context.Background())
	k.mu.partitions = make(map[model.Partition]*partition)
	k.mu.ids = make(map[model.TopicID]string)
	k.mu.sources = make(map[cluster.Broker]*source)
	return k
}

// isMember reports that a group says what is read.
func (c *Consumer) isMember() bool { return c.opts.Group != "" && c.subscribes() }

// subscribes reports that topics say what is read, not the program.
func (c *Consumer) subscribes() bool { return len(c.opts.Topics) > 0 || c.opts.Pattern != "" }

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func acquire(ctx context.Context, c chan struct{}) error {
	select {
	case c <- struct{}{}: // Also where ctx has ended: who asks may not have to wait.
		return nil
	default:
	}
	select {
	case c <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// begin starts what works for the program in the background.
func (c *Consumer) begin() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return ErrClosed
	}
	if c.mu.started {
		return nil
	}
	pattern, err := c.opts.check()
	if err == nil && c.opts.Group != "" {
		err = c.commits()
	}
	if err != nil {
		return err
	}
	c.pattern, c.mu.started = pattern, true
	c.running.Go(func() { c.scout(c.ctx) })
	if c.isMember() {
		c.join()
	}
	if c.commitsByItself() {
		c.running.Go(func() { c.commitOften(c.ctx) })
	}
	return nil
}

// Poll returns the next records, in the order of each partition, and waits for them as long as
// ctx allows. By asking for more the program says that it has finished those before. The
// records are the program's: their keys and values stay valid for as long as they are held, and
// hold the answer that they came in; but see [Options.Reuse].
//
// Without an error there is at least one record. When ctx ends, the error wraps its cause and
// says what is in the way, if something is.
func (c *Consumer) Poll(ctx context.Context) ([]cluster.Record, error) {
	return c.poll(ctx, c.opts.MaxRecords, nil)
}

// poll appends to room, if there is any.
func (c *Consumer) poll(ctx context.Context, most int, room []cluster.Record) ([]cluster.Record, error) {
	if err := acquire(ctx, c.turn); err != nil {
		return nil, err
	}
	defer func() { <-c.turn }()
	if err := c.begin(); err != nil {
		return nil, err
	}
	c.finish()
	c.attend(true)
	defer c.attend(false)
	for {
		if ctx.Err() != nil {
			return nil, c.whyNothing(context.Cause(ctx))
		}
		if err := c.rebalance(ctx); err != nil {
			return nil, err
		}
		records, err := c.take(most, room)
		if len(records) > 0 {
			for _, o := range c.opts.Observers {
				o.Given(records)
			}
		}
		if len(records) > 0 || err != nil {
			return records, err
		}
		select {
		case <-c.more:
		case <-c.closing:
			return nil, ErrClosed
		case <-ctx.Done():
		}
	}
}

// Records goes over all records as they come, until ctx ends: each is a Poll of its own, so a record
// is finished when the loop asks for the next one. After an error that passes it goes on; leave
// the loop if that is not wanted. The loop ends where [Consumer.StopAt] says.
func (c *Consumer) Records(ctx context.Context) iter.Seq2[cluster.Record, error] {
	return func(yield func(cluster.Record, error) bool) {
		var room []cluster.Record
		if len(c.opts.Observers) == 0 { // They may keep the list that they are shown.
			room = make([]cluster.Record, 0, 1)
		}
		for {
			records, err := c.poll(ctx, 1, room)
			switch {
			case err == io.EOF:
				return
			case err != nil:
				if !yield(cluster.Record{}, err) || ctx.Err() != nil || c.ended() {
					return
				}
			case !yield(records[0], nil):
				return
			}
		}
	}
}

// ended reports that no Poll will return records any more.
func (c *Consumer) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.closed || !c.mu.started || c.mu.member != nil && c.mu.member.Err() != nil
}

// Again has the next Poll give the records of the last one once more, because what the program did
// with them came to nothing.
func (c *Consumer) Again() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.mu.given {
		p.position, p.epoch, p.given = p.done, p.doneAt, false
		p.rewind()
	}
	c.mu.given = c.mu.given[:0]
	c.fetch()
}

// finish notes that the program is done with what it got.
func (c *Consumer) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finishLocked()
}

func (c *Consumer) finishLocked() {
	for _, p := range c.mu.given {
		p.done, p.doneAt, p.given = p.position, p.epoch, false
	}
	c.mu.given = c.mu.given[:0]
	for _, b := range c.mu.spent {
		c.spares.drop(b)
	}
	c.mu.spent = nil
}

// take appends what waits for the program.
func (c *Consumer) take(most int, out []cluster.Record) ([]cluster.Record, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.reports) > 0 {
		err := c.mu.reports[0]
		c.mu.reports = c.mu.reports[1:]
		return nil, err
	}
	if c.mu.member != nil && c.mu.member.Err() != nil {
		return nil, c.mu.member.Err()
	}
	if out == nil && c.opts.Reuse {
		clear(c.mu.list) // Else it would hold their buffers while nothing comes.
		out = c.mu.list[:0]
		defer func() { c.mu.list = out }()
	}
	for len(c.mu.queue) > 0 && len(out) < most {
		k := c.mu.queue[0]
		empty, err := k.life != k.partition.life, error(nil)
		if !empty {
			if out == nil {
				out = make([]cluster.Record, 0, c.waiting(most))
			}
			out, empty, err = k.read(out, most)
			c.moved(k.partition)
		}
		if err != nil {
			k.rewind()
			c.trouble(k.partition, err)
		}
		if !empty && err == nil {
			break
		}
		k.source.waiting -= k.size
		if k.in != nil {
			c.mu.spent = append(c.mu.spent, k.in)
		}
		c.mu.queue[0] = nil
		c.mu.queue = c.mu.queue[1:]
	}
	c.fetch()
	if len(out) > 0 {
		return out, nil
	}
	c.finishLocked() // Markers and aborted records leave nothing to do, and the next Poll may be far off.
	if c.finished() {
		return nil, io.EOF
	}
	return nil, nil
}

// waiting is how many records the next Poll can give at most.
func (c *Consumer) waiting(most int) (n int) {
	for _, k := range c.mu.queue {
		if n += k.count; n >= most {
			return most
		}
	}
	return n
}

// moved notes that a partition's position is another one since the last Poll.
func (c *Consumer) moved(p *partition) {
	if !p.given {
		p.given = true
		c.mu.given = append(c.mu.given, p)
	}
}

// patience is how long what may pass is not spoken of.
const patience = 30 * time.Second

// maxElectionBackoffSteps stops the backoff at 400 ms while brokers respond with an error, as during a leader election. They are
// reachable, and a longer delay would only add to the consumer's failover time.
const maxElectionBackoffSteps = 2

// trouble has a partition look for its leader anew, after a rest.
func (c *Consumer) trouble(p *partition, err error) {
	c.leaveSource(p)
	c.cluster.Forget(p.Topic)
	c.rest(p, err)
}

// rest leaves a partition alone for a moment. Poll is told of what does not pass by itself, and
// of the rest when it takes too long.
func (c *Consumer) rest(p *partition, err error) {
	now := time.Now()
	if p.since.IsZero() {
		p.since = now
	}
	failures := p.failures
	if errors.As(err, new(wire.ErrorCode)) {
		failures = min(failures, maxElectionBackoffSteps)
	}
	p.last, p.retryAt = err, c.mu.retries.Next(now, failures)
	p.failures++
	if !passes(err) {
		p.retryAt = now.Add(time.Second)
	}
	if !passes(err) || now.Sub(p.since) > patience {
		p.since = time.Time{}
		c.report(err)
	}
	wake(c.look)
}

// passes reports that an error may be over soon.
func passes(err error) bool { return cluster.Retriable(err) || errors.Is(err, cluster.ErrNoBroker) }

// report has the next Poll return the error.
func (c *Consumer) report(err error) {
	if len(c.mu.reports) < maxReports && !slices.ContainsFunc(c.mu.reports, func(e error) bool { return e.Error() == err.Error() }) {
		c.mu.reports = append(c.mu.reports, err)
	}
	wake(c.more)
}

// hand is report for what a partition waits for: each of them has one at most.
func (c *Consumer) hand(err error) {
	c.mu.reports = append(c.mu.reports, err)
	wake(c.more)
}

// whyNothing adds to the end of a context what was in the way.
func (c *Consumer) whyNothing(cause error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.sorted() {
		if !p.since.IsZero() && p.last != nil {
			return fmt.Errorf("%w: %w", cause, p.last)
		}
	}
	obstacle := c.mu.obstacle
	if c.mu.member != nil && obstacle == nil {
		obstacle = c.mu.member.Trouble()
	}
	if obstacle != nil {
		return fmt.Errorf("%w: %w", cause, obstacle)
	}
	return cause
}

// sorted are all partitions in their order. The list is shared, and never changed: sorting thousands for
// each commit and each look of the scout would cost more than reading them.
func (c *Consumer) sorted() []*partition {
	if c.mu.order != nil {
		return c.mu.order
	}
	list := make([]*partition, 0, len(c.mu.partitions))
	for _, p := range c.mu.partitions {
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b *partition) int { return compare(a.Partition, b.Partition) })
	c.mu.order = list
	return list
}

// setOf is for lists that each of thousands of partitions is looked up in.
func setOf(list []model.Partition) map[model.Partition]bool {
	set := make(map[model.Partition]bool, len(list))
	for _, p := range list {
		set[p] = true
	}
	return set
}

func compare(a, b model.Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// add begins to read a partition, and drop ends it.
func (c *Consumer) add(p *partition) {
	p.stop = c.endOf(p.Partition)
	c.mu.partitions[p.Partition], c.mu.order = p, nil
	wake(c.look)
}

func (c *Consumer) drop(p *partition) {
	p.life++
	p.frozen = true
	c.leaveSource(p)
	delete(c.mu.partitions, p.Partition)
	c.mu.order = nil
}

// Close commits what was finished, unless only Commit does, leaves the group, and ends all that the
// consumer has begun. What the last Poll gave may not be finished: call Commit before if it is. A
// Poll that waits returns ErrClosed. If ctx ends before that, the group is left to find out. Where it has
// ended already, as that of a program which is interrupted, all this is still given a second.
func (c *Consumer) Close(ctx context.Context) error {
	c.close()
	if ctx.Err() != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), farewell)
		defer cancel()
	}
	if err := acquire(ctx, c.turn); err != nil { // The program is busy in one of its own functions.
		c.end()
		return err
	}
	defer func() { <-c.turn }()
	c.mu.Lock()
	started := c.mu.started && !c.mu.closed
	c.mu.Unlock()
	var err error
	if started {
		err = errors.Join(c.leave(ctx), c.commitAtEnd(ctx))
		c.endSessions(ctx)
	}
	c.end()
	c.running.Wait()
	return err
}

// end stops what works in the background.
func (c *Consumer) end() {
	c.mu.Lock()
	c.mu.closed, c.mu.queue, c.mu.spent, c.mu.list = true, nil, nil, nil
	c.stop()
	c.mu.Unlock()
	c.closeSources()
}
