package group

import (
	"github.com/barnabas-log/barnabas/model"
)

// AssignedPartitions is an input that asks which partitions are assigned to the members of the shard's groups. The
// reply is an [Assignments].
type AssignedPartitions struct{}

// Assignments are the assigned partitions by group, in no particular order. Share groups are left out. A classic
// group's leader can assign any partition, also twice or one that does not exist.
type Assignments map[string][]model.Partition

func (m *Machine) assignments() Assignments {
	all := Assignments{}
	for id, g := range m.groups {
		add := func(topic string, index int32) {
			all[id] = append(all[id], model.Partition{Topic: topic, Index: index})
		}
		switch {
		case g.consumer != nil:
			m.consumer.eachAssigned(g.consumer, add)
		case g.streams != nil:
			g.streams.eachAssigned(add)
		case g.classic != nil:
			g.classic.eachAssigned(add)
		}
	}
	return all
}

func (m *consumerManager) eachAssigned(c *consumerGroup, visit func(topic string, index int32)) {
	for _, member := range c.members {
		for _, t := range m.describeOwned(member) {
			for _, index := range t.Partitions {
				visit(t.TopicName, index)
			}
		}
	}
}

// eachAssigned visits the input partitions of the active tasks.
func (c *streamsGroup) eachAssigned(visit func(topic string, index int32)) {
	if c.topology == nil {
		return
	}
	inputs := map[string][]string{}
	for _, s := range c.topology.Sorted() {
		inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], s.SourceTopics...)
		for _, t := range s.RepartitionSourceTopics {
			inputs[s.SubtopologyID] = append(inputs[s.SubtopologyID], t.Name)
		}
	}
	for _, member := range c.members {
		for _, task := range member.assigned.Active {
			for _, topic := range inputs[task.Subtopology] {
				visit(topic, task.Partition)
			}
		}
	}
}

func (c *classicGroup) eachAssigned(visit func(topic string, index int32)) {
	if c.protocolType != "consumer" {
		return
	}
	for _, member := range c.members {
		a, ok := readAssignment(member.assignment)
		if !ok {
			continue
		}
		for _, t := range a.AssignedPartitions {
			for _, index := range t.Partitions {
				visit(t.Topic, index)
			}
		}
	}
}
