package quorum

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A snapshot does not say when a partition was decided, and a start takes what is in one, and missing, for lost. A
// node's own snapshots wait until all is made. A leader's may have what was decided while the node was away: so
// it notes beside it which of its partitions are recent, and since when.

// createdFile is a checkpoint with those offsets, and under the name of the metadata log the end of the snapshot.
const createdFile = "barnabas-created"

// keepCreated dates the partitions of a leader's snapshot, which nobody has seen yet, and notes that down.
func (q *Quorum) keepCreated(s snapshot) error {
	created := datadir.Offsets{{Topic: metadata.LogTopic}: s.Offset}
	s.image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if !slices.Contains(p.Replicas, q.opts.Self) {
				continue
			}
			if p.Created = q.createdAt(t.ID, i, s.Offset-1); p.Created != model.NoOffset {
				created[model.Partition{Topic: t.Name, Index: int32(i)}] = p.Created
			}
		}
		return true
	})
	return q.opts.Dir.WriteCheckpoint(createdFile, created)
}

// createdAt is when a partition was decided, if this life of the node knows it or an earlier one did; else latest.
func (q *Quorum) createdAt(topic model.TopicID, index int, latest model.Offset) model.Offset {
	for _, image := range []*metadata.Image{q.tracker.Image(), q.hints} {
		if image == nil {
			continue
		}
		if t := image.TopicByID(topic); t != nil && index < len(t.Partitions) {
			return t.Partitions[index].Created
		}
	}
	return latest
}

// recallCreated dates the snapshot that a start has read. That may be an older one than the file is about, after
// a crash between the two; a newer one is the node's own.
func (q *Quorum) recallCreated(s snapshot) error {
	created, err := q.opts.Dir.Checkpoint(createdFile)
	if errors.Is(err, datadir.ErrDamaged) {
		return nil // Then what is missing stays offline.
	}
	if err != nil || s.Offset > created[model.Partition{Topic: metadata.LogTopic}] {
		return err
	}
	for p, at := range created {
		if t := s.image.Topic(p.Topic); t != nil && at < s.Offset && p.Index >= 0 && int(p.Index) < len(t.Partitions) {
			t.Partitions[p.Index].Created = at
		}
	}
	return nil
}
