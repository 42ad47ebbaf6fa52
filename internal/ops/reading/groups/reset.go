package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Target selects the new offset in each partition. Use the To functions and ShiftBy to create one.
type Target struct {
	timestamp *int64 // Unix milliseconds, if the target needs a lookup by time.
	offset    func(current Offset, start, atTime int64) int64
	isShift   bool
}

// ToEarliest is the log start offset.
func ToEarliest() Target {
	return Target{offset: func(_ Offset, start, _ int64) int64 { return start }}
}

// ToLatest is the end of the partition.
func ToLatest() Target { return Target{offset: func(o Offset, _, _ int64) int64 { return o.End }} }

// ToOffset is the same offset in all partitions.
func ToOffset(offset int64) Target {
	return Target{offset: func(Offset, int64, int64) int64 { return offset }}
}

// ToCurrent is the committed offset, or the log start offset if there is none.
func ToCurrent() Target { return Target{offset: func(o Offset, _, _ int64) int64 { return o.Offset }} }

// ErrNothingToShift is the error of [PlanReset] if [ShiftBy] meets a selected partition without a committed offset.
var ErrNothingToShift = errors.New("no committed offset")

// ShiftBy moves the committed offset, backward if n is negative.
func ShiftBy(n int64) Target {
	return Target{isShift: true, offset: func(o Offset, start, _ int64) int64 {
		return max(o.Offset, start) + min(n, o.End) // A larger shift has the same result, but could overflow.
	}}
}

// ToTime is the first record at or after a time, or the end of the partition if there is no such record.
func ToTime(unixMillis int64) Target {
	return Target{timestamp: &unixMillis, offset: func(o Offset, _, atTime int64) int64 {
		if atTime < 0 {
			return o.End
		}
		return atTime
	}}
}

// Selection maps each topic to the selected partitions, or to nil for all its partitions. An empty selection means
// all partitions that the group has offsets for, or [Reads].
type Selection map[string][]int32

// PlanReset computes a group's new offsets for the selected partitions. They are
// clamped to each partition's range. It changes nothing: pass the result to [Commit]. The result may have gaps, and then has the offset
// -1 for those partitions, and must not be committed.
func PlanReset(ctx context.Context, a *admin.Client, group string, selection Selection, target Target) ([]Offset, error) {
	offsets, err := currentOffsets(ctx, a, group, selection)
	if err != nil {
		return nil, err
	}
	lacksOffset := func(o Offset) bool { return o.Offset < 0 }
	if at := slices.IndexFunc(offsets, lacksOffset); target.isShift && at >= 0 {
		if len(selection) > 0 {
			return nil, fmt.Errorf("partition %s has %w", offsets[at].Of(), ErrNothingToShift)
		}
		offsets = slices.DeleteFunc(offsets, lacksOffset)
	}
	return offsets, target.apply(ctx, a, offsets)
}

// PlanResetTo is like [PlanReset] for offsets that the caller has chosen.
func PlanResetTo(ctx context.Context, a *admin.Client, offsets []Offset) ([]Offset, error) {
	// Without this check, the offset lookup would wait for a topic that may never exist.
	if _, err := Selection(lookup.IndexesByTopic(PartitionsOf(offsets))).partitions(ctx, a); err != nil {
		return nil, err
	}
	offsets = slices.Clone(offsets)
	return offsets, ToCurrent().apply(ctx, a, offsets)
}

// PlanCopy is like [PlanReset], but takes the new offsets from another group.
func PlanCopy(ctx context.Context, a *admin.Client, source string, selection Selection) ([]Offset, error) {
	offsets, err := currentOffsets(ctx, a, source, selection)
	if err != nil {
		return nil, err
	}
	if offsets = slices.DeleteFunc(offsets, func(o Offset) bool { return o.Offset < 0 }); len(offsets) == 0 {
		return nil, fmt.Errorf("group %s has no offsets to copy", source)
	}
	return offsets, ToCurrent().apply(ctx, a, offsets)
}

