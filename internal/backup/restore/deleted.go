package restore

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// A deleted topic that the backup keeps may have been undeleted after the backup. The new cluster therefore keeps it too,
// and without a deadline, so that only an operator erases its records.

// topicsOf returns the topics of a metadata backup, including the deleted ones that are kept, without their records.
func topicsOf(image *metadata.Image) (all []*topic, _ error) {
	add := func(from *metadata.Image, old *metadata.Topic, kept *metadata.KeptTopic) {
		t := &topic{name: old.Name, id: old.ID, kept: kept, storageID: image.StorageID(old.ID), partitions: make([]partition, len(old.Partitions))}
		t.settings = from.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: old.Name})
		for i, part := range old.Partitions {
			t.partitions[i].lastEpoch, t.replicas = part.LeaderEpoch, max(t.replicas, part.ReplicationFactor())
		}
		all = append(all, t)
	}
	image.Topics("", func(t *metadata.Topic) bool {
		add(image, t, nil)
		return true
	})
	for _, k := range image.KeptTopics() {
		was, err := k.Image()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", backup.ErrCorrupt, err)
		}
		add(was, was.TopicByID(k.ID), k)
	}
	return all, nil
}

// selectDeleted drops the deleted topics whose records were only on the lost disks, and names the others.
func (p *Plan) selectDeleted() {
	maps.DeleteFunc(p.topics, func(_ string, t *topic) bool { return t.kept != nil && t.storageID.IsZero() && !t.compacted })
	var names []string
	for _, t := range p.topics {
		if t.kept != nil {
			names = append(names, t.name)
		}
	}
	if slices.Sort(names); names != nil {
		p.warn("the backup has %s (%s), which may have been undeleted since: each is kept until you run 'barnabas topic undelete' or 'barnabas topic purge'",
			phrase.Count(len(names), "deleted topic"), phrase.List(names))
	}
}

// asDeleted turns the records that create a topic into those that keep it.
func (t *topic) asDeleted(records []metadata.Record) ([]metadata.Record, error) {
	alone, err := metadata.FromSnapshot(0, records)
	if err != nil {
		return nil, err
	}
	return alone.KeepRecords(alone.TopicByID(t.id), t.kept.DeletedAt, time.UnixMilli(maxTimestamp))
}
