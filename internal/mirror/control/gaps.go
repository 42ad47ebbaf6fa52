package control

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror/leaders"
	"github.com/barnabas-log/barnabas/model"
)

// gapRecords returns the records that store what the leaders have found missing on the source: skipped offsets, and
// possibly missed tombstones. A leader does not continue past missed tombstones until that fact is stored, so that no
// crash can leave a deleted key unnoticed. docs/internals/formats/mirrors.md lists the steps.
func (v *supervisor) gapRecords(image *metadata.Image, t *metadata.MirrorTopic, all reports) (records []metadata.Record) {
	for i := range t.Partitions {
		r, was := all.of(t, i), t.Partition(i)
		if r == nil || r.Failed && was.Failure == "" {
			// Skip a new failure too. failureRecords writes this partition's state in the same batch, and a record from
			// here would overwrite it.
			continue
		}
		p := was
		if r.Skipped.End > p.Skipped.End {
			p.Skipped = r.Skipped
		}
		switch {
		case r.MissesTombstones:
			if version, err := image.MirrorVersionRecords(metadata.LatestMirrorVersion); err == nil {
				// If a node lacks this level, nothing is stored, and the leader keeps reporting that it waits.
				p.MissedTombstones, p.Reconciliation, records = true, 0, append(records, version...)
			}
		case p.MissedTombstones && p.Reconciliation == 0 && r.CaughtUp:
			p.Reconciliation = int64(image.End())
		}
		if p != was {
			records = append(records, t.PartitionRecord(i, p))
		}
	}
	return records
}

// isReconciling reports whether a topic is being mirrored, and may have missed tombstones.
func isReconciling(t *metadata.MirrorTopic) bool {
	for i := range t.Partitions {
		if isRunning(t) && t.Partition(i).MissedTombstones {
			return true
		}
	}
	return false
}

// finishReconciliations ends the reconciliations that all replicas have completed. The error says what the other
// reconciliations are waiting for.
func (v *supervisor) finishReconciliations(ctx context.Context, topics []*metadata.MirrorTopic) error {
	if len(topics) == 0 {
		return nil
	}
	progress := v.pollReplicas(ctx)
	var obstacles []error
	err := v.changeTopics(ctx, topics, func(_ *metadata.Image, t *metadata.MirrorTopic) (records []metadata.Record, _ error) {
		for i := range t.Partitions {
			p := t.Partition(i)
			if p.Reconciliation == 0 || p.Failure != "" {
				continue
			}
			if p.Failure = progress.failure(t, i); p.Failure != "" {
				v.Log.Error("mirroring failed, the copied records are kept", "mirror", v.name, "topic", t.Name, "partition", i, "reason", p.Failure)
				records = append(records, t.PartitionRecord(i, p))
			} else if done, err := progress.of(t, i); err != nil {
				obstacles = append(obstacles, err)
			} else if done {
				p.MissedTombstones, p.Reconciliation = false, 0
				records = append(records, t.PartitionRecord(i, p))
			}
		}
		return records, nil
	})
	return errors.Join(append(obstacles, err)...)
}

type replicaID struct {
	model.Partition
	node model.NodeID
}

// replicaProgress holds the reconciliation progress that each replica has reported.
type replicaProgress map[replicaID]leaders.Reconciliation

func (v *supervisor) pollReplicas(ctx context.Context) replicaProgress {
	queries := map[model.NodeID]message{}
	for _, b := range v.Quorum.Image().Brokers() {
		if !b.Fenced {
			queries[b.ID] = message{Reconciling: v.name}
		}
	}
	all := replicaProgress{}
	for node, answer := range v.askAll(ctx, queries) {
		for _, r := range answer.Reconciliations {
			all[replicaID{r.Partition, node}] = r
		}
	}
	return all
}

// failure returns why a replica of a partition cannot be reconciled, or "".
func (all replicaProgress) failure(t *metadata.MirrorTopic, index int) string {
	for _, node := range t.Partitions[index].Replicas {
		r := all[replicaID{model.Partition{Topic: t.Name, Index: int32(index)}, node}]
		if r.Failed && r.Attempt == t.Partition(index).Reconciliation {
			return r.Error
		}
	}
	return ""
}

// of reports whether all replicas of a partition are reconciled. A replica that is down must finish too, because it
// would otherwise return with the deleted keys.
func (all replicaProgress) of(t *metadata.MirrorTopic, index int) (done bool, _ error) {
	id, attempt := model.Partition{Topic: t.Name, Index: int32(index)}, t.Partition(index).Reconciliation
	done = true
	for _, node := range t.Partitions[index].Replicas {
		r := all[replicaID{id, node}]
		switch {
		case !slices.Contains(t.Partitions[index].ISR, node):
			return false, fmt.Errorf("%s waits for its replica on node %d, which is not in sync", id, node)
		case r.Error != "":
			return false, fmt.Errorf("%s on node %d: %s", id, node, r.Error)
		}
		done = done && r.Attempt == attempt && r.Done
	}
	return done, nil
}
