package quorum

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A snapshot does not record when a partition was created, so startup treats a partition that is in the snapshot
// but not on disk as lost. Local snapshots wait until all logs exist. A snapshot from the leader may contain
// partitions created while this node was down, so the node stores the creation offsets of its recent partitions
// next to it.

// creationOffsetsFile is the checkpoint file with those offsets. Its entry for the metadata log is the snapshot's end
// offset.
const creationOffsetsFile = "barnabas-created"

// saveCreationOffsets sets and persists the creation offsets of this node's partitions in a snapshot from the leader
// that is not published yet.
func (q *Quorum) saveCreationOffsets(s snapshot) error {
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
	return q.opts.Dir.WriteCheckpoint(creationOffsetsFile, created)
}

// createdAt returns a partition's creation offset if this or an earlier incarnation saw it, and latest otherwise.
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

// loadCreationOffsets restores the creation offsets in the snapshot loaded at startup. After a crash between the two
// writes, the snapshot may be older than the file. A newer snapshot is a local one.
func (q *Quorum) loadCreationOffsets(s snapshot) error {
	created, err := q.opts.Dir.Checkpoint(creationOffsetsFile)
	if errors.Is(err, datadir.ErrDamaged) {
		return nil // Missing partitions then stay offline.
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
