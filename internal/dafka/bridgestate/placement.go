package bridgestate

import (
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
)

// Role is what a Kafka partition has of a mesh partition.
type Role int8

// A retired partition may be both a prefix and a branch.
const (
	Current Role = iota // It takes the new records.
	Prefix              // It is retired, and has records before those of the current one.
	Branch              // It is retired, and the mesh partition is its branch.
)

// Placement says which records of a mesh partition a Kafka partition has.
type Placement struct {
	rfc46.Partition
	TopicID model.TopicID
	Index   int32
	Role    Role
	// First and Limit bound the offsets that the Kafka partition has under this address. Only a prefix has a limit.
	First, Limit uint64
	Parent       rfc46.EpochID // The epoch of the record before First, if a retired partition has that.
}

// Place returns what the entries in a topic's list of producers stand for, in their order.
func Place(topic string, id model.TopicID, entries []string) (all []Placement) {
	limits, parents := map[rfc46.Partition]uint64{}, map[rfc46.Partition]rfc46.EpochID{}
	afterPrefixes := func(p rfc46.Partition) uint64 {
		_, first := p.Origin()
		return max(first, limits[p])
	}
	for i, entry := range entries {
		add := func(at Placement) {
			at.TopicID, at.Index = id, int32(i)
			all = append(all, at)
		}
		p, isRetired := rfc46.ParseEntry(topic, entry)
		if !isRetired {
			add(Placement{Partition: p, First: afterPrefixes(p), Parent: parents[p]})
			continue
		}
		origin, from := p.Origin()
		parents[origin] = parentOf(p)
		if first := afterPrefixes(origin); first < from {
			limits[origin] = from
			add(Placement{Partition: origin, Role: Prefix, First: first, Limit: from})
		}
		if !isLostAtSource(p) {
			add(Placement{Partition: p, Role: Branch, First: from})
		}
	}
	return all
}

// OffersRecords reports whether a message is a reason to give its producer a partition. One from another node of the cluster is
// not: the topic has just been created or deleted.
func OffersRecords(m *rfc46.Message, cluster string) bool {
	if d := m.Detail; d != nil && d.Store != "" && (d.Store == cluster || d.Start > m.Sequence) {
		return false
	}
	return m.Kind.HasContent() || m.Kind == rfc46.Head || m.Kind == rfc46.DirectHead
}
