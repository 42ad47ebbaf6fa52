package bridge

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
)

// mapping is what a metadata image says of a mesh partition.
type mapping struct {
	bridgestate.Placement
	// published is set if Kafka producers write the partition and the bridge publishes it. Otherwise a Dafka
	// producer writes it.
	published         bool
	mayRead, mayWrite bool // What the ACLs allow the mesh.

	isLed   bool                 // This node is the leader.
	replica *partition.Partition // Nil unless this node is the leader and its replica is available.
	epoch   model.Epoch          // The replica's leader epoch.
}

// meshPartition is a mesh partition for as long as its mapping stays the same.
type meshPartition struct {
	mapping
	subject, address []byte // The partition's topic and producer address as bytes, for use in messages.

	state  *bridgestate.Partition // Nil without a replica.
	memory atomic.Pointer[bridgestate.Memory]

	mu       sync.Mutex
	timeline rfc46.Timeline // When this leader published the records. Kafka producers may set any timestamp.

	epochs       epochCache
	leaderEpochs leaderEpochs
	hasBranch    atomic.Bool // A retirement has failed.
	// deletedBefore is the highest start that the cluster's other nodes have announced under the address.
	deletedBefore atomic.Uint64
}

func newMeshPartition(m mapping, saved metadata.DafkaHistory) *meshPartition {
	p := &meshPartition{mapping: m, subject: []byte(m.Subject), address: []byte(m.Address)}
	if p.replica != nil {
		p.state = bridgestate.NewPartition(m.Placement, m.epoch, replicaLog{p}, &p.memory, saved)
	}
	return p
}

// isStored reports whether this node stores the partition's records.
func (p *meshPartition) isStored() bool { return p.replica != nil && p.takesRecords() && p.mayWrite }

// takesRecords reports whether the partition is where a Dafka producer's new records go.
func (p *meshPartition) takesRecords() bool { return !p.published && p.Role == bridgestate.Current }

// isOutdated reports whether the replica may have changed without a new image.
func (p *meshPartition) isOutdated() bool {
	if p.replica == nil {
		return p.isLed
	}
	epoch, _ := p.replica.Epoch()
	return epoch != p.epoch
}

// noteEnd takes note that the records before end exist by now.
func (p *meshPartition) noteEnd(end uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timeline.Add(end, time.Now())
}

// timeOf returns a time by which a published record existed, or the zero time.
func (p *meshPartition) timeOf(sequence uint64) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.timeline.TimeOf(sequence)
}

func (p *meshPartition) markBefore(at time.Time) rfc46.Mark {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.timeline.Before(at)
}

// isolation returns the isolation level for mesh reads, which never see open transactions.
func (p *meshPartition) isolation() partition.Isolation {
	if p.published {
		return partition.ReadCommitted
	}
	return partition.ReadUncommitted
}

// table is the immutable set of the cluster's mesh partitions.
type table struct {
	image       *metadata.Image
	parts       []*meshPartition
	byPartition map[rfc46.Partition]*meshPartition   // It has no prefixes.
	prefixes    map[rfc46.Partition][]*meshPartition // In the order of their offsets.
	deletions   map[string]deletions                 // By topic name.
	percentFull int                                  // See [controller.DafkaPercentFull].
}

// next builds the table for an image. Partitions whose mappings have not changed are shared with t.
func (t *table) next(image *metadata.Image, o *Options) *table {
	n := &table{
		image: image, byPartition: map[rfc46.Partition]*meshPartition{}, prefixes: map[rfc46.Partition][]*meshPartition{},
		deletions: nextDeletions(t.deletions, image, o.clockOffset()), percentFull: controller.DafkaPercentFull(image, o.MaxPartitions),
	}
	controller.DafkaTopics(image, func(topic *metadata.Topic, producers []string) {
		m := mapping{published: len(producers) == 0}
		m.mayRead, m.mayWrite = o.Allows(image, acl.Read, topic.Name), o.Allows(image, acl.Write, topic.Name)
		if m.published {
			for i := range topic.Partitions {
				producers = append(producers, rfc46.PublishedAddress(topic.ID, int32(i)))
			}
		}
		for _, at := range bridgestate.Place(topic.Name, topic.ID, producers) {
			if int(at.Index) < len(topic.Partitions) && controller.IsDafkaProducer(at.Address) {
				m.Placement, m.isLed = at, topic.Partitions[at.Index].Leader == o.Self
				n.add(m.withReplica(o), t)
			}
		}
	})
	return n
}

func (m mapping) withReplica(o *Options) mapping {
	if !m.isLed {
		return m
	}
	if replica, err := o.Partition(m.TopicID, model.Partition{Topic: m.Subject, Index: m.Index}); err == nil {
		m.replica = replica
		m.epoch, _ = replica.Epoch()
	}
	return m
}

func (t *table) add(m mapping, was *table) {
	p := was.at(m.Partition, m.First)
	if p == nil || p.mapping != m {
		var saved metadata.DafkaHistory
		if m.replica != nil {
			saved = t.image.DafkaHistory(m.TopicID, m.Index)
		}
		p = newMeshPartition(m, saved)
	}
	t.parts = append(t.parts, p)
	if m.Role == bridgestate.Prefix {
		t.prefixes[m.Partition] = append(t.prefixes[m.Partition], p)
	} else {
		t.byPartition[m.Partition] = p
	}
}

// at returns the partition that is responsible for a record, or nil.
func (t *table) at(of rfc46.Partition, sequence uint64) *meshPartition {
	for _, p := range t.prefixes[of] {
		if sequence < p.Limit {
			return p
		}
	}
	return t.byPartition[of]
}

func (t *table) has(p *meshPartition) bool { return t.at(p.Partition, p.First) == p }

// ledButNotIn returns the partitions with a local replica that are in t, and gone or changed in other.
func (t *table) ledButNotIn(other *table) []*meshPartition {
	return slices.DeleteFunc(slices.Clone(t.parts), func(p *meshPartition) bool { return p.replica == nil || other.has(p) })
}
