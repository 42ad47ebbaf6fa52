package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// table is what describes one group. It has no rows if there is nothing to print.
type table struct {
	widths []int
	rows   [][]any
}

// describeGroups prints nothing after an outage, as in Kafka, because a script would sum up a part of the lag.
func (c *call) describeGroups(ctx context.Context, a *admin.Client, names []string) (err error) {
	var described []admin.Group
	var tables []table
	for _, name := range names {
		err = c.step(ctx, func(ctx context.Context) error {
			g, err := a.Group(ctx, name)
			if err != nil {
				return err
			}
			t, err := c.groupTable(ctx, a, g)
			described, tables = append(described, g), append(tables, t)
			return err
		})
		if incomplete.IsOutage(err) {
			return err
		}
		if err != nil {
			break
		}
	}

	for i, g := range described {
		if g.State == "Empty" {
			fmt.Fprintf(c.notes, "\nConsumer group '%s' has no active members.\n", names[i])
		} else if g.State != "Stable" {
			fmt.Fprintf(c.notes, "\nWarning: Consumer group '%s' is rebalancing.\n", names[i])
		}
		if tables[i].rows != nil {
			fmt.Fprintln(c.out)
			c.printTable(tables[i].widths, tables[i].rows)
		}
	}
	return err
}

func (c *call) groupTable(ctx context.Context, a *admin.Client, g admin.Group) (table, error) {
	switch {
	case c.has("members"):
		return membersTable(g), nil
	case c.has("state"):
		return stateTable(ctx, a, g)
	}
	return offsetsTable(ctx, a, g)
}

func membersTable(g admin.Group) table {
	widths, rows := []int{15, 15, 17, 15, 15, 15}, [][]any{{"GROUP", "CONSUMER-ID", "GROUP-INSTANCE-ID", "HOST", "CLIENT-ID", "#PARTITIONS"}}
	for _, m := range g.Members {
		rows = append(rows, []any{g.Group, m.ID, m.Instance, m.Host, m.Client, len(m.Assigned)})
	}
	if !slices.ContainsFunc(g.Members, func(m admin.Member) bool { return m.Instance != "" }) {
		widths = slices.Delete(widths, 2, 3)
		for i := range rows {
			rows[i] = slices.Delete(rows[i], 2, 3)
		}
	}
	return table{widths, rows}
}

func stateTable(ctx context.Context, a *admin.Client, g admin.Group) (table, error) {
	coordinator, err := a.GroupCoordinator(ctx, g.Group)
	if err != nil {
		return table{}, err
	}
	return table{[]int{15, 25, 20, 20, 0}, [][]any{
		{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"},
		{g.Group, fmt.Sprintf("%s  (%d)", coordinator.Address, coordinator.ID), cmp.Or(g.Strategy, "-"), g.State, len(g.Members)},
	}}, nil
}

// offsetsTable does not wait for a partition that has no leader, which gets dashes.
func offsetsTable(ctx context.Context, a *admin.Client, g admin.Group) (table, error) {
	committed, err := a.Committed(ctx, g.Group, false)
	if err != nil {
		return table{}, err
	}
	owners := map[model.Partition]admin.Member{}
	for p := range committed {
		owners[p] = admin.Member{ID: "-", Host: "-", Client: "-"}
	}
	for _, m := range g.Members {
		for _, p := range m.Assigned {
			owners[p] = m
		}
	}
	if len(owners) == 0 {
		return table{}, nil
	}

	partitions := slices.SortedFunc(maps.Keys(owners), lookup.ComparePartitions)
	offline := leaderless(ctx, a, lookup.TopicsOf(partitions))
	online := slices.DeleteFunc(slices.Clone(partitions), func(p model.Partition) bool { return offline[p] })
	ends, err := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp}, online...)

	rows := [][]any{{"GROUP", "TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"}}
	for _, p := range partitions {
		offset, hasOffset := committed[p]
		end, hasEnd := ends[p]
		m, lag := owners[p], orDash(end-offset, hasOffset && hasEnd)
		rows = append(rows, []any{g.Group, p.Topic, p.Index, orDash(offset, hasOffset), orDash(end, hasEnd), lag, m.ID, m.Host, m.Client})
	}
	return table{[]int{15, 15, 10, 15, 15, 15, 15, 15, 0}, rows}, err
}

// leaderless returns the partitions of some topics that have no leader now.
func leaderless(ctx context.Context, a *admin.Client, names []string) map[model.Partition]bool {
	if len(names) == 0 {
		return nil
	}
	found, _ := a.Metadata(ctx, names...) // The request for the partitions' offsets reports a failure.
	offline := map[model.Partition]bool{}
	for _, t := range found.Topics {
		for _, p := range t.Partitions {
			if p.Leader == model.NoNode {
				offline[model.Partition{Topic: t.Name, Index: p.Index}] = true
			}
		}
	}
	return offline
}

func orDash(offset model.Offset, known bool) string {
	if !known {
		return "-"
	}
	return fmt.Sprint(int64(offset))
}
