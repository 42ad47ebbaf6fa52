package groups

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/consumerlag"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Offset is a group's position in one partition. For a share group, that is the start offset.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // -1 if the group has not committed an offset.
	End       int64  `json:"end"`    // -1 if it is unknown.
	Lag       int64  `json:"lag"`    // -1 if it is unknown.
	// IsBeyondEnd means that Offset is greater than End. Lag is then their difference, which is negative.
	IsBeyondEnd bool `json:"beyondEnd,omitempty"`
	// Missed counts the offsets that were deleted before the group had read them. They are not part of Lag.
	Missed   int64  `json:"missed,omitempty"`
	Metadata string `json:"metadata,omitempty"`
	// LagSeconds is the age of the oldest unread record. It is nil unless package facts has found that out.
	LagSeconds *int64 `json:"lagSeconds,omitempty"`
	isShare    bool
	// hasFailed says that a share group's coordinator has returned an error for the partition. The lag then stays unknown.
	hasFailed bool
}

// Of returns the partition that the offset is in.
func (o *Offset) Of() model.Partition { return model.Partition{Topic: o.Topic, Index: o.Partition} }

// IsUnknown reports whether the lag could not be looked up. A share group also has no lag in a partition that it has not started to read.
func (o *Offset) IsUnknown() bool { return o.End < 0 && o.Lag < 0 }

// HasLag reports whether Lag is a figure, which may be 0 or negative.
func (o *Offset) HasLag() bool { return o.Lag >= 0 || o.IsBeyondEnd }

// LacksOffset reports whether the position could not be looked up. Otherwise an Offset of -1 means that the group has none.
func (o *Offset) LacksOffset() bool { return o.hasFailed && o.Offset < 0 }

// PartitionsOf returns the partition of each offset.
func PartitionsOf(offsets []Offset) []model.Partition {
	parts := make([]model.Partition, len(offsets))
	for i := range offsets {
		parts[i] = offsets[i].Of()
	}
	return parts
}

// Measure fills in End, Lag and Missed for the partitions whose log start offset and high watermark are known. Those must have
// been read after the offsets.
func Measure(offsets []Offset, starts, ends map[model.Partition]model.Offset) {
	for i := range offsets {
		o := &offsets[i]
		start, hasStart := starts[o.Of()]
		end, hasEnd := ends[o.Of()]
		if !hasStart || !hasEnd || o.hasFailed {
			continue
		}
		o.End = int64(end)
		switch next := model.Offset(o.Offset); {
		case !o.isShare:
			o.Lag, o.Missed = consumerlag.Of(next, start, end)
		case o.Lag >= 0 || next >= 0:
			o.Lag = consumerlag.OfShare(next, start, end, o.Lag)
		}
		o.IsBeyondEnd = o.Offset >= 0 && o.Lag < 0
	}
}

// SumLag adds up the lag of offsets that have been measured.
func SumLag(offsets []Offset) (sum consumerlag.Sum) {
	for i := range offsets {
		if o := &offsets[i]; o.HasLag() {
			sum.Add(o.Lag, o.Missed)
		} else if o.IsUnknown() {
			sum.IsPartial = true
		}
	}
	return sum
}

// Positions returns a group's offsets in partition order, including its assigned partitions without a commit. Pass them
// to [Measure] for the lag. For a share group, the result may have gaps.
func Positions(ctx context.Context, a *admin.Client, g admin.Group) ([]Offset, error) {
	if IsShare(g.Type) {
		return shareOffsets(ctx, a, g.Group)
	}
	commits, err := a.CommittedWithMetadata(ctx, g.Group, false)
	if err != nil {
		return nil, err
	}
	return withAssigned(ctx, a, sortedOffsets(commits), g.Members), nil
}

// concurrentGroups is how many groups are asked at a time. Each group that is in use takes a request of its own.
const concurrentGroups = 8

// PositionsOfAll is like [Positions] for many groups. The result may have gaps. It then lacks groups, or has share groups with
// partitions whose lag is unknown.
func PositionsOfAll(ctx context.Context, a *admin.Client, listed []admin.ListedGroup) (map[string][]Offset, error) {
	known, err := KnownOfAll(ctx, a, listed)
	positions := make(map[string][]Offset, len(known))
	for group, k := range known {
		positions[group] = k.Positions
	}
	return positions, err
}

