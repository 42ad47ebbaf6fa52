// Package assign implements the server-side assignors of Kafka's group coordinator: uniform and range for consumer groups
// (KIP-848), simple for share groups and sticky for streams groups. As in Kafka 4.4, none is rack-aware. The package
// knows nothing of group state or of how an assignment is applied.
package assign

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// Topic is a subset of one topic's partitions, in ascending order.
type Topic struct {
	ID         model.TopicID
	Partitions []int32
}

// Assignment is a member's partitions, sorted by topic ID, without empty topics. It is immutable.
type Assignment []Topic

// Member is a group member and its previous assignment.
type Member struct {
	ID string
	// Instance is the group.instance.id of a static member, or "" for a dynamic member.
	Instance string
	// Topics are the subscribed topics, sorted and unique. Members with the same subscription may share the slice.
	Topics   []model.TopicID
	Previous Assignment
}

// Group is the input of an assignor.
type Group struct {
	// Members are in the order of their ids.
	Members []Member
	// Homogeneous means that all members subscribe to the same topics.
	Homogeneous bool
	// Partitions tells how many partitions a topic has.
	Partitions func(model.TopicID) int
}

// Compare orders topic ids.
func Compare(a, b model.TopicID) int { return bytes.Compare(a[:], b[:]) }

// Of returns the partitions of a topic.
func (a Assignment) Of(id model.TopicID) []int32 {
	if i, ok := slices.BinarySearchFunc(a, id, func(t Topic, id model.TopicID) int { return Compare(t.ID, id) }); ok {
		return a[i].Partitions
	}
	return nil
}

// Count is the number of partitions.
func (a Assignment) Count() (n int) {
	for i := range a {
		n += len(a[i].Partitions)
	}
	return n
}

// Equal reports whether two assignments are the same partitions.
func (a Assignment) Equal(b Assignment) bool {
	return slices.EqualFunc(a, b, func(x, y Topic) bool { return x.ID == y.ID && slices.Equal(x.Partitions, y.Partitions) })
}

// partition identifies a partition by its topic's index in the ownerTable and its partition number.
type partition struct {
	topic int
	n     int32
}

// ownerTable maps each partition of a group's topics to its owner.
type ownerTable struct {
	group  *Group
	ids    []model.TopicID
	index  map[model.TopicID]int
	owners [][]int32 // By topic and partition: the member's index, or noOwner.
	sizes  []int     // How many partitions each member owns.
}

const noOwner = -1

func newOwnerTable(g *Group) *ownerTable {
	t := &ownerTable{group: g, index: map[model.TopicID]int{}, sizes: make([]int, len(g.Members))}
	for i := range g.Members {
		if i > 0 && g.Homogeneous {
			break
		}
		for _, id := range g.Members[i].Topics {
			if _, ok := t.index[id]; !ok {
				t.index[id] = 0
				t.ids = append(t.ids, id)
			}
		}
	}
	slices.SortFunc(t.ids, Compare)
	for i, id := range t.ids {
		t.index[id] = i
		owners := make([]int32, max(0, g.Partitions(id)))
		for p := range owners {
			owners[p] = noOwner
		}
		t.owners = append(t.owners, owners)
	}
	return t
}

// assign makes a member the owner of a partition.
func (t *ownerTable) assign(p partition, member int) {
	if old := t.owners[p.topic][p.n]; old != noOwner {
		t.sizes[old]--
	}
	t.owners[p.topic][p.n] = int32(member)
	t.sizes[member]++
}

// eachRetainable calls each for the previous partitions that a member may keep: those that exist, are subscribed to, and have
// no owner yet.
func (t *ownerTable) eachRetainable(member int, wants func(topic int) bool, each func(partition)) {
	for _, topic := range t.group.Members[member].Previous {
		i, ok := t.index[topic.ID]
		if !ok || !wants(i) {
			continue
		}
		for _, n := range topic.Partitions {
			if n >= 0 && int(n) < len(t.owners[i]) && t.owners[i][n] == noOwner {
				each(partition{i, n})
			}
		}
	}
}

// unassigned returns the unassigned partitions in order.
func (t *ownerTable) unassigned() (list []partition) {
	for i, owners := range t.owners {
		for n, owner := range owners {
			if owner == noOwner {
				list = append(list, partition{i, int32(n)})
			}
		}
	}
	return list
}

// assignments converts the table to one assignment per member.
func (t *ownerTable) assignments() []Assignment {
	out := make([]Assignment, len(t.group.Members))
	for i, id := range t.ids {
		for n, owner := range t.owners[i] {
			if owner == noOwner {
				continue
			}
			a := out[owner]
			if len(a) == 0 || a[len(a)-1].ID != id {
				a = append(a, Topic{ID: id})
			}
			last := &a[len(a)-1]
			last.Partitions = append(last.Partitions, int32(n))
			out[owner] = a
		}
	}
	return out
}

// rangeOrder returns member indexes in the range assignor's order: static members by instance ID, then the others.
func rangeOrder(members []Member) []int {
	list := make([]int, len(members))
	for i := range list {
		list[i] = i
	}
	slices.SortStableFunc(list, func(i, j int) int {
		a, b := &members[i], &members[j]
		switch {
		case a.Instance != "" && b.Instance != "":
			return strings.Compare(a.Instance, b.Instance)
		case a.Instance != "":
			return -1
		case b.Instance != "":
			return 1
		}
		return cmp.Compare(i, j)
	})
	return list
}
