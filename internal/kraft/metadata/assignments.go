package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// TargetReplicas returns the replicas that a partition has once a reassignment in progress completes.
func (p *Partition) TargetReplicas() []model.NodeID {
	if len(p.Removing) == 0 {
		return p.Replicas
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(n model.NodeID) bool { return slices.Contains(p.Removing, n) })
}

// assignment counts the partitions that have the same target replicas, in the same order.
type assignment struct {
	replicas   []model.NodeID
	partitions int
}

func lessAssignment(a, b *assignment) bool { return slices.Compare(a.replicas, b.replicas) < 0 }

// Assignments iterates over the distinct target replica lists, and how many partitions have each. A cluster of a few
// brokers has only a few such lists, however many partitions it has.
func (i *Image) Assignments(yield func(replicas []model.NodeID, partitions int) bool) {
	i.assignments.Scan(func(a *assignment) bool { return yield(a.replicas, a.partitions) })
}

// countAssignment queues a change of the number of partitions that have the target replicas of p.
func (b *builder) countAssignment(p *Partition, change int) {
	replicas, key := p.TargetReplicas(), make([]byte, 0, 32)
	for _, n := range replicas {
		key = binary.BigEndian.AppendUint32(key, uint32(n))
	}
	a := b.assigned[string(key)]
	if a == nil {
		if b.assigned == nil {
			b.assigned = map[string]*assignment{}
		}
		a = &assignment{replicas: replicas}
		b.assigned[string(key)] = a
	}
	a.partitions += change
}

// replacePartition replaces one of a topic's partitions. The builder must own the topic.
func (b *builder) replacePartition(t *Topic, index int, p *Partition) {
	if was := t.Partitions[index]; !slices.Equal(was.Replicas, p.Replicas) || !slices.Equal(was.Removing, p.Removing) {
		b.countAssignment(was, -1)
		b.countAssignment(p, 1)
	}
	t.Partitions[index] = p
}

// flushAssignments applies the queued changes.
func (b *builder) flushAssignments() {
	if len(b.assigned) == 0 {
		return
	}
	b.assignments = cloneTree(b.assignments)
	for _, a := range b.assigned {
		if was, ok := b.assignments.Get(a); ok {
			a.partitions += was.partitions
		}
		if a.partitions == 0 {
			b.assignments.Delete(a)
		} else {
			b.assignments.Set(a)
		}
	}
	b.assigned = nil
}