// currentOffsets returns the committed offsets, with -1 for selected partitions that have none.
func currentOffsets(ctx context.Context, a *admin.Client, group string, selection Selection) ([]Offset, error) {
	if len(selection) == 0 {
		k, err := knownOf(ctx, a, group)
		if err != nil {
			return nil, err
		}
		offsets, err := k.all(ctx, a)
		return offsets, incomplete.Because(err)
	}
	committed, err := committedOffsets(ctx, a, group)
	if err != nil {
		return nil, err
	}
	known := map[model.Partition]Offset{}
	for _, o := range committed {
		known[o.Of()] = o
	}
	selected, err := selection.partitions(ctx, a)
	var offsets []Offset
	for _, p := range selected {
		o, ok := known[p]
		if !ok {
			o = Offset{Topic: p.Topic, Partition: p.Index, Offset: -1}
		}
		offsets = append(offsets, o)
	}
	return offsets, err
}

// partitions returns the selected partitions in order. It fails if one of them does not exist.
func (s Selection) partitions(ctx context.Context, a *admin.Client) (selected []model.Partition, _ error) {
	topics := slices.Sorted(maps.Keys(s))
	lookup.Prefetch(ctx, a, topics)
	for _, topic := range topics {
		t, err := a.Cluster().Topic(ctx, topic)
		if err != nil {
			return nil, err
		}
		indexes, err := lookup.SelectPartitions(t, s[topic])
		if err != nil {
			return nil, err
		}
		selected = append(selected, lookup.Partitions(topic, indexes)...)
	}
	return selected, nil
}

// apply sets the offsets to the target, clamped to each partition's range. It returns the gaps.
func (t Target) apply(ctx context.Context, a *admin.Client, offsets []Offset) error {
	const what = "the new offset"
	var missing incomplete.List
	starts, ends, err := lookup.Ranges(ctx, a, what, PartitionsOf(offsets))
	missing.Add(what, err)
	hasRange := func(p model.Partition) bool {
		_, hasStart := starts[p]
		_, hasEnd := ends[p]
		return hasStart && hasEnd
	}

	var atTime lookup.Offsets
	hasTimeLeft := err == nil || ctx.Err() == nil
	if t.timestamp != nil && hasTimeLeft {
		parts := slices.DeleteFunc(PartitionsOf(offsets), func(p model.Partition) bool { return !hasRange(p) })
		atTime, err = a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: *t.timestamp}, parts...)
		missing.Add(what, err)
	}

	for i := range offsets {
		o, p := &offsets[i], offsets[i].Of()
		_, hasTime := atTime[p]
		if lacksTime := t.timestamp != nil && !hasTime; lacksTime || !hasRange(p) {
			o.Offset, o.End, o.Lag, o.Metadata = -1, -1, -1, ""
			continue
		}
		start := int64(starts[p])
		o.End = int64(ends[p])
		o.Offset = min(max(t.offset(*o, start, int64(atTime[p])), start), o.End)
		o.Lag, o.Metadata = o.End-o.Offset, ""
	}

	// A response that omits a partition has no error, but must not lead to a commit of -1.
	if i := slices.IndexFunc(offsets, func(o Offset) bool { return o.IsUnknown() }); i >= 0 && missing.Err() == nil {
		return fmt.Errorf("offsets of %s: the response omits the partition", offsets[i].Of())
	}
	return missing.Err()
}

// OffsetMap returns the offsets by partition.
func OffsetMap(offsets []Offset) map[model.Partition]model.Offset {
	next := make(map[model.Partition]model.Offset, len(offsets))
	for _, o := range offsets {
		next[o.Of()] = model.Offset(o.Offset)
	}
	return next
}

// Commit sets the offsets of a group that has no members. If the group does not exist, it becomes a consumer group.
func Commit(ctx context.Context, a *admin.Client, group string, offsets []Offset) error {
	return Reset(ctx, a, group, Change{Set: OffsetMap(offsets)})
}

func commit(ctx context.Context, a *admin.Client, group string, next map[model.Partition]model.Offset) error {
	err := a.Commit(ctx, group, next)
	if e := new(admin.Error); errors.As(err, &e) {
		err = fmt.Errorf("offset of %s: %w", strings.TrimPrefix(e.Of, "group "+group+", "), e.Err)
	}
	switch {
	case errors.Is(err, wire.UnknownMemberID) || errors.Is(err, wire.IllegalGeneration):
		return fmt.Errorf("group %s has active members: stop its consumers first: %w", group, err)
	case err != nil:
		return fmt.Errorf("group %s: %w", group, err)
	}
	return nil
}
