package bridge

import (
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
)

// mapping is what a metadata image says of a mesh partition.
type mapping struct {
	rfc46.Partition
	topic model.TopicID
	index int32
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

	mu       sync.Mutex
	timeline rfc46.Timeline // When this leader published the records. Kafka producers may set any timestamp.
	gaps     rfc46.Ranges   // The skipped records that this leader has come across.
}

// isStored reports whether this node stores the partition's records.
func (p *meshPartition) isStored() bool { return p.replica != nil && !p.published && p.mayWrite }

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

// noteGap takes note that the log lacks the records in [from, to), so that heads do not offer them as copies.
func (p *meshPartition) noteGap(from, to uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gaps = p.gaps.Union(rfc46.Span(from, to))
}

func (p *meshPartition) gapsWithin(start, end uint64) rfc46.Ranges {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.gaps.Within(rfc46.Span(start, end))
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

// holding returns the records that the mesh can read, which are none unless this node leads.
func (p *meshPartition) holding() rfc46.Holding {
	s, err := p.replica.State(p.epoch)
	if err != nil {
		return rfc46.Holding{}
	}
	end := uint64(s.Readable(p.isolation()))
	start := min(uint64(s.Start), end)
	return rfc46.Holding{Start: start, End: end, Gaps: p.gapsWithin(start, end), Time: p.timeOf(end - 1)}
}

// table is the immutable set of the cluster's mesh partitions.
type table struct {
	image       *metadata.Image
	parts       []*meshPartition
	byPartition map[rfc46.Partition]*meshPartition
}

// next builds the table for an image. Partitions whose mappings have not changed are shared with t.
func (t *table) next(image *metadata.Image, o *Options) *table {
	n := &table{image: image, byPartition: map[rfc46.Partition]*meshPartition{}}
	controller.DafkaTopics(image, func(topic *metadata.Topic, producers []string) {
		m := mapping{topic: topic.ID, published: len(producers) == 0}
		m.Subject, m.mayRead, m.mayWrite = topic.Name, o.Allows(image, acl.Read, topic.Name), o.Allows(image, acl.Write, topic.Name)
		for i, p := range topic.Partitions {
			switch m.index, m.isLed = int32(i), p.Leader == o.Self; {
			case m.published:
				m.Address = rfc46.PublishedAddress(topic.ID, m.index)
			case i < len(producers) && controller.IsDafkaProducer(producers[i]):
				m.Address = producers[i]
			default:
				continue
			}
			n.add(m.withReplica(o), t)
		}
	})
	return n
}

func (m mapping) withReplica(o *Options) mapping {
	if !m.isLed {
		return m
	}
	if replica, err := o.Partition(m.topic, model.Partition{Topic: m.Subject, Index: m.index}); err == nil {
		m.replica = replica
		m.epoch, _ = replica.Epoch()
	}
	return m
}

func (t *table) add(m mapping, was *table) {
	p := was.byPartition[m.Partition]
	if p == nil || p.mapping != m {
		p = &meshPartition{mapping: m, subject: []byte(m.Subject), address: []byte(m.Address)}
	}
	t.parts, t.byPartition[m.Partition] = append(t.parts, p), p
}

func (t *table) has(p *meshPartition) bool { return t.byPartition[p.Partition] == p }

// ledButNotIn returns the partitions with a local replica that are in t, and gone or changed in other.
func (t *table) ledButNotIn(other *table) []*meshPartition {
	return slices.DeleteFunc(slices.Clone(t.parts), func(p *meshPartition) bool { return p.replica == nil || other.has(p) })
}
