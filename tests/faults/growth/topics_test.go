//go:build integration

package growth

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/many"
)

const (
	maxPerCreate = 10_000 // The number of partitions that one request may create.
	perTopic     = 1000
)

func topicName(i int) string { return fmt.Sprintf("topic-%d", i) }

// create makes n topics, as many in each request as it may.
func create(s *fixture, n, partitions int) {
	for i := 0; i < n; {
		var names []string
		for ; i < n && (len(names)+1)*partitions <= maxPerCreate; i++ {
			names = append(names, topicName(i))
		}
		made, err := s.adm.CreateTopics(s.ctx, int32(partitions), 1, nil, names...)
		s.must(err)
		s.must(made.Error())
	}
}

func makePartitions(s *fixture, n int) { create(s, n/perTopic, perTopic) }

// writeTopics leaves a record in each topic.
func writeTopics(s *fixture, n int) {
	topics := many.New(s.kgo, n)
	s.must(topics.Create(s.ctx, many.MaxPerCreate))
	s.must(topics.Write(s.ctx))
}

func readTopics(s *fixture, n int) {
	checkLeaders(s, n)
	s.must(many.New(s.kgo, n).Read(s.ctx, 0))
}

func checkLeaders(s *fixture, n int) {
	topics, err := s.adm.ListTopics(s.ctx)
	s.must(err)
	led := 0
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if p.Leader >= 0 && p.Err == nil {
			led++
		}
	})
	if led != n {
		s.Errorf("%d partitions have a leader", led)
	}
}

func checkPartitions(s *fixture, n int) { checkLeaders(s, n/perTopic*perTopic) }

// member is a member of a KIP-848 consumer group.
type member struct {
	id       string
	epoch    int32
	assigned []kmsg.ConsumerGroupHeartbeatRequestTopic
}

// isCoordinatorStarting reports whether a client would retry.
func isCoordinatorStarting(code int16) bool {
	return code == kerr.CoordinatorLoadInProgress.Code || code == kerr.CoordinatorNotAvailable.Code
}

// heartbeat sends a heartbeat, and takes what is assigned.
func (m *member) heartbeat(s *fixture) error {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Group, q.MemberID, q.MemberEpoch, q.Topics = "g", m.id, m.epoch, m.assigned
	if m.epoch == 0 {
		expression := "topic-.*"
		q.RebalanceTimeoutMillis, q.SubscribedTopicRegex, q.Topics = 300_000, &expression, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	r, err := q.RequestWith(s.ctx, s.kgo)
	for ; err == nil && isCoordinatorStarting(r.ErrorCode); r, err = q.RequestWith(s.ctx, s.kgo) {
		time.Sleep(10 * time.Millisecond)
	}
	s.must(err)
	if r.ErrorCode != 0 {
		return kerr.ErrorForCode(r.ErrorCode)
	}
	m.epoch = r.MemberEpoch
	if r.Assignment != nil {
		m.assigned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range r.Assignment.Topics {
			m.assigned = append(m.assigned, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
		}
	}
	return nil
}

// maxAssignedTopics is the number of topics that fit into one member's assignment; see docs/compatibility.md.
const maxAssignedTopics = 35_000

// subscribe subscribes with a regular expression that matches all topics. A second member joins if the assignment is
// too large for one.
func subscribe(s *fixture, n int) {
	create(s, n, 1)
	a, b := &member{id: "a"}, &member{id: "b"}
	for len(a.assigned)+len(b.assigned) < n {
		switch err := a.heartbeat(s); {
		case errors.Is(err, kerr.UnknownServerError) && n > maxAssignedTopics && b.epoch == 0:
			s.must(b.heartbeat(s))
		case err != nil:
			s.Fatal(err)
		case b.epoch > 0:
			s.must(b.heartbeat(s))
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func checkSubscribed(s *fixture, n int) {
	q := kmsg.NewPtrConsumerGroupDescribeRequest()
	q.Groups = []string{"g"}
	r, err := q.RequestWith(s.ctx, s.kgo)
	for ; err == nil && isCoordinatorStarting(r.Groups[0].ErrorCode); r, err = q.RequestWith(s.ctx, s.kgo) {
		time.Sleep(10 * time.Millisecond)
	}
	s.must(err)
	has := 0
	for _, m := range r.Groups[0].Members {
		has += len(m.Assignment.TopicPartitions)
	}
	if has != n {
		s.Errorf("the group has %d topics: %v", has, kerr.ErrorForCode(r.Groups[0].ErrorCode))
	}
}
