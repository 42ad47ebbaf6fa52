package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/mirror"
)

// steadyTime is how long the source's end offsets must stay the same before a promotion.
const steadyTime = time.Second

// promote stops mirroring once the topics have everything that the source has.
func (v *supervisor) promote(ctx context.Context, def *metadata.Mirror, c *mirror.Command) ([]*metadata.MirrorTopic, []string, error) {
	var final *offsetSnapshot
	var topics []*metadata.MirrorTopic
	err := v.withTurn(ctx, func() (err error) {
		if final, err = v.catchUp(ctx, def, c); err != nil {
			return fmt.Errorf("nothing was promoted: %w", err)
		}
		topics, err = v.setState(ctx, c, metadata.MirrorStopping)
		return err
	})
	if err != nil || final == nil {
		return topics, nil, err
	}
	return topics, v.promotionWarnings(ctx, final), nil
}

// catchUp copies everything once more, and returns the source's final offsets, or nil if no topic is left to promote.
func (v *supervisor) catchUp(ctx context.Context, def *metadata.Mirror, c *mirror.Command) (*offsetSnapshot, error) {
	topics, err := v.promotable(ctx, def, c)
	if err != nil || len(topics) == 0 {
		return nil, err
	}
	before, err := v.sourceEnds(ctx, partitionsOf(topics), false)
	if err != nil {
		return nil, err
	}
	backoff.Sleep(ctx, steadyTime)
	final := &offsetSnapshot{topics: topics, ends: before}
	if err := v.checkIdle(ctx, final); err != nil {
		return nil, err
	}
	if err := retry(ctx, func() error { return v.checkReached(ctx, final, true) }); err != nil {
		return nil, err
	}
	if err := cmp.Or(v.copySettings(ctx, topics), v.copyAccess(ctx, def), v.readGroups(ctx, def, final, true)); err != nil {
		return nil, err
	}
	if topics, err = v.promotable(ctx, def, c); err != nil {
		return nil, err
	}
	if !slices.Equal(partitionsOf(topics), partitionsOf(final.topics)) {
		return nil, errors.New("topics or partitions were added or removed in the meantime: run the command again")
	}
	if err := v.checkIdle(ctx, final); err != nil { // The offsets must not be ahead of the records.
		return nil, err
	}
	v.pending = nil
	clear(v.copied)
	return final, retry(ctx, func() error { return v.storeGroups(ctx, final) })
}

// promotable returns the topics to promote, with all partitions that the source has.
func (v *supervisor) promotable(ctx context.Context, def *metadata.Mirror, c *mirror.Command) ([]*metadata.MirrorTopic, error) {
	if topics, err := v.selected(c); err != nil || def.State == metadata.MirrorStopped && !slices.ContainsFunc(topics, isAttached) {
		return nil, err
	}
	source, err := v.source.Metadata(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("%w; if it is lost, use 'barnabas mirror failover'", err)
	}
	if err = v.addPartitions(ctx, source); err == nil && len(c.Topics) == 0 {
		err = v.addTopics(ctx, def, source)
	}
	if err != nil {
		return nil, err
	}
	topics, err := v.selected(c)
	topics = filter(topics, isAttached)
	for _, t := range v.topicStatus(ctx, topics) {
		switch s := t.Summary(); {
		case t.State == metadata.MirrorPaused:
			return nil, fmt.Errorf("topic %s is paused: resume it first", t.Name)
		case source.Topics[t.Name] == nil:
			return nil, fmt.Errorf("the source no longer has the topic %s: delete it here, or keep it with 'barnabas mirror failover'", t.Name)
		case s.Failed > 0:
			return nil, fmt.Errorf("topic %s has failed in %s", t.Name, s.Error)
		}
	}
	return topics, err
}

// checkIdle checks that the source still ends where the snapshot does, and has no open transaction.
func (v *supervisor) checkIdle(ctx context.Context, s *offsetSnapshot) error {
	partitions := partitionsOf(s.topics)
	stable, stableErr := v.sourceEnds(ctx, partitions, true)
	ends, err := v.sourceEnds(ctx, partitions, false)
	if err := cmp.Or(stableErr, err); err != nil {
		return err
	}
	for _, p := range partitions {
		if ends[p] != s.ends[p] {
			return fmt.Errorf("%s is still written to on the source, whose end offset went from %d to %d: stop its producers", p, s.ends[p], ends[p])
		}
		if stable[p] != ends[p] {
			return fmt.Errorf("%s has an open transaction from offset %d on the source: wait until it ends or times out", p, stable[p])
		}
	}
	return nil
}

func (v *supervisor) promotionWarnings(ctx context.Context, final *offsetSnapshot) (warnings []string) {
	if err := v.checkIdle(ctx, final); err != nil {
		warnings = append(warnings, "the source may have records that this cluster lacks: "+err.Error())
	}
	for _, name := range slices.Sorted(slices.Values(final.activeGroups)) {
		warnings = append(warnings, fmt.Sprintf("group %q still has members on the source, whose later commits are not copied", name))
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(v.localGroups)) {
		warnings = append(warnings, fmt.Sprintf("group %q is in use on this cluster, so its offsets were not copied", name))
	}
	return warnings
}
