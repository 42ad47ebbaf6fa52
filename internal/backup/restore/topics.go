package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxPartitions keeps a stray object's name from creating a topic that no node can hold.
	maxPartitions = 1 << 20
	// maxProducerID is above all ids that a cluster gives out. A client may make up a higher one.
	maxProducerID = 1 << 62
)

// topic is a topic of the new cluster.
type topic struct {
	name string
	id   model.TopicID
	// storageID is zero unless the topic is tiered.
	storageID  model.UUID
	settings   map[string]string
	partitions []partition
	// replicas is the old replication factor, or 0 if it is unknown.
	replicas int
	// replaces is set if the backup has another topic of this name.
	replaces bool
	// compacted is set if the records come from backups of the partitions.
	compacted bool
	// kept is nil unless the topic is deleted.
	kept *metadata.KeptTopic
}

// key returns the topic's unique name, which is also the one in its committed offsets.
func (t *topic) key() string {
	if t.kept != nil {
		return group.KeptName(t.id)
	}
	return t.name
}

// partition is what is left of a partition. The zero value is an empty one.
type partition struct {
	PartitionReport
	// lastEpoch is the highest leader epoch that is known to have been used.
	lastEpoch   model.Epoch
	maxProducer model.ProducerID
	// log is the backup of a compacted partition, or nil. logID may have a topic id from before an undelete.
	log   *backup.Log
	logID backup.LogID
	// The other fields come from the newest manifest, if there is one.
	topic, topicID string
	uploadedAt     int64
}

func (p *partition) newEpoch() model.Epoch { return p.lastEpoch + remote.TakeoverEpochGap }

// readTopics combines the topics of the backup with the segments in the store.
func (p *Plan) readTopics(ctx context.Context) error {
	stored, err := readPartitions(ctx, p.opts)
	if err != nil {
		return err
	}
	for _, partitions := range stored {
		for _, part := range partitions {
			p.noteWrite(part.uploadedAt)
		}
	}
	topics, err := topicsOf(p.old)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if t.name != metadata.TransactionsTopic { // No transaction survives, and the first producer creates the topic again.
			t.setRecords(stored[t.storageID])
			p.topics[t.key()] = t
		}
	}
	for _, t := range p.old.RemoteTopics() {
		delete(stored, t.StorageID)
	}
	for _, id := range slices.SortedFunc(maps.Keys(stored), func(a, b model.UUID) int { return slices.Compare(a[:], b[:]) }) {
		p.addNewerTopic(id, stored[id])
	}
	for _, t := range p.topics {
		if err := controller.CheckName(t.name); err != nil { // The name becomes a directory.
			return fmt.Errorf("%w: %w", backup.ErrCorrupt, err)
		}
	}
	return nil
}

// setRecords gives the topic the records of its storage id, and the partitions that were added after the backup.
func (t *topic) setRecords(stored []partition) {
	for i, p := range stored {
		if i == len(t.partitions) {
			t.partitions = append(t.partitions, p)
		}
		p.lastEpoch = max(p.lastEpoch, t.partitions[i].lastEpoch)
		t.partitions[i] = p
	}
}

func (t *topic) hasRecords() bool {
	return slices.ContainsFunc(t.partitions, func(p partition) bool { return p.Start < p.End })
}

// addNewerTopic adds a topic that was created or became tiered after the backup. Objects that are older than the backup and
// unknown to it are late writes of a deleted topic.
func (p *Plan) addNewerTopic(storageID model.UUID, stored []partition) {
	newest := slices.MaxFunc(stored, func(a, b partition) int { return cmp.Compare(a.uploadedAt, b.uploadedAt) })
	id, err := model.ParseUUID(newest.topicID)
	t, sameID := p.topics[newest.topic], p.old.TopicByID(id)
	switch {
	case newest.topic == "":
		return // There are no records.
	case err != nil || newest.uploadedAt < p.Report.MetadataTime.UnixMilli() || t != nil && t.hasRecords() ||
		sameID != nil && sameID.Name != newest.topic || metadata.IsInternalTopic(newest.topic):
		p.warn("left out the records of topic %s below %s, which the metadata backup does not name; 'barnabas log dump' reads them",
			newest.topic, remote.TopicPrefix(storageID))
		return
	case t == nil || t.id != id:
		t = &topic{name: newest.topic, id: id, replaces: t != nil}
	}
	// The topic's retention is unknown, and the default could delete its records at once.
	t.set("remote.storage.enable", "true")
	t.set("cleanup.policy", "delete")
	t.set("retention.ms", "-1")
	t.set("retention.bytes", "-1")
	t.set("retention.topic.bytes", "-1")
	t.storageID, p.topics[t.name] = storageID, t
	t.setRecords(stored)
	p.warn("topic %s was created or became tiered after the metadata backup: it has unlimited retention now; check its settings and its number of partitions", t.name)
}

// readPartitions returns the partitions of each storage id in the store, by index.
func readPartitions(ctx context.Context, o Options) (map[model.UUID][]partition, error) {
	list, err := remote.Partitions(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(p remote.Partition) bool { return p.Index < 0 || p.Index >= maxPartitions || p.StorageID.IsZero() })
	read := make([]partition, len(list))
	err = forEach(ctx, len(list), func(ctx context.Context, i int) (err error) {
		if read[i], err = readPartition(ctx, list[i]); errors.Is(err, remote.ErrCorrupt) {
			return fmt.Errorf("%w; to restore without that segment, delete its manifest", err)
		}
		return err
	})
	stored := map[model.UUID][]partition{}
	for i, p := range list {
		all := stored[p.StorageID]
		all = append(all, make([]partition, max(0, int(p.Index)+1-len(all)))...)
		all[p.Index], stored[p.StorageID] = read[i], all
	}
	return stored, err
}

func readPartition(ctx context.Context, objects remote.Partition) (p partition, err error) {
	l, err := objects.Lineage(ctx)
	if err != nil {
		return p, err
	}
	p.Start, p.End, p.lastEpoch = l.History.Start, l.History.End, max(0, l.HighestWriter)
	if l.Newest == nil {
		return p, nil
	}
	p.topic, p.topicID, p.uploadedAt = l.Newest.Topic, l.Newest.TopicID, l.Newest.UploadedAt
	next := p.Start
	for _, piece := range l.Chain {
		if piece.From > next {
			p.Gaps = append(p.Gaps, Gap{next, piece.From})
		}
		if next = piece.To; piece.MaxTimestamp > p.Newest.UnixMilli() {
			p.Newest = time.UnixMilli(min(piece.MaxTimestamp, maxTimestamp)).UTC()
		}
	}
	if l.Producers == nil {
		return p, nil
	}
	producers := producerstate.New(producerstate.Options{})
	if err := producers.Load(l.Producers); err != nil {
		return p, fmt.Errorf("%w: the producer snapshot of %s%s: %w", remote.ErrCorrupt, objects.Prefix(), l.Newest.Name, err)
	}
	for _, producer := range producers.Active() {
		if producer.ID < maxProducerID {
			p.maxProducer = max(p.maxProducer, producer.ID)
		}
	}
	return p, nil
}

// maxTimestamp is the end of the year 9999, beyond which JSON has no dates. Producers choose their timestamps.
const maxTimestamp = 253402300799999
