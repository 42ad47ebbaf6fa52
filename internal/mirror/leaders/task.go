package leaders

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/mirror/copystate"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// task copies one partition in one local leader epoch and one state of its topic. It belongs either to its link's
// router or to one fetcher, and only its owner changes it.
type task struct {
	id        model.Partition
	epoch     model.Epoch
	topic     atomic.Pointer[metadata.MirrorTopic]
	partition atomic.Pointer[metadata.MirrorPartition] // The partition's stored state, decoded from topic.
	// replaced tells the owner to drop the task. moved tells a fetcher that the source has a new leader.
	replaced, moved atomic.Bool

	state   copystate.State
	replica *partition.Partition
	route   route
	// sessionOffset is the fetch offset that the source's session has, or NoOffset.
	sessionOffset model.Offset
	// followedStart is the source's log start offset as of the last time that the local log followed it.
	followedStart model.Offset
	// timeLeft estimates when the source deletes the task's next record, and orders the tasks of a request. caughtUpAt
	// is when the log last had all of the source's records.
	timeLeft   time.Duration
	caughtUpAt time.Time
	// hasBacklog means that the task is behind, and has not caught up lately.
	hasBacklog bool
	// lastFetch and transactionsSeenAt record when the source was last known to have a batch of each open transaction.
	// Transactions are identified by their first offset. See findOrphans.
	lastFetch          fetchPosition
	transactionsSeenAt map[model.Offset]time.Time

	mu        sync.Mutex
	published copystate.State // A copy of state for other goroutines.
}

type fetchPosition struct {
	from   model.Offset
	sentAt time.Time
}

// route is where a partition is fetched from.
type route struct {
	address string
	topicID model.TopicID
	epoch   model.Epoch
}

// newTask returns a new task for a partition. old is the task that it replaces, or nil.
func newTask(topic *metadata.MirrorTopic, index int, old *task) *task {
	t := &task{id: model.Partition{Topic: topic.Name, Index: int32(index)}, epoch: topic.Partitions[index].LeaderEpoch}
	stored := topic.Partition(index)
	t.state = copystate.New(topic.CurrentAt, stored.InitialEnd)
	t.state.Skipped = stored.Skipped
	if old != nil && old.topic.Load().ID == topic.ID {
		was := old.snapshot()
		t.state.SourceEnd = was.SourceEnd // Keep the source's last known end offset, so that a failover can report the lag.
		if was.Skipped.End > stored.Skipped.End {
			t.state.Skipped = was.Skipped
		}
		if was.Failed && old.topic.Load().Attempt == topic.Attempt {
			t.state.Fail(was.Error)
		}
		if old.epoch == t.epoch { // Keep CurrentAt only within one leader epoch, because the log may have been truncated in another.
			t.state.CurrentAt = was.CurrentAt
		}
	}
	if stored.Failure != "" {
		t.state.Fail(stored.Failure)
	}
	t.setTopic(topic)
	t.publish()
	return t
}

// continuesIn reports whether the task is still valid in newer metadata of its topic.
func (t *task) continuesIn(topic *metadata.MirrorTopic) bool {
	was, index := t.topic.Load(), int(t.id.Index)
	return was.ID == topic.ID && was.State == topic.State && was.Attempt == topic.Attempt &&
		t.epoch == topic.Partitions[index].LeaderEpoch && t.stored().Failure == topic.Partition(index).Failure
}

func (t *task) publish() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.published = t.state
}

func (t *task) snapshot() copystate.State {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.published
}

// stored returns the partition's state in the metadata.
func (t *task) stored() *metadata.MirrorPartition { return t.partition.Load() }

func (t *task) setTopic(topic *metadata.MirrorTopic) {
	t.partition.Store(new(topic.Partition(int(t.id.Index))))
	t.topic.Store(topic)
}

// willReconcile reports whether a reconciliation is recorded but has not begun; see [copystate.Rules.WillReconcile]. One
// that has begun would not cover the gaps that are copied later.
func (t *task) willReconcile() bool {
	p := t.stored()
	return p.MissedTombstones && p.Reconciliation == 0
}

// rules returns the task's [copystate.Rules], except for Orphaned, which the caller fills in.
func (t *task) rules(now time.Time) (r copystate.Rules) {
	topic, local := t.topic.Load(), t.replica.Config()
	r.DeleteRetention, r.Compacted = topic.DeleteRetention()
	r.CompactedHere, r.FollowsStart = local.Compact, local.Mirror.FollowsLogStart
	// If both ids are known, the router has already checked that they are equal.
	r.SameTopic = topic.SourceID != "" && !t.route.topicID.IsZero()
	r.WillReconcile = t.state.IsOverdue(now, r) && t.willReconcile()
	if !t.state.Checked {
		r.Open = t.replica.OpenTransactions()
	}
	return r
}

// apply passes a response to the task's state machine, and appends the batches that it accepts. It returns an error only
// if the local replica fails.
func (t *task) apply(r copystate.Response, rules copystate.Rules, now, localNow time.Time) (err error) {
	var last record.Batch
	if !t.state.Checked {
		if last, err = t.lastBatch(); err != nil {
			return err
		}
	}
	batches, end := t.state.Fetched(now, rules, r, last), t.state.End
	if len(batches) > 0 {
		if err := t.replica.AppendMirrored(t.epoch, end, batches, localNow); err != nil {
			return err
		}
		t.lastFetch = fetchPosition{end, r.SentAt}
	}
	for b := range mirror.Batches(batches) {
		end = b.End()
	}
	t.appended(end, r.SentAt)
	return nil
}

func (t *task) appended(end model.Offset, sentAt time.Time) {
	if t.state.Appended(end, sentAt); t.state.Checked && end >= t.state.SourceEnd {
		t.caughtUpAt = sentAt
	}
}

// lastBatch returns the last batch of the local log, or nil if it is no longer on this disk.
func (t *task) lastBatch() (record.Batch, error) {
	end := t.state.End
	if end <= t.replica.Log().Start() {
		return nil, nil
	}
	return batchAt(t.replica, end-1, end)
}

// batchAt returns the first batch between two offsets, or nil.
func batchAt(replica *partition.Partition, from, end model.Offset) (record.Batch, error) {
	view, err := replica.Log().ReadVerified(from, end, 1, true)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	if view.Size() == 0 {
		return nil, nil
	}
	content, err := view.Bytes(nil)
	if err != nil {
		return nil, err
	}
	first, _, err := record.Next(content)
	return first, err
}

// followStart raises the local log start offset to the source's. If the logs could not be compared (Unverified), the
// source may have a different log. followStart then deletes nothing until the source moves its log start offset again.
func (t *task) followStart() {
	s := &t.state
	if s.Checked && s.Unverified && t.followedStart == model.NoOffset {
		t.followedStart = s.SourceStart
	}
	if s.Checked && s.SourceStart > t.followedStart && t.replica.FollowSourceStart(t.epoch, s.SourceStart) {
		t.followedStart = s.SourceStart
	}
}
