package groups

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// TopicLag is a group's consumer lag in one topic.
type TopicLag struct {
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"` // The number of partitions that are assigned or have a committed offset.
	Lag        int64  `json:"lag"`
	Missed     int64  `json:"missed,omitempty"` // See [Offset.Missed].
}

// sumByTopic sums the lag per group and topic. The offsets of each pair must be adjacent.
func sumByTopic(groupOf []string, offsets []Offset) []TopicLag {
	lags := []TopicLag{}
	for i, o := range offsets {
		if o.Lag < 0 {
			continue
		}
		if n := len(lags); n == 0 || lags[n-1].Group != groupOf[i] || lags[n-1].Topic != o.Topic {
			lags = append(lags, TopicLag{Group: groupOf[i], Topic: o.Topic})
		}
		l := &lags[len(lags)-1]
		l.Partitions++
		l.Lag += o.Lag
		l.Missed += o.Missed
	}
	slices.SortStableFunc(lags, func(a, b TopicLag) int { return cmp.Compare(b.Lag, a.Lag) })
	return lags
}

// Lag returns a group's lag per partition. An unknown group is an error.
func Lag(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	offsets, err := committedOffsets(ctx, a, group)
	if err != nil {
		return nil, err
	}
	if len(offsets) == 0 || !offsets[0].isShare {
		members, err := membersOf(ctx, a, group)
		if err != nil {
			return nil, adminerr.First(err)
		}
		offsets = withAssigned(ctx, a, offsets, members)
	}
	if len(offsets) == 0 {
		_, err = Describe(ctx, a, group)
		return offsets, err
	}
	return offsets, lookUpLag(ctx, a, offsets)
}

// Unlisted returns the other partitions of the topics in a result of [Lag]. The group may never read them, so they have no
// lag, as in Kafka.
func Unlisted(ctx context.Context, a *admin.Client, offsets []Offset) (names []string) {
	listed := lookup.IndexesByTopic(PartitionsOf(offsets))
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		t, _ := a.Cluster().Topic(ctx, name) // A topic that is gone has no partitions.
		for _, p := range t.Partitions {
			if !slices.Contains(listed[name], p.Index) {
				names = append(names, model.Partition{Topic: name, Index: p.Index}.String())
			}
		}
	}
	return names
}

// LagOfAll returns the lag of all groups per topic, largest first.
func LagOfAll(ctx context.Context, a *admin.Client) ([]TopicLag, error) {
	listed, err := a.Groups(ctx)
	if err != nil {
		return nil, adminerr.First(err)
	}
	positions, err := PositionsOfAll(ctx, a, listed)
	if err != nil {
		return nil, adminerr.First(err)
	}
	var offsets []Offset
	var groupOf []string // The group of each offset.
	for _, g := range listed {
		offsets = append(offsets, positions[g.Group]...)
		groupOf = append(groupOf, slices.Repeat([]string{g.Group}, len(positions[g.Group]))...)
	}
	if err := lookUpLag(ctx, a, offsets); err != nil {
		return nil, err
	}
	return sumByTopic(groupOf, offsets), nil
}

// lookUpLag asks the partitions' leaders for what [Measure] needs.
func lookUpLag(ctx context.Context, a *admin.Client, offsets []Offset) error {
	starts, err := lookup.OffsetsAt(ctx, a, PartitionsOf(offsets), lookup.Earliest, consume.ReadUncommitted)
	if err != nil {
		return err
	}
	ends, err := lookup.OffsetsAt(ctx, a, PartitionsOf(offsets), lookup.Latest, consume.ReadUncommitted)
	Measure(offsets, starts, ends)
	return err
}
