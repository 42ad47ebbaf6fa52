package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/mirror/sourceclient"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// offsetSnapshot holds group offsets, and the source's end offsets from after they were read. A processor commits its
// input after it has written its output. So if the offsets are stored only once the mirror has those ends, a failover
// cannot skip input whose output is lost.
type offsetSnapshot struct {
	readAt       time.Time
	groups       []group.MirroredOffsets
	activeGroups []string
	topics       []*metadata.MirrorTopic
	ends         map[model.Partition]model.Offset
}

func (v *supervisor) withTurn(ctx context.Context, work func() error) error {
	select {
	case v.turn <- struct{}{}:
		defer func() { <-v.turn }()
		return work()
	case <-ctx.Done():
		return errors.New("an earlier request to the source has not ended")
	}
}

// takeSnapshot reads the offsets that have changed, unless earlier ones still wait for their records. With resend it takes
// the unchanged ones too, because their groups may have been deleted here. The source's metadata is nil if it could not be
// read, and otherwise newer than the snapshot that waits.
func (v *supervisor) takeSnapshot(ctx context.Context, def *metadata.Mirror, source *sourceclient.Metadata, resend bool) error {
	return v.withTurn(ctx, func() error {
		if resend {
			clear(v.copied)
		}
		if v.pending != nil {
			if source != nil {
				v.pending.keepTopicsOf(source)
			}
			return nil
		}
		reading, cancel := context.WithTimeout(ctx, requestTimeout/2) // This leaves time to use a partial result.
		defer cancel()
		s := &offsetSnapshot{topics: v.topics(isRunning)}
		readErr := v.readGroups(reading, def, s, false) // One group that cannot be read must not hold up the others.
		if readErr != nil {
			s.readAt = time.Time{}
		}
		s.groups = slices.DeleteFunc(s.groups, func(g group.MirroredOffsets) bool { return slices.Equal(g.Offsets, v.copied[g.Group]) })
		if s.topics = nil; len(s.groups) > 0 {
			if err := v.readEnds(ctx, def, s); err != nil {
				return err
			}
		}
		v.pending = s
		return readErr
	})
}

// readEnds completes a snapshot with all topics and partitions that the source has now. Metadata from before the
// group offsets were read could lack a topic with a processor's output.
func (v *supervisor) readEnds(ctx context.Context, def *metadata.Mirror, s *offsetSnapshot) error {
	source, err := v.copyTopics(ctx, def)
	if err != nil { // A topic that cannot be added may hold a processor's output.
		return err
	}
	s.topics = v.topics(isAttached)
	s.keepTopicsOf(source)
	s.ends, err = v.sourceEnds(ctx, partitionsOf(s.topics), false)
	return err
}

// keepTopicsOf drops the topics that the source has deleted or recreated, and their offsets. Their records never arrive.
func (s *offsetSnapshot) keepTopicsOf(source *sourceclient.Metadata) {
	lost := map[string]bool{}
	s.topics = filter(s.topics, func(t *metadata.MirrorTopic) bool {
		remote := source.Topics[t.Name]
		lost[t.Name] = remote == nil || remote.Replaces(t)
		return !lost[t.Name]
	})
	for i := range s.groups {
		s.groups[i].Offsets = slices.DeleteFunc(s.groups[i].Offsets, func(o group.MirroredOffset) bool { return lost[o.Topic] })
	}
}

func (v *supervisor) sourceEnds(ctx context.Context, partitions []model.Partition, stable bool) (map[model.Partition]model.Offset, error) {
	return v.source.Admin.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp, ReadCommitted: stable}, partitions...)
}

// applySnapshot stores the pending offsets if their records have arrived.
func (v *supervisor) applySnapshot(ctx context.Context) error {
	return v.withTurn(ctx, func() error {
		s := v.pending
		if s == nil {
			return nil
		}
		err := v.checkReached(ctx, s, false)
		if errors.Is(err, errDetached) {
			v.pending = nil
			return nil
		}
		if err == nil {
			v.pending = nil // The next snapshot has the groups that fail.
			return v.storeGroups(ctx, s)
		}
		if v.Now().Sub(cmp.Or(s.readAt, v.startedAt)) < slowInterval {
			return nil
		}
		return fmt.Errorf("they wait for their records: %w", err)
	})
}

