package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Committed is a group's committed position in a partition.
type Committed struct {
	// Offset is the next record to consume. Epoch is the leader epoch of the record before it, or model.NoEpoch.
	Offset model.Offset
	Epoch  model.Epoch
}

// autoCommits reports whether auto-commit is enabled.
func (c *Consumer) autoCommits() bool { return c.opts.Group != "" && c.opts.CommitEvery > 0 }

// checkCanCommit returns an error if this consumer cannot commit offsets.
func (c *Consumer) checkCanCommit() error {
	if _, ok := c.cluster.(cluster.Coordinators); !ok && c.opts.Group != "" {
		return errors.New("consume: a group needs a cluster that finds coordinators")
	}
	if c.opts.Group == "" {
		return ErrNoGroup
	}
	return nil
}

// Commit commits everything that Poll has returned, and waits for the group coordinator. It returns ErrNotAssigned
// for partitions that have moved to another member.
func (c *Consumer) Commit(ctx context.Context) error {
	return c.commit(ctx, func(p *partition) Committed { return Committed{p.position, p.epoch} }, c.assignedPartitions(nil))
}

// CommitRecords commits these records and all earlier ones in their partitions. It returns ErrNotAssigned for
// records that were consumed before a seek, or before the consumer lost their partition.
func (c *Consumer) CommitRecords(ctx context.Context, records ...cluster.Record) error {
	to := map[*partition]Committed{}
	var notAssigned error
	c.mu.Lock()
	for i := range records {
		r := &records[i]
		at := model.Partition{Topic: r.Topic, Index: r.Partition}
		if p := c.mu.partitions[at]; p == nil || r.Offset < p.startOffset || r.Offset >= p.position {
			notAssigned = fmt.Errorf("%w: %s: cannot commit the record at offset %d", ErrNotAssigned, at, r.Offset)
		} else if r.Offset >= to[p].Offset && r.Offset >= p.committed {
			to[p] = Committed{r.Offset + 1, r.Epoch}
		}
	}
	c.mu.Unlock()
	if len(to) == 0 {
		return notAssigned
	}
	held := slices.SortedFunc(maps.Keys(to), func(a, b *partition) int { return comparePartitions(a.Partition, b.Partition) })
	return errors.Join(notAssigned, c.commit(ctx, func(p *partition) Committed {
		if to[p].Offset < p.committed { // Never move a committed offset back, even one that was committed while this call waited.
			return Committed{model.NoOffset, model.NoEpoch}
		}
		return to[p]
	}, held))
}

// commitProcessed commits the processed records of some partitions, or of all if list is nil.
func (c *Consumer) commitProcessed(ctx context.Context, list []model.Partition) error {
	return c.commit(ctx, (*partition).committable, c.assignedPartitions(list))
}

// assignedPartitions returns the current state of these partitions, or of all, in order. A commit applies to that state only,
// because other members may have advanced a partition that was lost and reassigned in the meantime.
func (c *Consumer) assignedPartitions(list []model.Partition) []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted := setOf(list)
	return slices.DeleteFunc(slices.Clone(c.sortedPartitions()), func(p *partition) bool { return list != nil && !wanted[p.Partition] })
}

// autoCommitLoop is the auto-commit loop.
func (c *Consumer) autoCommitLoop(ctx context.Context) {
	for {
		sleep(ctx, c.opts.CommitEvery, nil)
		if ctx.Err() != nil {
			return
		}
		short, cancel := context.WithTimeout(ctx, requestTimeout) // A stuck auto-commit must not block the application's own commits.
		err := c.commitProcessed(short, nil)
		cancel()
		if err != nil && !errors.Is(err, ErrNotAssigned) && !isTransient(err) && ctx.Err() == nil {
			c.mu.Lock()
			c.reportError(err)
			c.mu.Unlock()
		}
	}
}

// commitOnClose commits for a consumer that is not a group member. Members commit when their partitions are revoked.
func (c *Consumer) commitOnClose(ctx context.Context) error {
	if c.isMember() || !c.autoCommits() {
		return nil
	}
	return c.commitProcessed(ctx, nil)
}

// commit sends the offsets that have changed to the coordinator, with retries. Only one goroutine commits at a
// time, so that offsets never move back.
func (c *Consumer) commit(ctx context.Context, to func(*partition) Committed, list []*partition) error {
	if err := c.checkCanCommit(); err != nil {
		return err
	}
	if err := acquire(ctx, c.commitLock); err != nil {
		return err
	}
	defer func() { <-c.commitLock }()
	for failures := 0; ; failures++ {
		q, left := c.buildCommitRequest(to, list)
		if q == nil {
			return left
		}
		again, err := c.commitOnce(ctx, q)
		if !again {
			return cmp.Or(err, left)
		}
		select {
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		case <-time.After(backoff.Delay(failures)):
		}
	}
}

