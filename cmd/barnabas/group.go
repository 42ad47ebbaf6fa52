package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
)

func newGroupCmd() *cobra.Command {
	f := new(clientFlags)
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Inspect consumer groups, reset their offsets, delete them",
		Example: `  barnabas group list
  barnabas group describe payments`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	f.add(cmd)
	cmd.AddCommand(newGroupListCmd(f), newGroupDescribeCmd(f), newGroupMembersCmd(f), newGroupLagCmd(f), newGroupResetCmd(f), newGroupDeleteCmd(f))
	return cmd
}

// ofGroup makes cmd a command about one group, its only argument.
func (f *clientFlags) ofGroup(cmd *cobra.Command, run func(cmd *cobra.Command, group string) error) *cobra.Command {
	cmd.Args = args(cobra.ExactArgs(1))
	cmd.ValidArgsFunction = f.completeGroups
	cmd.RunE = func(cmd *cobra.Command, a []string) error { return run(cmd, a[0]) }
	return cmd
}

func (f *clientFlags) completeGroups(cmd *cobra.Command, _ []string, typed string) (names []string, _ cobra.ShellCompDirective) {
	_ = f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
		groups, err := listGroups(ctx, m)
		for _, g := range groups {
			if strings.HasPrefix(g.Group, typed) {
				names = append(names, g.Group)
			}
		}
		return err
	})
	return names, noFiles
}

// first is the first of admin's errors, with what it is about and without the package's name.
func first(err error) error {
	if e := new(admin.Error); errors.As(err, &e) {
		return fmt.Errorf("%s: %w", e.Of, e.Err)
	}
	return err
}

// listedGroup is a group as group list shows it.
type listedGroup struct {
	Group    string `json:"group"`
	Type     string `json:"type,omitempty"`
	State    string `json:"state,omitempty"`
	Protocol string `json:"protocol"`
}

func listGroups(ctx context.Context, m *cluster.Map) ([]listedGroup, error) {
	found, err := admin.New(m).Groups(ctx)
	groups := make([]listedGroup, len(found))
	for i, g := range found {
		groups[i] = listedGroup{g.Group, strings.ToLower(g.Type), g.State, g.Protocol}
	}
	return groups, first(err)
}

func newGroupListCmd(f *clientFlags) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List groups", Example: "  barnabas group list --json", Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
				groups, err := listGroups(ctx, m)
				if err != nil {
					return err
				}
				return f.print(cmd.OutOrStdout(), groups, func(out io.Writer) error {
					return table(out, "GROUP\tTYPE\tSTATE\tPROTOCOL", func(w io.Writer) {
						for _, g := range groups {
							fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", shown(g.Group), orDash(g.Type), orDash(g.State), orDash(g.Protocol))
						}
					})
				})
			})
		},
	}
}

// table writes rows under a head, in columns.
func table(out io.Writer, head string, rows func(io.Writer)) error {
	w := newColumns(out)
	fmt.Fprintln(w, head)
	rows(w)
	return w.Flush()
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return shown(s)
}

// groupView is a group in full.
type groupView struct {
	Group    string       `json:"group"`
	Type     string       `json:"type"`
	State    string       `json:"state"`
	Epoch    int32        `json:"epoch,omitempty"` // Of groups of the consumer protocol.
	Assignor string       `json:"assignor"`
	Members  []memberView `json:"members"`
	Offsets  []offsetView `json:"offsets,omitempty"`
}

type memberView struct {
	Member     string             `json:"member"`
	Instance   string             `json:"instance,omitempty"`
	Client     string             `json:"client"`
	Host       string             `json:"host"`
	Partitions map[string][]int32 `json:"partitions,omitempty"` // By topic; unknown for non-consumer protocols.
}

type offsetView struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"` // -1 without a commit.
	End       int64  `json:"end"`
	Lag       int64  `json:"lag"` // -1 without a commit.
	Metadata  string `json:"metadata,omitempty"`
}

func (o *offsetView) partition() model.Partition {
	return model.Partition{Topic: o.Topic, Index: o.Partition}
}

func partitionsOfViews(views []offsetView) []model.Partition {
	parts := make([]model.Partition, len(views))
	for i := range views {
		parts[i] = views[i].partition()
	}
	return parts
}

// describeGroup finds a group of either protocol.
func describeGroup(ctx context.Context, m *cluster.Map, group string) (groupView, error) {
	g, err := admin.New(m).Group(ctx, group)
	if err != nil {
		return groupView{}, first(err)
	}
	v := groupView{Group: g.Group, Type: strings.ToLower(g.Type), State: g.State, Epoch: g.Epoch, Assignor: g.Strategy, Members: []memberView{}}
	for _, x := range g.Members {
		one := memberView{Member: x.ID, Instance: x.Instance, Client: x.Client, Host: strings.TrimPrefix(x.Host, "/"), Partitions: map[string][]int32{}}
		for _, p := range x.Assigned {
			one.Partitions[p.Topic] = append(one.Partitions[p.Topic], p.Index)
		}
		v.Members = append(v.Members, one)
	}
	return v, nil
}

// groupOffsets returns a group's committed offsets with the log end offsets.
func groupOffsets(ctx context.Context, m *cluster.Map, group string) ([]offsetView, error) {
	views, err := committedOffsets(ctx, m, group)
	if err != nil {
		return nil, err
	}
	return views, withEnds(ctx, m, views)
}