// errDetached means that the records that a snapshot waits for will never arrive.
var errDetached = errors.New("a topic was failed over or deleted in the meantime")

// checkReached checks that the last stable offsets have reached the snapshot's ends. With exact they must not be past them.
func (v *supervisor) checkReached(ctx context.Context, s *offsetSnapshot, exact bool) error {
	topics := filter(v.latest(s.topics), isAttached)
	if len(topics) < len(s.topics) {
		return errDetached
	}
	if len(topics) == 0 {
		return nil
	}
	all := v.poll(ctx, v.name, topics)
	for _, t := range topics {
		for i := range t.Partitions {
			p := model.Partition{Topic: t.Name, Index: int32(i)}
			switch r := all.of(t, i); {
			case r == nil:
				return fmt.Errorf("%s has no leader on this cluster", p)
			case r.Error != "":
				return fmt.Errorf("%s: %s", p, r.Error)
			case r.LastStable < s.ends[p] || exact && r.End != s.ends[p]:
				return fmt.Errorf("%s is at offset %d, and the source at %d", p, r.LastStable, s.ends[p])
			case exact && r.MissedTombstones:
				return fmt.Errorf("%s may have keys that the source has deleted, and is still being reconciled", p)
			case !r.Checked && isRunning(t):
				return fmt.Errorf("%s has not been compared with the source yet", p)
			}
		}
	}
	return nil
}

// storeGroups sends a snapshot's offsets to their coordinators, and leaves in it the groups that failed.
func (v *supervisor) storeGroups(ctx context.Context, s *offsetSnapshot) error {
	messages, err := v.byCoordinator(ctx, s.groups)
	if err != nil {
		return err
	}
	replies := v.askAll(ctx, messages)
	v.mu.Lock()
	defer v.mu.Unlock()
	s.groups = nil
	for node, m := range messages {
		for i, g := range m.Offsets {
			code := wire.CoordinatorNotAvailable
			if i < len(replies[node].Codes) {
				code = replies[node].Codes[i]
			}
			switch code {
			case wire.None:
				v.copied[g.Group] = g.Offsets
				delete(v.localGroups, g.Group)
			case wire.NonEmptyGroup:
				v.copied[g.Group], v.localGroups[g.Group] = g.Offsets, true
			default:
				s.groups, err = append(s.groups, g), fmt.Errorf("group %q: %w", g.Group, code)
			}
		}
	}
	if err == nil {
		v.offsetsAt = cmp.Or(s.readAt, v.offsetsAt)
	}
	return err
}

func (v *supervisor) byCoordinator(ctx context.Context, groups []group.MirroredOffsets) (map[model.NodeID]message, error) {
	if len(groups) > 0 && v.Quorum.Image().Topic(controller.OffsetsTopic) == nil {
		create := func(image *metadata.Image) ([]metadata.Record, error) {
			return v.Rules.StateTopic(image, controller.OffsetsTopic)
		}
		if err := cmp.Or(v.Quorum.Propose(ctx, create), v.AwaitPropagation(ctx)); err != nil {
			return nil, err
		}
		backoff.Sleep(ctx, retryPause) // The coordinators load their empty partitions.
	}
	topic, messages := v.Quorum.Image().Topic(controller.OffsetsTopic), map[model.NodeID]message{}
	for _, g := range groups {
		if topic == nil {
			return nil, wire.CoordinatorNotAvailable
		}
		node := topic.Partitions[coordinator.Partition(g.Group, int32(len(topic.Partitions)))].Leader
		messages[node] = message{Offsets: append(messages[node].Offsets, g)}
	}
	return messages, nil
}
