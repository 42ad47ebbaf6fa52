// Package groups describes consumer groups, share groups and streams groups, computes their lag, pauses them and resets their offsets.
//
// Most of its tests are in internal/cli.
package groups

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/wire"
)

// Listed is a group in a list.
type Listed struct {
	Group    string `json:"group"`
	Type     string `json:"type,omitempty"`
	State    string `json:"state,omitempty"`
	Protocol string `json:"protocol"`
}

// List returns all groups, sorted by name. The list may have gaps.
func List(ctx context.Context, a *admin.Client) ([]Listed, error) {
	found, err := a.Groups(ctx)
	groups := make([]Listed, len(found))
	for i, g := range found {
		groups[i] = Listed{g.Group, strings.ToLower(g.Type), g.State, g.Protocol}
	}
	return groups, ListingError(found, err)
}

// ListingError returns the gaps of a list of groups. If a failure has left it empty, there is nothing to show.
func ListingError(listed []admin.ListedGroup, err error) error {
	return incomplete.OfList("the list of groups", len(listed), err)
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

// Describe returns a group of any type, without its offsets.
func Describe(ctx context.Context, a *admin.Client, group string) (Group, error) {
	g, err := Find(ctx, a, group)
	if err != nil {
		return Group{}, adminerr.First(err)
	}
	return g.Description(), nil
}

// Description returns the group without its offsets.
func (f Found) Description() Group {
	v := Group{Group: f.Group.Group, Topology: f.Topology(), Tasks: f.Tasks(), Type: strings.ToLower(f.Type), State: f.State, Epoch: f.Epoch, Assignor: f.Strategy, Members: []Member{}}
	for _, x := range f.Members {
		one := Member{Member: x.ID, Instance: x.Instance, Client: x.Client, Host: strings.TrimPrefix(x.Host, "/"), Partitions: map[string][]int32{}}
		for _, p := range x.Assigned {
			one.Partitions[p.Topic] = append(one.Partitions[p.Topic], p.Index)
		}
		v.Members = append(v.Members, one)
	}
	return v
}

// committedOffsets is [storedOffsets] for a caller that needs all of them.
func committedOffsets(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	offsets, err := storedOffsets(ctx, a, group)
	if incomplete.IsPartial(err) {
		return nil, incomplete.Because(err)
	}
	return offsets, err
}

// storedOffsets returns a group's committed offsets, or a share group's start offsets. The latter may have gaps.
func storedOffsets(ctx context.Context, a *admin.Client, group string) ([]Offset, error) {
	found, err := a.CommittedWithMetadata(ctx, group, false)
	if len(found) > 0 || err != nil && !errors.Is(err, wire.GroupIDNotFound) {
		return sortedOffsets(found), adminerr.First(err)
	}
	if share, typeErr := IsShareGroup(ctx, a, group); !share {
		return sortedOffsets(found), cmp.Or(adminerr.First(err), typeErr)
	}

	offsets, err := shareOffsets(ctx, a, group)
	switch {
	case incomplete.IsPartial(err):
		return offsets, err
	case incomplete.IsOutage(err):
		return nil, incomplete.Fail("the offsets", err)
	}
	return offsets, adminerr.First(err)
}