func committedOffsets(ctx context.Context, m *cluster.Map, group string) ([]offsetView, error) {
	found, err := admin.New(m).Commits(ctx, group, false)
	return viewsOf(found), first(err)
}

// viewsOf returns a group's committed offsets in partition order, without log end offsets.
func viewsOf(found map[model.Partition]admin.GroupOffset) []offsetView {
	views := make([]offsetView, 0, len(found))
	for p, x := range found {
		views = append(views, offsetView{Topic: p.Topic, Partition: p.Index, Offset: int64(x.Next), Lag: -1, Metadata: x.Metadata})
	}
	slices.SortFunc(views, func(a, b offsetView) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return views
}

// withEnds fills in the log end offsets.
func withEnds(ctx context.Context, m *cluster.Map, views []offsetView) error {
	ends, err := offsetsAt(ctx, m, partitionsOfViews(views), timeLatest, readUncommitted)
	if err != nil {
		return err
	}
	for i := range views {
		v := &views[i]
		if v.End = int64(ends[v.partition()]); v.Offset >= 0 {
			v.Lag = max(0, v.End-v.Offset)
		}
	}
	return nil
}

func newGroupDescribeCmd(f *clientFlags) *cobra.Command {
	cmd := &cobra.Command{Use: "describe GROUP", Short: "Show a group, its members and its offsets", Example: "  barnabas group describe payments"}
	return f.ofGroup(cmd, func(cmd *cobra.Command, group string) error {
		return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			v, err := describeGroup(ctx, m, group)
			if err != nil {
				return err
			}
			if v.Offsets, err = groupOffsets(ctx, m, group); err != nil {
				return err
			}
			return f.print(cmd.OutOrStdout(), v, v.show)
		})
	})
}

func (v *groupView) show(out io.Writer) error {
	fmt.Fprintf(out, "group %s: %s, %s, %d members", shown(v.Group), v.Type, v.State, len(v.Members))
	if v.Assignor != "" {
		fmt.Fprintf(out, ", assignor %s", shown(v.Assignor))
	}
	fmt.Fprintln(out)
	if len(v.Members) > 0 {
		fmt.Fprintln(out)
		if err := showMembers(out, v.Members); err != nil {
			return err
		}
	}
	if len(v.Offsets) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	return showOffsets(out, v.Offsets)
}

func showMembers(out io.Writer, members []memberView) error {
	return table(out, "MEMBER\tINSTANCE\tCLIENT\tHOST\tPARTITIONS", func(w io.Writer) {
		for _, x := range members {
			var held []string
			for _, topic := range slices.Sorted(maps.Keys(x.Partitions)) {
				held = append(held, fmt.Sprintf("%s%v", topic, x.Partitions[topic]))
			}
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", shown(x.Member), orDash(x.Instance), orDash(x.Client), orDash(x.Host), orDash(strings.Join(held, " ")))
		}
	})
}

func showOffsets(out io.Writer, offsets []offsetView) error {
	number := func(n int64) string {
		if n < 0 {
			return "-"
		}
		return fmt.Sprint(n)
	}
	return table(out, "TOPIC\tPARTITION\tOFFSET\tEND\tLAG", func(w io.Writer) {
		for _, o := range offsets {
			fmt.Fprintf(w, "%s\t%d\t%s\t%d\t%s\n", o.Topic, o.Partition, number(o.Offset), o.End, number(o.Lag))
		}
	})
}

func newGroupMembersCmd(f *clientFlags) *cobra.Command {
	cmd := &cobra.Command{Use: "members GROUP", Short: "Show the members of a group and their assignments", Example: "  barnabas group members payments"}
	return f.ofGroup(cmd, func(cmd *cobra.Command, group string) error {
		return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			v, err := describeGroup(ctx, m, group)
			if err != nil {
				return err
			}
			return f.print(cmd.OutOrStdout(), v.Members, func(out io.Writer) error { return showMembers(out, v.Members) })
		})
	})
}

func newGroupDeleteCmd(f *clientFlags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use: "delete GROUP", Short: "Delete an empty group and its committed offsets", Example: "  barnabas group delete old --yes",
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return f.ofGroup(cmd, func(cmd *cobra.Command, group string) error {
		if err := confirmDestructive(cmd, yes, fmt.Sprintf("this deletes group %s and its committed offsets", shown(group))); err != nil {
			return err
		}
		return f.with(cmd.Context(), func(ctx context.Context, m *cluster.Map) error {
			return first(admin.New(m).DeleteGroups(ctx, group))
		})
	})
}

// commitOffsets sets offsets of a group without members.
func commitOffsets(ctx context.Context, m *cluster.Map, group string, to []offsetView) error {
	next := make(map[model.Partition]model.Offset, len(to))
	for _, o := range to {
		next[model.Partition{Topic: o.Topic, Index: o.Partition}] = model.Offset(o.Offset)
	}
	err := admin.New(m).Commit(ctx, group, next)
	if e := new(admin.Error); errors.As(err, &e) {
		return fmt.Errorf("offset of %s: %w", strings.TrimPrefix(e.Of, "group "+group+", "), e.Err)
	}
	return err
}
