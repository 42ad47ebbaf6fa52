package group_test

import (
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/wire"
)

// A member returns the request for the coordinator, receives the response, and takes its partitions.
func ExampleMember() {
	now := time.Now()
	m := group.New(group.Options{Group: "castle", ID: "me", Protocol: group.Consumer}, now)
	m.Subscribe([]string{"letters"})
	m.Poll(now, true)

	ask := m.Next(now).Request.(*wire.ConsumerGroupHeartbeatRequest)
	fmt.Println(ask.GroupID, ask.MemberEpoch, ask.SubscribedTopicNames)

	id := wire.UUID{1}
	response := wire.NewConsumerGroupHeartbeatResponse()
	response.MemberEpoch, response.HeartbeatIntervalMs = 1, 5000
	response.Assignment = &wire.ConsumerGroupHeartbeatResponseAssignment{
		TopicPartitions: []wire.ConsumerGroupHeartbeatResponseTopicPartitions{{TopicID: id, Partitions: []int32{0, 1}}},
	}
	m.Answer(now, response, nil)
	m.Know(now, []group.Topic{{Name: "letters", ID: id, Partitions: 2}})
	for _, p := range m.Take() {
		fmt.Println(p.Topic, p.Index)
	}
	// Output:
	// castle 0 [letters]
	// letters 0
	// letters 1
}
