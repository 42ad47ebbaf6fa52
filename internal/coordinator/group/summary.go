package group

import (
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Summarize is an input that asks for the shard's [*Summary].
type Summarize struct{}

// Summary is what monitoring needs of a shard's groups. Each scrape makes one, so it is far more compact than the
// responses to ListGroups and OffsetFetch, and its lists are in no particular order.
type Summary struct {
	Counts map[TypeAndState]int64
	// ShareGroups are missing from Topics, because the share coordinator has their positions.
	ShareGroups []string
	Topics      []TopicPositions
}

// TypeAndState are a group's type and state, as ListGroups names them.
type TypeAndState struct{ Type, State string }

// TopicPositions are a group's positions in the partitions of one topic that are assigned or have a committed offset.
// The topic and the partitions need not exist.
type TopicPositions struct {
	Group, Topic string
	Positions    []Position
}

// Position is where a group resumes reading a partition.
type Position struct {
	Partition int32
	Offset    model.Offset // The committed offset, or model.NoOffset.
}

func (m *Machine) summarize() *Summary {
	topics := 0
	for _, g := range m.groups {
		topics += len(g.offsets)
	}
	s := &Summary{Counts: map[TypeAndState]int64{}, Topics: make([]TopicPositions, 0, topics)}
	for _, g := range m.groups {
		listed := m.protocolOf(g).listing(g)
		s.Counts[TypeAndState{listed.GroupType, listed.GroupState}]++
		if g.share != nil {
			s.ShareGroups = append(s.ShareGroups, g.id)
		} else {
			s.Topics = m.appendPositions(s.Topics, g)
		}
	}
	return s
}

func (m *Machine) appendPositions(all []TopicPositions, g *group) []TopicPositions {
	uncommitted := map[string][]int32{}
	m.eachAssigned(g, func(topic string, index int32) {
		if c := g.offsets.get(topic, index); c == nil || c.offset < 0 {
			uncommitted[topic] = append(uncommitted[topic], index)
		}
	})
	for topic, t := range g.offsets {
		if isKeptName(topic) {
			continue
		}
		all = append(all, TopicPositions{g.id, topic, positionsOf(t.list, uncommitted[topic])})
		delete(uncommitted, topic)
	}
	for topic, partitions := range uncommitted {
		all = append(all, TopicPositions{g.id, topic, positionsOf(nil, partitions)})
	}
	return all
}

func positionsOf(committed []committedOffset, uncommitted []int32) []Position {
	positions := make([]Position, 0, len(committed)+len(uncommitted))
	for i := range committed {
		if c := &committed[i]; c.offset >= 0 {
			positions = append(positions, Position{c.partition, model.Offset(c.offset)})
		}
	}
	slices.Sort(uncommitted)
	for _, index := range slices.Compact(uncommitted) {
		positions = append(positions, Position{index, model.NoOffset})
	}
	return positions
}