// KnownOfAll is like [PositionsOfAll], and also returns the members that it has found.
func KnownOfAll(ctx context.Context, a *admin.Client, listed []admin.ListedGroup) (map[string]Known, error) {
	var shareGroups []string
	var others []admin.ListedGroup
	for _, g := range listed {
		if IsShare(g.Type) {
			shareGroups = append(shareGroups, g.Group)
		} else {
			others = append(others, g)
		}
	}

	found := make(map[string]Known, len(listed))
	var missing incomplete.List
	commits, err := a.CommittedOfEach(ctx, others)
	missing.Add("the offsets", err)
	known, errs := make([]Known, len(others)), make([]error, len(others))
	parallel.For(concurrentGroups, len(others), func(i int) {
		known[i], errs[i] = knownOfListed(ctx, a, others[i], commits[others[i].Group])
	})
	for i, g := range others {
		if errs[i] == nil && commits[g.Group] != nil {
			found[g.Group] = known[i]
		}
		missing.Add("the offsets", errs[i])
	}

	offsets, errs := shareOffsetsOfAll(ctx, a, shareGroups)
	for i, name := range shareGroups {
		if errs[i] == nil || incomplete.IsPartial(errs[i]) {
			found[name] = Known{Positions: offsets[i]}
		}
		missing.Add("the offsets", errs[i])
	}
	return found, missing.Err()
}

func knownOfListed(ctx context.Context, a *admin.Client, g admin.ListedGroup, commits map[model.Partition]admin.GroupOffset) (Known, error) {
	if commits == nil || g.State == "Empty" { // Without its commits, all of a group's partitions would look unread.
		return Known{Positions: sortedOffsets(commits)}, nil
	}
	members, err := membersOf(ctx, a, g.Group)
	return Known{Positions: withAssigned(ctx, a, sortedOffsets(commits), members), Members: members}, err
}

// membersOf returns no members if the group is gone, or if they have a topic that the caller may not describe.
func membersOf(ctx context.Context, a *admin.Client, group string) ([]admin.Member, error) {
	found, err := Find(ctx, a, group)
	if errors.Is(err, wire.GroupIDNotFound) || errors.Is(err, wire.TopicAuthorizationFailed) {
		return nil, nil
	}
	return found.Members, err
}

// withAssigned adds the members' partitions that have no committed offset. A classic group's assignment is opaque to
// the broker, so it can name partitions that are deleted or that the caller may not describe. Those are left out.
func withAssigned(ctx context.Context, a *admin.Client, offsets []Offset, members []admin.Member) []Offset {
	uncommitted := map[model.Partition]bool{}
	for _, m := range members {
		for _, p := range m.Assigned {
			uncommitted[p] = true
		}
	}
	for i := range offsets {
		delete(uncommitted, offsets[i].Of())
	}
	indexes := lookup.IndexesByTopic(slices.Collect(maps.Keys(uncommitted)))
	lookup.Prefetch(ctx, a, slices.Collect(maps.Keys(indexes)))
	for topic, assigned := range indexes {
		t, err := a.Cluster().Topic(ctx, topic)
		if errors.Is(err, wire.UnknownTopicOrPartition) || errors.Is(err, wire.TopicAuthorizationFailed) || errors.Is(err, wire.InvalidTopicException) {
			continue
		}
		for _, index := range assigned {
			if index >= 0 && (err != nil || int(index) < len(t.Partitions)) {
				offsets = append(offsets, withoutCommit(topic, index))
			}
		}
	}
	return sortOffsets(offsets)
}

// sortedOffsets returns a group's committed offsets in partition order.
func sortedOffsets(found map[model.Partition]admin.GroupOffset) []Offset {
	offsets := make([]Offset, 0, len(found))
	for p, x := range found {
		offsets = append(offsets, Offset{Topic: p.Topic, Partition: p.Index, Offset: int64(x.Next), End: -1, Lag: -1, Metadata: x.Metadata})
	}
	return sortOffsets(offsets)
}

func sortOffsets(offsets []Offset) []Offset {
	slices.SortFunc(offsets, func(a, b Offset) int { return lookup.ComparePartitions(a.Of(), b.Of()) })
	return offsets
}
