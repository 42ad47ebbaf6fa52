package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/wire"
)

var resetTargets = []string{"to-earliest", "to-latest", "to-current", "to-offset", "shift-by", "to-datetime", "by-duration"}

// offsetReset is kafka-consumer-groups --reset-offsets.
type offsetReset struct {
	*call
	selection groups.Selection
	target    groups.Target
}

func (c *call) offsetReset() offsetReset {
	c.exactlyOne("topic", "all-topics")
	if c.atMostOne("dry-run", "execute") == "" {
		fmt.Fprintln(c.notes, "WARN: No action will be performed as the --execute option is missing.")
	}
	return offsetReset{c, c.selectedPartitions(), c.resetTarget()}
}

// selectedPartitions parses the values of --topic, which have the form TOPIC or TOPIC:0,1,2.
func (c *call) selectedPartitions() groups.Selection {
	selection := groups.Selection{}
	for _, text := range c.flags["topic"] {
		topic, indexes, _ := strings.Cut(text, ":")
		if slices.Contains(c.flags["topic"], topic) {
			selection[topic] = nil
			continue
		}
		for index := range strings.SplitSeq(indexes, ",") {
			selection[topic] = append(selection[topic], int32(c.parseInt("--topic", index, 32)))
		}
	}
	return selection
}

func (c *call) resetTarget() groups.Target {
	switch flag := c.exactlyOne(resetTargets...); flag {
	case "to-earliest":
		return groups.ToEarliest()
	case "to-latest":
		return groups.ToLatest()
	case "to-offset":
		return groups.ToOffset(c.parseInt("--to-offset", c.value(flag), 64))
	case "shift-by":
		return groups.ShiftBy(c.parseInt("--shift-by", c.value(flag), 63))
	case "by-duration":
		if age, ok := units.ParseISODuration(c.value(flag)); ok {
			return groups.ToTime(max(0, time.Now().Add(-age).UnixMilli()))
		}
		c.fail("--by-duration %s: want PnDTnHnMnS", c.value(flag))
	case "to-datetime":
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
			if at, err := time.Parse("2006-01-02T15:04:05"+zone, c.value(flag)); err == nil {
				return groups.ToTime(max(0, at.UnixMilli()))
			}
		}
		c.fail("--to-datetime %s: want YYYY-MM-DDThh:mm:ss.sss", c.value(flag))
	}
	return groups.ToCurrent()
}

func (r offsetReset) run(ctx context.Context, a *admin.Client, names []string) error {
	rows := [][]any{{"GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"}}
	for _, name := range names {
		var offsets []groups.Offset
		err := r.step(ctx, func(ctx context.Context) (err error) {
			offsets, err = r.plan(ctx, a, name)
			if err == nil && r.has("execute") && len(offsets) > 0 {
				err = groups.Commit(ctx, a, name, offsets)
			}
			return err
		})
		if err != nil {
			return err
		}
		for _, o := range offsets {
			rows = append(rows, []any{name, o.Topic, o.Partition, o.Offset})
		}
	}
	if !r.has("export") {
		fmt.Fprintln(r.out)
		r.printTable([]int{15, 15, 10, 0}, rows)
		return nil
	}
	for _, row := range rows[1:] {
		if len(r.flags["group"]) != 1 {
			fmt.Fprintf(r.out, "%s,", row[0])
		}
		fmt.Fprintf(r.out, "%s,%d,%d\n", row[1:]...)
	}
	fmt.Fprintln(r.out)
	return nil
}

func (r offsetReset) plan(ctx context.Context, a *admin.Client, name string) ([]groups.Offset, error) {
	g, err := a.Group(ctx, name)
	if err != nil && !errors.Is(err, wire.GroupIDNotFound) {
		return nil, err
	}
	if len(g.Members) > 0 {
		fmt.Fprintf(r.out, "\nError: Assignments can only be reset if the group '%s' is inactive, but the current state is %s.\n", name, g.State)
		return nil, nil
	}
	selection := r.selection
	if len(selection) == 0 { // Kafka's --all-topics means only the partitions that have an offset.
		committed, err := a.Committed(ctx, name, false)
		if len(committed) == 0 || err != nil {
			return nil, err
		}
		selection = lookup.IndexesByTopic(slices.Collect(maps.Keys(committed)))
	}
	if err := checkLeaders(ctx, a, selection); err != nil {
		return nil, err
	}

	offsets, err := groups.PlanReset(ctx, a, name, selection, r.target)
	if errors.Is(err, groups.ErrNothingToShift) {
		return nil, misuse.Errorf("--shift-by: %v", err)
	}
	if err != nil || !r.has("to-current") {
		return offsets, err
	}
	committed, err := a.Committed(ctx, name, false)
	if err != nil {
		return nil, err
	}
	for i, o := range offsets {
		if _, ok := committed[o.Of()]; !ok {
			offsets[i].Offset = o.End
		}
	}
	return offsets, nil
}

// checkLeaders rejects a reset at once if one of its partitions has no leader, as Kafka's tool does.
func checkLeaders(ctx context.Context, a *admin.Client, selection groups.Selection) error {
	var names []string
	offline := leaderless(ctx, a, slices.Collect(maps.Keys(selection)))
	for _, p := range slices.SortedFunc(maps.Keys(offline), lookup.ComparePartitions) {
		if indexes := selection[p.Topic]; indexes == nil || slices.Contains(indexes, p.Index) {
			names = append(names, p.String())
		}
	}
	if names != nil {
		return kafkaError(fmt.Sprintf("The partitions %q have no leader", strings.Join(names, ",")))
	}
	return nil
}

// offsetDeletion is kafka-consumer-groups --delete-offsets.
type offsetDeletion struct {
	*call
	selection groups.Selection
}

func (c *call) offsetDeletion() offsetDeletion {
	c.required("group")
	c.exactlyOne("topic")
	return offsetDeletion{c, c.selectedPartitions()}
}

func (d offsetDeletion) run(ctx context.Context, a *admin.Client, names []string) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	topics, err := a.Topics(ctx, slices.Sorted(maps.Keys(d.selection))...)
	if err != nil {
		return err
	}
	rows, summary := [][]any{{"TOPIC", "PARTITION", "STATUS"}}, "Request succeeded for deleting offsets from group "+names[0]+"."
	for _, t := range topics {
		indexes, err := lookup.SelectPartitions(t, d.selection[t.Name])
		if err != nil {
			return err
		}
		for _, p := range lookup.Partitions(t.Name, indexes) {
			status := "Successful"
			if err := a.DeleteOffsets(ctx, names[0], p); err != nil {
				status, summary = "Error: "+javaException(err), "\nError: "+brokerMessage(err)
			}
			rows = append(rows, []any{p.Topic, p.Index, status})
		}
	}
	fmt.Fprint(d.out, summary, "\n\n")
	d.printTable([]int{15, 10, 15}, rows)
	return nil
}