// buildCommitRequest builds the request for the uncommitted offsets, or returns nil if there are none. The error names
// partitions that were left out because another member owns them.
func (c *Consumer) buildCommitRequest(to func(*partition) Committed, list []*partition) (_ *wire.OffsetCommitRequest, left error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := wire.NewOffsetCommitRequest()
	q.GroupID, q.GenerationIDOrMemberEpoch = c.opts.Group, -1
	for _, p := range list {
		at := to(p)
		if at.Offset < 0 || at.Offset == p.committed && !c.mustRenewCommit(p) {
			continue
		}
		if c.mu.partitions[p.Partition] != p {
			if at.Offset > p.committed {
				left = fmt.Errorf("%w: %s", ErrNotAssigned, p)
			}
			continue
		}
		if n := len(q.Topics); n == 0 || q.Topics[n-1].Name != p.Topic {
			t := wire.Extend(&q.Topics)
			t.Name, t.TopicID = p.Topic, wire.UUID(p.id)
		}
		x := wire.Extend(&q.Topics[len(q.Topics)-1].Partitions)
		x.PartitionIndex, x.CommittedOffset, x.CommittedLeaderEpoch, x.CommittedMetadata = p.Index, int64(at.Offset), int32(at.Epoch), new("")
	}
	if len(q.Topics) == 0 {
		return nil, left
	}
	if m := c.mu.member; m != nil {
		if change := m.Change(); len(change.Lost) > 0 { // Other members may have consumed further by now.
			return nil, fmt.Errorf("%w: the consumer has lost its partitions", ErrNotAssigned)
		}
		var ok bool
		if q.MemberID, q.GenerationIDOrMemberEpoch, ok = m.Identity(); !ok {
			return nil, fmt.Errorf("%w: the consumer is no longer a member of the group", ErrNotAssigned)
		}
		if c.opts.InstanceID != "" {
			q.GroupInstanceID = &c.opts.InstanceID
		}
	}
	return q, left
}

// commitRenewal is half of the shortest offsets.retention.minutes.
const commitRenewal = 30 * time.Second

// mustRenewCommit reports whether an unchanged offset must be committed again. The offsets of a group without members
// expire by the time of their last commit (KIP-211).
func (c *Consumer) mustRenewCommit(p *partition) bool {
	return !c.isMember() && !c.mu.closed && time.Since(p.committedAt) >= commitRenewal
}

