package groups

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// Move is a planned offset, and the one that it replaces.
type Move struct {
	Offset
	Previous int64 `json:"previous"` // -1 if the group has none.
}

// Counts returns how many records the group will read again, and how many it will never read. Both are 0 unless both offsets are known.
func (m Move) Counts() (replayed, skipped int64) {
	if m.Offset.Offset < 0 || m.Previous < 0 {
		return 0, 0
	}
	from := min(m.Previous, m.End) // An offset can be beyond the end.
	return max(from-m.Offset.Offset, 0), max(m.Offset.Offset-from, 0)
}

// Effect says what a move means for the group's consumers. It is a dash unless both offsets are known.
func (m Move) Effect() string {
	switch replayed, skipped := m.Counts(); {
	case m.IsUnknown() || m.Previous < 0:
		return "-"
	case m.Previous > m.End: // The old offset does not tell which records the group has read.
		return fmt.Sprintf("reads %d", replayed)
	case skipped > 0:
		return fmt.Sprintf("skips %d", skipped)
	case replayed > 0:
		return fmt.Sprintf("reads %d again", replayed)
	}
	return "none"
}

// Preview is what a reset would do to a group.
type Preview struct {
	Moves []Move
	// Members is the number of the group's members.
	Members int
	// Notes are sentences without a capital and a period.
	Notes []string
	// Basis is what the moves rest on.
	Basis basis.Basis
}

// Offsets returns the new offsets, for [ChangeTo].
func (p Preview) Offsets() []Offset {
	offsets := make([]Offset, len(p.Moves))
	for i, m := range p.Moves {
		offsets[i] = m.Offset
	}
	return offsets
}

// MovesFrom pairs planned offsets with those that they replace.
func MovesFrom(previous, planned []Offset) []Move {
	moves, current := make([]Move, len(planned)), OffsetMap(previous)
	for i, o := range planned {
		moves[i] = Move{o, -1}
		if at, ok := current[o.Of()]; ok {
			moves[i].Previous = int64(at)
		}
	}
	return moves
}

// MovesAfterRunning is [MovesFrom] for a group that has read on since the plan was made, and so may have passed the ends that the plan saw.
func MovesAfterRunning(last, planned []Offset) []Move {
	moves := MovesFrom(last, planned)
	for i := range moves {
		moves[i].End = max(moves[i].End, moves[i].Previous)
	}
	return moves
}

// PreviewReset compares planned offsets with the group's current ones. isForAll says that the user has selected no partitions, and
// so must learn which ones the reset adds, and which it leaves out.
func PreviewReset(ctx context.Context, a *admin.Client, group string, planned []Offset, isForAll bool) (Preview, error) {
	k, err := knownOf(ctx, a, group)
	if err != nil {
		return Preview{}, err
	}
	p := Preview{Moves: MovesFrom(k.Positions, planned), Members: len(k.Members)}
	p.Basis = k.basis(PartitionsOf(planned)).And(topicsBasis(ctx, a, planned))
	if !isForAll {
		return p, nil
	}

	if added := except(planned, k.Positions); len(added) > 0 && len(k.Positions) > 0 {
		p.Notes = append(p.Notes, "this also sets offsets in "+names(added)+", where the group has none")
	}
	all, err := k.all(ctx, a)
	if left := except(except(all, planned), k.Positions); len(left) > 0 {
		p.Notes = append(p.Notes, "this leaves out "+names(left)+", where there is no offset to start from")
	}
	return p, err
}

// BasisOf returns what the deletion of a group's offsets rests on. It is empty if the group cannot be read.
func BasisOf(ctx context.Context, a *admin.Client, group string) basis.Basis {
	k, err := knownOf(ctx, a, group)
	if err != nil {
		return nil
	}
	return k.basis(PartitionsOf(k.Positions))
}

// basis has the committed offsets in some partitions, unless the group has members, whose own commits are no change.
func (k Known) basis(partitions []model.Partition) basis.Basis {
	if len(k.Members) > 0 {
		return nil
	}
	current, offsets := OffsetMap(k.Positions), map[string]model.Offset{}
	for _, p := range partitions {
		if o, ok := current[p]; ok {
			offsets[p.String()] = o
		}
	}
	return basis.Of("the group's offsets", offsets)
}

// topicsBasis has the ids of the topics, because an offset means another record in a topic that was created again. It also has their
// partitions, because a new one would be left out.
func topicsBasis(ctx context.Context, a *admin.Client, offsets []Offset) basis.Basis {
	if len(offsets) == 0 {
		return nil
	}
	found, _ := a.Once().Metadata(ctx, lookup.TopicsOf(PartitionsOf(offsets))...)
	counts := map[string]int{}
	for _, t := range found.Topics {
		counts[t.Name] = len(t.Partitions)
	}
	return lookup.BasisOf(found.Topics).And(basis.Of("the topic's partitions", counts))
}

// knownOf returns a group's committed offsets and its members.
func knownOf(ctx context.Context, a *admin.Client, group string) (k Known, err error) {
	if k.Positions, err = committedOffsets(ctx, a, group); err != nil {
		return Known{}, err
	}
	k.Members, err = membersOf(ctx, a, group)
	return k, err
}

// all returns the positions, and the other partitions that the group reads.
func (k Known) all(ctx context.Context, a *admin.Client) ([]Offset, error) {
	others, err := UncommittedOf(ctx, a, map[string]Known{"": k})
	return sortOffsets(slices.Concat(k.Positions, others[""])), err
}
