package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Some clients that were sent to a follower stay there until their partition has a new
// epoch, even when the follower is dead. Where clients read from followers, a death brings
// one: see revision.lead. Where they do so no more, nobody may be left behind.

// sendHome gives new epochs to the partitions whose readers were sent to followers, and are
// not any more once the changes of configurations hold.
func (r Rules) sendHome(image *metadata.Image, changes []metadata.Record) ([]metadata.Record, error) {
	isMode := func(c metadata.Record) bool {
		m, ok := c.Message.(*wire.ConfigRecord)
		return ok && m.Name == replicationMode
	}
	if !slices.ContainsFunc(changes, isMode) {
		return nil, nil
	}
	next := metadata.NewTracker(image)
	if _, err := next.Apply(image.End(), changes); err != nil {
		return nil, err
	}
	before, after := r.policies(image), r.policies(next.Image())
	var records []metadata.Record
	image.Topics("", func(t *metadata.Topic) bool {
		if !before(t).nearby || after(t).nearby {
			return true
		}
		for i, p := range t.Partitions {
			if p.Leader != model.NoNode && len(p.Replicas) > 1 {
				m := change(t, int32(i))
				m.Leader = int32(p.Leader)
				records = append(records, metadata.Record{Message: m, Version: partitionChangeVersion})
			}
		}
		return true
	})
	return records, nil
}
