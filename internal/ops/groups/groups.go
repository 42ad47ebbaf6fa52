// Package groups describes consumer groups, share groups and streams groups, computes their lag and resets their offsets.
package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Listed is a group in a list.
type Listed struct {
	Group    string `json:"group"`
	Type     string `json:"type,omitempty"`
	State    string `json:"state,omitempty"`
	Protocol string `json:"protocol"`
}

// List returns all groups, sorted by name.
func List(ctx context.Context, a *admin.Client) ([]Listed, error) {
	found, err := a.Groups(ctx)
	groups := make([]Listed, len(found))
	for i, g := range found {
		groups[i] = Listed{g.Group, strings.ToLower(g.Type), g.State, g.Protocol}
	}
	return groups, adminerr.First(err)
}

// Group describes a group, its members and its offsets.
type Group struct {
	Group    string   `json:"group"`
	Type     string   `json:"type"`
	State    string   `json:"state"`
	Epoch    int32    `json:"epoch,omitempty"` // Not set for classic groups.
	Assignor string   `json:"assignor"`
	Members  []Member `json:"members"`
	Offsets  []Offset `json:"offsets,omitempty"`
	// Only a streams group has these.
	Topology []Subtopology `json:"topology,omitempty"`
	Tasks    []Task        `json:"tasks,omitempty"`
}

// Member is a member of a group.
type Member struct {
	Member     string             `json:"member"`
	Instance   string             `json:"instance,omitempty"`
	Client     string             `json:"client"`
	Host       string             `json:"host"`
	Partitions map[string][]int32 `json:"partitions,omitempty"` // By topic; unknown for non-consumer protocols.
}

// Offset is a group's position in one partition. For a share group, that is the start offset.
type Offset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // -1 if the group has not committed an offset.
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // -1 if the group has not committed an offset.
	Metadata  string `json:"metadata,omitempty"`
}

func (o *Offset) partition() model.Partition {
	return model.Partition{Topic: o.Topic, Index: o.Partition}
}

func partitionsOf(offsets []Offset) []model.Partition {
	parts := make([]model.Partition, len(offsets))
	for i := range offsets {
		parts[i] = offsets[i].partition()
	}
	return parts
}

// Describe returns a group of any type, without its offsets.
func Describe(ctx context.Context, a *admin.Client, group string) (Group, error) {
	g, err := Find(ctx, a, group)
	if err != nil {
		return Group{}, adminerr.First(err)
	}
	v := Group{Group: g.Group.Group, Topology: g.Topology(), Tasks: g.Tasks(), Type: strings.ToLower(g.Type), State: g.State, Epoch: g.Epoch, Assignor: g.Strategy, Members: []Member{}}
	for _, x := range g.Members {
		one := Member{Member: x.ID, Instance: x.Instance, Client: x.Client, Host: strings.TrimPrefix(x.Host, "/"), Partitions: map[string][]int32{}}
		for _, p := range x.Assigned {
			one.Partitions[p.Topic] = append(one.Partitions[p.Topic], p.Index)
		}
		v.Members = append(v.Members, one)
	}
	return v, nil
}

// Offsets returns a group's committed offsets, or a share group's start offsets, with the log end offsets.
func Offsets(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	offsets, err := committedOffsets(ctx, a, group)
	if err != nil {
		return nil, err
	}
	return offsets, addEndOffsets(ctx, a, offsets)
}

func committedOffsets(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	found, err := a.Commits(ctx, group, false)
	if len(found) > 0 || err != nil && !errors.Is(err, wire.GroupIDNotFound) {
		return sortedOffsets(found), adminerr.First(err)
	}
	if share, typeErr := isShareGroup(ctx, a, group); !share {
		return sortedOffsets(found), cmp.Or(adminerr.First(err), typeErr)
	}
	starts, err := a.ShareOffsets(ctx, group)
	return sortedShareOffsets(starts), adminerr.First(err)
}

// sortedOffsets returns a group's committed offsets in partition order, without log end offsets.
func sortedOffsets(found map[model.Partition]admin.GroupOffset) []Offset {
	offsets := make([]Offset, 0, len(found))
	for p, x := range found {
		offsets = append(offsets, Offset{Topic: p.Topic, Partition: p.Index, Offset: int64(x.Next), Lag: -1, Metadata: x.Metadata})
	}
	return sortOffsets(offsets)
}

func sortOffsets(offsets []Offset) []Offset {
	slices.SortFunc(offsets, func(a, b Offset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return offsets
}

// addEndOffsets fills in the log end offsets, and the lag unless it is known.
func addEndOffsets(ctx context.Context, a *admin.Client, offsets []Offset) error {
	ends, err := lookup.OffsetsAt(ctx, a, partitionsOf(offsets), lookup.Latest, consume.ReadUncommitted)
	if err != nil {
		return err
	}
	for i := range offsets {
		v := &offsets[i]
		if v.End = int64(ends[v.partition()]); v.Offset >= 0 && v.Lag < 0 {
			v.Lag = max(0, v.End-v.Offset)
		}
	}
	return nil
}
