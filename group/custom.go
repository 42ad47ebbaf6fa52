package group

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// AssignFunc is a custom assignor of the classic protocol, with eager rebalancing. The group leader calls it, and it
// returns the id of the member that gets each partition of the topics. That member must subscribe to the topic.
//
// Members are sorted by instance id and then by member id, and topics by name. The function must return quickly, and
// must not call the consumer. After an error, the leader reports it and tries again.
type AssignFunc func(members []Subscription, topics []Topic) (owners map[model.Partition]string, err error)

// Subscription describes a member to an [AssignFunc].
type Subscription struct {
	MemberID string
	// InstanceID and Rack are empty if the member has none.
	InstanceID, Rack string
	Topics           []string
}

// assign returns each member's assignment, unless a partition would not be consumed.
func (f AssignFunc) assign(members []subscriber, topics []Topic) ([][]topicPartition, error) {
	var described []Subscription
	indexOf := map[string]int{}
	for _, i := range orderOf(members) {
		m := &members[i]
		described, indexOf[m.id] = append(described, Subscription{m.id, m.instance, m.rack, slices.Clone(m.topics)}), i
	}
	owners, err := f(described, slices.Clone(topics))
	if err != nil {
		return nil, err
	}
	assignments := make([][]topicPartition, len(members))
	for _, t := range topics {
		for index := range t.Partitions {
			p := model.Partition{Topic: t.Name, Index: index}
			i, known := indexOf[owners[p]]
			if !known || !slices.Contains(members[i].topics, t.Name) {
				return nil, fmt.Errorf("%s is assigned to %q: want a member that subscribes to the topic", p, owners[p])
			}
			assignments[i] = append(assignments[i], topicPartition{t.Name, index})
		}
	}
	return assignments, nil
}
