package replicas

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// confirmTimeout limits how long a leader that hangs delays the deletion of other stray logs.
const confirmTimeout = 5 * time.Second

// askLeaders asks the leaders where the last epochs of stray logs end. A leader responds only in the leader epoch that
// the image has. The next review asks again for the logs that got no response.
func (r *Replicas) askLeaders(ctx context.Context, image *metadata.Image, logs []*stray) {
	// A request can name a partition only once, so a second log of a partition waits for the next review.
	byLeader := map[model.NodeID]map[model.Partition]*stray{}
	for _, s := range logs {
		t := image.TopicByID(s.topic)
		name, p := model.Partition{Topic: t.Name, Index: s.index}, t.Partitions[s.index]
		switch {
		case p.Leader == r.opts.Self:
			r.askOwnReplica(name, p.LeaderEpoch, s)
		case r.opts.SendToBroker == nil:
		case byLeader[p.Leader] == nil:
			byLeader[p.Leader] = map[model.Partition]*stray{name: s}
		default:
			byLeader[p.Leader][name] = s
		}
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for leader, some := range byLeader {
		asking.Go(func() { r.askLeader(ctx, image, leader, some) })
	}
	asking.Wait()
}

func (r *Replicas) askOwnReplica(p model.Partition, epoch model.Epoch, s *stray) {
	x, err := r.PartitionOf(s.topic, p)
	if err != nil {
		return
	}
	if end, err := x.EpochEnd(epoch, s.review.contents.lastEpoch); err == nil {
		s.review.leaderEnd, s.review.confirmedIn = end, epoch
	}
}

func (r *Replicas) askLeader(ctx context.Context, image *metadata.Image, leader model.NodeID, logs map[model.Partition]*stray) {
	epochOf := func(s *stray) model.Epoch { return image.TopicByID(s.topic).Partitions[s.index].LeaderEpoch }
	q, positions := wire.NewOffsetForLeaderEpochRequest(), map[string]int{}
	q.ReplicaID = int32(r.opts.Self)
	for name, s := range logs {
		if _, listed := positions[name.Topic]; !listed {
			positions[name.Topic] = len(q.Topics)
			wire.Extend(&q.Topics).Topic = name.Topic
		}
		p := wire.Extend(&q.Topics[positions[name.Topic]].Partitions)
		p.Partition, p.CurrentLeaderEpoch, p.LeaderEpoch = s.index, int32(epochOf(s)), int32(s.review.contents.lastEpoch)
	}
	response, err := peers.As[*wire.OffsetForLeaderEpochResponse](r.sendBulk(ctx, leader, q))
	if err != nil {
		r.opts.Log.Debug("cannot ask a leader about stray logs", "node", leader, "err", err)
		return
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if s := logs[model.Partition{Topic: t.Topic, Index: p.Partition}]; s != nil && p.ErrorCode == 0 {
				s.review.leaderEnd = partition.EpochEnd{Epoch: model.Epoch(p.LeaderEpoch), End: model.Offset(p.EndOffset)}
				s.review.confirmedIn = epochOf(s)
			}
		}
	}
}

// awaitsOwnReplica reports whether this node has a replica of a stray log's partition that does not hold the records
// below end durably yet. A leader vouches for their durability only to a node outside the ISR.
func (r *Replicas) awaitsOwnReplica(t *metadata.Topic, index int32, end model.Offset) bool {
	p := t.Partitions[index]
	if !slices.Contains(p.Replicas, r.opts.Self) {
		return false
	}
	x, err := r.PartitionOf(t.ID, model.Partition{Topic: t.Name, Index: index})
	return err != nil || !slices.Contains(p.ISR, r.opts.Self) || x.ConfirmDurable(end) != nil
}

// confirmedBy returns the offset up to which the leader has the log's records, or has deleted them by the topic's policy.
// leader is its response for the log's last epoch. If retention has deleted that epoch, it ends at the log start offset.
func (c *strayContents) confirmedBy(leader partition.EpochEnd, isCompacted bool, uncleanEpoch model.Epoch) model.Offset {
	// A leader that got its log from a compacted replica lacks the epochs whose records were all removed, and its other
	// epochs may seem to start later than they did. After an unclean election, that could hide a divergence.
	switch {
	case leader.Epoch == model.NoEpoch || leader.End < 0:
		return 0
	case isCompacted && uncleanEpoch <= c.lastEpoch:
		return min(leader.End, c.end)
	case isCompacted && leader.End > c.end:
		return 0
	}
	for _, e := range c.epochs {
		if e.Epoch > leader.Epoch {
			return min(leader.End, e.Start)
		}
	}
	return min(leader.End, c.end)
}
