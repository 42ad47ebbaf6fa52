package kafkaapi

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// invalidLowWatermark is the low watermark of a partition with an error.
const invalidLowWatermark = -1

// trim is one partition of a DeleteRecords request, and its result.
type trim struct {
	partition model.Partition
	topic     int // The index of its topic.
	to        model.Offset
	start     model.Offset
	replica   *partition.Partition // Set once it is trimmed.
	err       error
}

// deleteRecords advances log start offsets (KIP-107). It responds once they are durable on the leader and the
// followers. If a partition appears more than once, the last offset applies.
func (s *session) deleteRecords(c *call, q *wire.DeleteRecordsRequest) wire.Response {
	trims, topics := trimsOf(q)
	image := s.opts.Metadata.Image()
	patience := min(max(leastCommitWait, time.Duration(q.TimeoutMs)*time.Millisecond), adminTimeout)
	for i := range trims {
		if !s.mayTopic(c, acl.Delete, trims[i].partition.Topic) {
			trims[i].err = wire.TopicAuthorizationFailed
		}
	}
	late := s.awaitCommitted(s.trimsUncommitted(image, trims), patience)
	var moved []model.Partition
	for i := range trims {
		t := &trims[i]
		if t.err != nil {
			continue
		}
		if t.start, t.err = s.trim(image.Topic(t.partition.Topic), t, late); t.err == nil {
			moved = append(moved, t.partition)
		}
	}
	s.keepStarts(trims, moved)
	s.awaitFollowerStarts(trims, patience-s.opts.Now().Sub(c.began))
	r := wire.NewDeleteRecordsResponse()
	answers := make([]int, topics) // By topic: its index in the response plus one.
	for i := range trims {
		t := &trims[i]
		if answers[t.topic] == 0 {
			wire.Extend(&r.Topics).Name = t.partition.Topic
			answers[t.topic] = len(r.Topics)
		}
		x := wire.Extend(&r.Topics[answers[t.topic]-1].Partitions)
		x.PartitionIndex, x.LowWatermark, x.ErrorCode = t.partition.Index, int64(t.start), s.codeOf(t.err, c)
		if t.err != nil {
			x.LowWatermark = invalidLowWatermark
		}
	}
	return r
}

// trimsOf lists the partitions of a request, and counts their topics.
func trimsOf(q *wire.DeleteRecordsRequest) (trims []trim, topics int) {
	var names places[string]
	var seen places[mention]
	for i := range q.Topics {
		t := &q.Topics[i]
		topic, _ := names.at(t.Name)
		for _, p := range t.Partitions {
			at, isNew := seen.at(mention{int32(topic), p.PartitionIndex})
			if isNew {
				trims = append(trims, trim{partition: model.Partition{Topic: t.Name, Index: p.PartitionIndex}, topic: topic})
			}
			trims[at].to = model.Offset(p.Offset)
		}
	}
	return trims, names.n
}

// trimsUncommitted lists the partitions where more is to be deleted than is
// committed.
func (s *session) trimsUncommitted(image *metadata.Image, trims []trim) (all []uncommitted) {
	for i := range trims {
		t := &trims[i]
		if t.err != nil {
			continue
		}
		if replica, err := s.replicaOf(image.Topic(t.partition.Topic), t.partition.Index); err == nil {
			all = addUncommitted(all, replica, t.to)
		}
	}
	return all
}

func (s *session) trim(topic *metadata.Topic, t *trim, late map[*partition.Partition]bool) (model.Offset, error) {
	replica, err := s.replicaOf(topic, t.partition.Index)
	switch {
	case err != nil:
		return model.NoOffset, err
	case controller.IsInternalTopic(topic.Name):
		return model.NoOffset, wire.InvalidTopicException
	case late[replica]:
		return model.NoOffset, wire.RequestTimedOut
	}
	t.replica = replica
	return replica.DeleteRecords(t.to)
}

// startPoll is how often DeleteRecords checks the followers' log start offsets.
const startPoll = 5 * time.Millisecond

// awaitFollowerStarts waits until no failover can bring the deleted records back. A partition for
// which that takes too long gets REQUEST_TIMED_OUT; its deletion still takes effect.
func (s *session) awaitFollowerStarts(trims []trim, timeout time.Duration) {
	began := s.opts.Now()
	defer func() { s.call.idle += s.opts.Now().Sub(began) }()
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	poll := time.NewTicker(startPoll)
	defer poll.Stop()
	for i := range trims {
		for t := &trims[i]; t.err == nil; {
			var done bool
			if done, t.err = t.replica.LogStartReplicated(t.start); done || t.err != nil {
				break
			}
			select {
			case <-poll.C:
			case <-ctx.Done():
				t.err = wire.RequestTimedOut
			}
		}
	}
}

// keepStarts makes the new log start offsets durable.
func (s *session) keepStarts(trims []trim, moved []model.Partition) {
	if len(moved) == 0 {
		return
	}
	errs := s.opts.Disks.PersistLogStarts(moved)
	for i := range trims {
		if trims[i].err == nil {
			trims[i].err, errs = errs[0], errs[1:]
		}
	}
}