// commitOnce sends one OffsetCommit request and reports whether to retry.
func (c *Consumer) commitOnce(ctx context.Context, q *wire.OffsetCommitRequest) (again bool, err error) {
	b, err := c.coordinator(ctx)
	var resp *wire.OffsetCommitResponse
	if err == nil {
		resp, err = sendRequest[*wire.OffsetCommitResponse](ctx, b, q)
	}
	if err != nil {
		c.forgetCoordinator()
		return isTransient(err) && ctx.Err() == nil, fmt.Errorf("consume: commit: %w", err)
	}
	sent := map[model.Partition]Committed{}
	ids := map[wire.UUID]string{}
	for _, t := range q.Topics {
		ids[t.TopicID] = t.Name
		for _, p := range t.Partitions {
			sent[model.Partition{Topic: t.Name, Index: p.PartitionIndex}] = Committed{model.Offset(p.CommittedOffset), model.Epoch(p.CommittedLeaderEpoch)}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range resp.Topics {
		for _, a := range t.Partitions {
			at := model.Partition{Topic: cmp.Or(t.Name, ids[t.TopicID]), Index: a.PartitionIndex}
			to, requested := sent[at]
			if !requested {
				return false, fmt.Errorf("consume: commit: %w", errPartitionMissing)
			}
			code := wire.ErrorCode(a.ErrorCode)
			switch code {
			case wire.None:
				if p := c.mu.partitions[at]; p != nil {
					p.setCommitted(to)
				}
				continue
			case wire.IllegalGeneration, wire.UnknownMemberID, wire.FencedMemberEpoch, wire.FencedInstanceID:
				if c.epochChangedSince(q) {
					again, err = true, fmt.Errorf("consume: commit of %s: %w", at, code)
					continue
				}
				if c.mu.member != nil {
					c.mu.member.Refused(time.Now(), code)
					wake(c.wakeMembership)
				}
				err = fmt.Errorf("%w: commit of %s: %w", ErrNotAssigned, at, code)
				continue
			case wire.UnknownTopicOrPartition, wire.UnknownTopicID: // The topic was deleted, and retrying would delay the other partitions.
				err = fmt.Errorf("consume: commit of %s: %w", at, code)
				continue
			case wire.RebalanceInProgress, wire.StaleMemberEpoch: // The retry uses the member's new epoch.
				again = true
				wake(c.wakeMembership)
			}
			if remedy.For(code) == remedy.FindCoordinator {
				c.forgetCoordinator()
			}
			again, err = again || remedy.For(code).Retries(), fmt.Errorf("consume: commit of %s: %w", at, code)
		}
	}
	return again, err
}

// epochChangedSince reports whether the member's epoch has changed since the request was built, or is about to change.
func (c *Consumer) epochChangedSince(q *wire.OffsetCommitRequest) bool {
	if c.mu.member == nil {
		return false
	}
	_, epoch, _ := c.mu.member.Identity()
	return c.mu.member.Joining() || epoch != q.GenerationIDOrMemberEpoch
}

// Committed fetches the group's committed offsets. Partitions without one are absent from the result.
func (c *Consumer) Committed(ctx context.Context, partitions ...model.Partition) (map[model.Partition]Committed, error) {
	if err := c.checkCanCommit(); err != nil {
		return nil, err
	}
	var out map[model.Partition]Committed
	err := cluster.Retry(ctx, func() (err error) {
		out, err = c.fetchCommitted(ctx, partitions)
		return err
	})
	return out, err
}

// fetchCommitted makes one attempt. The broker returns a retriable error for offsets that an open transaction may still
// change (KIP-447).
func (c *Consumer) fetchCommitted(ctx context.Context, list []model.Partition) (map[model.Partition]Committed, error) {
	b, err := c.coordinator(ctx)
	if err != nil {
		return nil, err
	}
	var resp *wire.OffsetFetchResponse
	for _, q := range c.offsetFetchRequests(list) {
		if resp, err = sendRequest[*wire.OffsetFetchResponse](ctx, b, q); !errors.As(err, new(*wire.EncodeError)) {
			break
		}
	}
	if err != nil {
		c.forgetCoordinator()
		return nil, err
	}
	out := map[model.Partition]Committed{}
	take := func(topic string, index int32, offset int64, epoch int32, code int16) {
		if e := cluster.ResponseError(code, nil); e != nil {
			err = fmt.Errorf("%s-%d: %w", topic, index, e)
		} else if offset >= 0 {
			out[model.Partition{Topic: topic, Index: index}] = Committed{model.Offset(offset), model.Epoch(epoch)}
		}
	}
	code := resp.ErrorCode
	for i := range resp.Topics {
		for _, p := range resp.Topics[i].Partitions {
			take(strings.Clone(resp.Topics[i].Name), p.PartitionIndex, p.CommittedOffset, p.CommittedLeaderEpoch, p.ErrorCode)
		}
	}
	for _, g := range resp.Groups {
		code = g.ErrorCode
		for i := range g.Topics {
			for _, p := range g.Topics[i].Partitions {
				take(strings.Clone(g.Topics[i].Name), p.PartitionIndex, p.CommittedOffset, p.CommittedLeaderEpoch, p.ErrorCode)
			}
		}
	}
	if e := wire.ErrorCode(code); e != wire.None {
		if remedy.For(e) == remedy.FindCoordinator {
			c.forgetCoordinator()
		}
		return nil, e
	}
	return out, err
}

// offsetFetchRequests returns the forms of the request, newest first. Kafka 3.0 added Groups, and 2.5 added
// RequireStable.
func (c *Consumer) offsetFetchRequests(list []model.Partition) []*wire.OffsetFetchRequest {
	list = slices.SortedFunc(slices.Values(list), comparePartitions)
	newest, older, oldest := wire.NewOffsetFetchRequest(), wire.NewOffsetFetchRequest(), wire.NewOffsetFetchRequest()
	g := wire.OffsetFetchRequestGroup{GroupID: c.opts.Group, MemberEpoch: -1, Topics: []wire.OffsetFetchRequestTopics{}}
	older.Topics = []wire.OffsetFetchRequestTopic{}
	for _, p := range list {
		if n := len(g.Topics); n == 0 || g.Topics[n-1].Name != p.Topic {
			g.Topics = append(g.Topics, wire.OffsetFetchRequestTopics{Name: p.Topic})
			older.Topics = append(older.Topics, wire.OffsetFetchRequestTopic{Name: p.Topic})
		}
		n := len(g.Topics) - 1
		g.Topics[n].PartitionIndexes = append(g.Topics[n].PartitionIndexes, p.Index)
		older.Topics[n].PartitionIndexes = append(older.Topics[n].PartitionIndexes, p.Index)
	}
	newest.Groups, newest.RequireStable = []wire.OffsetFetchRequestGroup{g}, true
	older.GroupID, older.RequireStable = c.opts.Group, true
	oldest.GroupID, oldest.Topics = c.opts.Group, older.Topics
	return []*wire.OffsetFetchRequest{newest, older, oldest}
}
