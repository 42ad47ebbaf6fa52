package groups

import (
	"cmp"
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
)

// TopicLag is a group's consumer lag in one topic.
type TopicLag struct {
	Group      string `json:"group"`
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"` // The number of partitions with a committed offset.
	Lag        int64  `json:"lag"`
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
	}
	slices.SortStableFunc(lags, func(a, b TopicLag) int { return cmp.Compare(b.Lag, a.Lag) })
	return lags
}

// Lag returns a group's lag per partition. An unknown group is an error.
func Lag(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	offsets, err := Offsets(ctx, a, group)
	if err == nil && len(offsets) == 0 {
		_, err = Describe(ctx, a, group)
	}
	return offsets, err
}

// LagOfAll returns the lag of all groups per topic, largest first.
func LagOfAll(ctx context.Context, a *admin.Client) ([]TopicLag, error) {
	listed, err := a.Groups(ctx)
	if err != nil {
		return nil, adminerr.First(err)
	}
	share, others := SplitShare(listed)
	starts, err := ShareOffsetsOf(ctx, a, share)
	if err != nil {
		return nil, adminerr.First(err)
	}
	commits, err := a.CommitsOf(ctx, others)
	if err != nil {
		return nil, adminerr.First(err)
	}
	var offsets []Offset
	var groupOf []string // The group of each offset.
	for _, g := range listed {
		committed := append(sortedOffsets(commits[g.Group]), sortedShareOffsets(starts[g.Group])...)
		offsets = append(offsets, committed...)
		groupOf = append(groupOf, slices.Repeat([]string{g.Group}, len(committed))...)
	}
	if err := addEndOffsets(ctx, a, offsets); err != nil {
		return nil, err
	}
	return sumByTopic(groupOf, offsets), nil
}
