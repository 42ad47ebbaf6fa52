package quorum

import (
	"errors"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A snapshot does not record when a partition was created, so at startup a partition that is in the snapshot but has
// no log on disk is treated as lost. For local snapshots this is correct, because they are written only once all
// logs exist. A snapshot from the leader, however, may contain partitions that were created while this node was
// down. The node therefore stores the creation offsets of its recent partitions in a file next to that snapshot.

// creationOffsetsFile is the checkpoint file with the partitions' creation offsets. Its entry for the metadata log
// holds the snapshot's end offset.
const creationOffsetsFile = "barnabas-created"

// saveCreationOffsets sets and persists the creation offsets of this node's partitions in s. s is a snapshot from
// the leader that has not been published yet.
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

// createdAt returns a partition's creation offset if this or an earlier incarnation saw it. Otherwise it returns the argument latest.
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

// loadCreationOffsets restores the creation offsets in the snapshot loaded at startup. The snapshot may be older
// than creationOffsetsFile, if the node crashed between writing the two. A snapshot that is newer than the file was
// written locally, and the file does not apply to it.
func (q *Quorum) loadCreationOffsets(s snapshot) error {
	created, err := q.opts.Dir.Checkpoint(creationOffsetsFile)
	if errors.Is(err, datadir.ErrDamaged) {
		return nil // Without the file, a partition that has no directory is treated as lost and stays offline.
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
