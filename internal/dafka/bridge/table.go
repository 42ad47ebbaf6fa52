package bridge

import (
	"encoding/binary"
	"encoding/hex"
	"strings"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// meshPartition maps a mesh partition to a local topic partition.
type meshPartition struct {
	rfc46.Partition
	replica *partition.Partition // Nil while the replica is unavailable.
	topic   model.TopicID
	index   int32
	// published is set if Kafka producers write the partition and the bridge publishes it. Otherwise a Dafka
	// producer writes it.
	published bool

	subject, address []byte // The partition's topic and producer address as bytes, for use in messages.
}

// same reports whether p and q are the same mapping.
func (p *meshPartition) same(q *meshPartition) bool {
	return p.Partition == q.Partition && p.replica == q.replica && p.topic == q.topic && p.index == q.index && p.published == q.published
}

// isolation returns the isolation level for mesh reads, which never see open transactions.
func (p *meshPartition) isolation() partition.Isolation {
	if p.published {
		return partition.ReadCommitted
	}
	return partition.ReadUncommitted
}

// offsetRange returns the offset range that the mesh can read.
func (p *meshPartition) offsetRange() (start, end uint64) {
	s, err := p.replica.State(model.NoEpoch)
	if err != nil {
		return 0, 0
	}
	return uint64(s.Start), uint64(s.Readable(p.isolation()))
}

// table is the immutable set of mesh partitions in a metadata image.
type table struct {
	parts       []*meshPartition // Indexes are stable across tables unless rebuilt is set.
	byPartition map[rfc46.Partition]*meshPartition
	// rebuilt is set if parts of the previous table were removed or replaced.
	rebuilt bool
}

// newTable builds the table for an image. find returns this node's replicas.
func newTable(was *table, image *metadata.Image, self model.NodeID, find func(model.TopicID, model.Partition) (*partition.Partition, error)) *table {
	wanted := map[rfc46.Partition]*meshPartition{}
	var order []*meshPartition
	controller.DafkaTopics(image, func(t *metadata.Topic, producers []string) {
		for i, p := range t.Partitions {
			if p.Leader != self || len(producers) > 0 && i >= len(producers) {
				continue
			}
			x := &meshPartition{topic: t.ID, index: int32(i), published: len(producers) == 0}
			x.Subject, x.Address = t.Name, Address(t.ID, int32(i))
			if !x.published {
				x.Address = producers[i]
			}
			x.subject, x.address = []byte(x.Subject), []byte(x.Address)
			x.replica, _ = find(t.ID, model.Partition{Topic: t.Name, Index: int32(i)}) // Offline replicas are not served.
			wanted[x.Partition] = x
			order = append(order, x)
		}
	})
	return was.next(wanted, order)
}

// next returns the table that replaces t and contains the partitions in wanted.
func (t *table) next(wanted map[rfc46.Partition]*meshPartition, order []*meshPartition) *table {
	n := &table{byPartition: wanted}
	for _, p := range t.parts {
		x := wanted[p.Partition]
		if x == nil || !x.same(p) {
			n.rebuilt = true
			break
		}
	}
	if n.rebuilt {
		n.parts = order
		return n
	}
	n.parts = append(n.parts, t.parts...)
	for _, p := range t.parts {
		wanted[p.Partition] = p
	}
	for _, p := range order {
		if wanted[p.Partition] == p {
			n.parts = append(n.parts, p)
		}
	}
	return n
}

// Address returns the producer address under which a topic partition is published: the topic ID with the partition
// number XORed into its last bytes, in the C implementation's format. It is the same on every node for the topic's
// lifetime.
func Address(topic model.TopicID, index int32) string {
	last := topic[len(topic)-4:]
	binary.BigEndian.PutUint32(last, binary.BigEndian.Uint32(last)^uint32(index))
	return strings.ToUpper(hex.EncodeToString(topic[:]))
}
