package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
)

type groupRow struct {
	admin.ListedGroup
	// Topics and Partitions cover only the partitions with a committed offset. Lag is -1 if it is unknown.
	Topics     []string
	Partitions int
	Lag        int64
}

func (r *request) groupRows() ([]*groupRow, error) {
	listed, err := r.reader().Groups(r.ctx)
	if len(listed) == 0 && err != nil {
		return nil, err
	}
	r.warn("Some groups are left out", err)
	rows := make([]*groupRow, len(listed))
	for i, g := range listed {
		rows[i] = &groupRow{ListedGroup: g, Lag: -1}
	}
	return rows, nil
}

// addLag fills in each group's lag in topic, or in all topics if topic is "".
func (r *request) addLag(rows []*groupRow, topic string) {
	var listed []admin.ListedGroup
	for _, g := range rows {
		if g.Type != "Share" { // Share groups have no committed offsets.
			listed = append(listed, g.ListedGroup)
		}
	}
	commits, err := r.reader().CommitsOf(r.ctx, listed)
	r.warn("The lag of some groups is unknown", err)
	var partitions []model.Partition
	for _, offsets := range commits {
		maps.DeleteFunc(offsets, func(p model.Partition, o admin.GroupOffset) bool {
			return o.Next < 0 || topic != "" && p.Topic != topic
		})
		partitions = slices.AppendSeq(partitions, maps.Keys(offsets))
	}
	ends := r.offsets(admin.LatestTimestamp, partitions)
	for _, g := range rows {
		for p, committed := range commits[g.Group] {
			g.Topics = append(g.Topics, p.Topic)
			if end, ok := ends[p]; ok {
				g.Lag = max(g.Lag, 0) + max(int64(end-committed.Next), 0)
			}
		}
		slices.Sort(g.Topics)
		g.Partitions, g.Topics = len(g.Topics), slices.Compact(g.Topics)
	}
}

type groupsPage struct {
	listing[*groupRow]
	Sort string
}

func (r *request) showGroups() error {
	order, err := r.choice("sort", "name", "lag")
	if err != nil {
		return err
	}
	rows, err := r.groupRows()
	if err != nil {
		return err
	}
	if rows = filter(r, rows, func(g *groupRow) string { return g.Group }); order == "lag" {
		r.addLag(rows, "")
		sortDescending(rows, func(g *groupRow) int64 { return g.Lag })
	}
	page := groupsPage{paginate(r, rows), order}
	if order != "lag" {
		r.addLag(page.Rows, "")
	}
	return r.show("groups", "Groups", page)
}

// offsetRow is a group's position in a partition. Unknown figures are -1.
type offsetRow struct {
	model.Partition
	Committed, End model.Offset
	Lag            int64
	Owner          string
}

// groupOffsets returns a group's positions in the assigned partitions and in all partitions for which it has
// committed an offset.
func (r *request) groupOffsets(group string, assigned ...model.Partition) ([]offsetRow, error) {
	commits, err := r.reader().Committed(r.ctx, group, false)
	if err != nil {
		return nil, err
	}
	partitions := slices.AppendSeq(assigned, maps.Keys(commits))
	slices.SortFunc(partitions, comparePartitions)
	partitions = slices.Compact(partitions)
	ends, rows := r.offsets(admin.LatestTimestamp, partitions), make([]offsetRow, len(partitions))
	for i, p := range partitions {
		row := offsetRow{Partition: p, Committed: offsetOrNone(commits, p), End: offsetOrNone(ends, p), Lag: -1}
		if row.Committed >= 0 && row.End >= 0 {
			row.Lag = max(int64(row.End-row.Committed), 0)
		}
		rows[i] = row
	}
	return rows, nil
}

func offsetOrNone(offsets map[model.Partition]model.Offset, p model.Partition) model.Offset {
	if o, ok := offsets[p]; ok {
		return o
	}
	return model.NoOffset
}

func totalLag(rows []offsetRow) int64 {
	total := int64(-1)
	for _, row := range rows {
		if row.Lag >= 0 {
			total = max(total, 0) + row.Lag
		}
	}
	return total
}

type groupPage struct {
	admin.Group
	Rows    []memberRow
	Offsets listing[offsetRow]
	Lag     int64
}

type memberRow struct {
	admin.Member
	// Assignment has one entry per topic, such as "orders: 0, 1".
	Assignment []string
}

func (r *request) showGroup() error {
	g, err := r.reader().Group(r.ctx, r.form.Get("id"))
	if err != nil {
		return err
	}
	page, owners := groupPage{Group: g}, map[model.Partition]string{}
	for _, m := range g.Members {
		m.Host = strings.TrimPrefix(m.Host, "/")
		page.Rows = append(page.Rows, memberRow{m, describeAssignment(m.Assigned)})
		for _, p := range m.Assigned {
			owners[p] = cmp.Or(m.Client, m.ID)
		}
	}
	offsets, err := r.groupOffsets(g.Group, slices.Collect(maps.Keys(owners))...)
	r.warn("The offsets are unknown", err)
	for i := range offsets {
		offsets[i].Owner = owners[offsets[i].Partition]
	}
	page.Offsets, page.Lag = paginate(r, offsets), totalLag(offsets)
	return r.show("group", phrase.Printable(g.Group), page)
}

func describeAssignment(partitions []model.Partition) (lines []string) {
	byTopic := lookup.IndexesByTopic(partitions)
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		lines = append(lines, topic+": "+strings.ReplaceAll(strings.Trim(fmt.Sprint(byTopic[topic]), "[]"), " ", ", "))
	}
	return lines
}

func (r *request) deleteGroup() error {
	group := r.form.Get("id")
	effects := []string{"This deletes its committed offsets. Its consumers then start where auto.offset.reset says."}
	return r.confirm(confirmation{Title: "Delete group " + phrase.Printable(group) + "?", Button: "Delete group", Effects: effects}, func() error {
		if err := r.writer().DeleteGroups(r.ctx, group); err != nil {
			return err
		}
		return r.done("/console/groups", "deleted")
	})
}
