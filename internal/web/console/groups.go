package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/groups"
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
		listed = append(listed, g.ListedGroup)
	}
	share, others := groups.SplitShare(listed)
	commits, err := r.reader().CommitsOf(r.ctx, others)
	starts, shareErr := groups.ShareOffsetsOf(r.ctx, r.reader(), share)
	r.warn("The lag of some groups is unknown", cmp.Or(err, shareErr))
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
		for p, start := range starts[g.Group] {
			if topic != "" && p.Topic != topic {
				continue
			}
			if g.Topics = append(g.Topics, p.Topic); start.Lag >= 0 {
				g.Lag = max(g.Lag, 0) + start.Lag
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

// positions returns a group's committed offsets, or the start offsets and lags of a share group.
func (r *request) positions(group string, share bool) (offsets map[model.Partition]model.Offset, lags map[model.Partition]int64, err error) {
	if !share {
		offsets, err = r.reader().Committed(r.ctx, group, false)
		return offsets, nil, err
	}
	starts, err := r.reader().ShareOffsets(r.ctx, group)
	offsets, lags = map[model.Partition]model.Offset{}, map[model.Partition]int64{}
	for p, x := range starts {
		if offsets[p] = x.Start; x.Lag >= 0 {
			lags[p] = x.Lag
		}
	}
	return offsets, lags, err
}

// groupOffsets returns a group's positions in the assigned partitions and in all partitions for which it has
// an offset.
func (r *request) groupOffsets(group string, share bool, assigned ...model.Partition) ([]offsetRow, error) {
	commits, lags, err := r.positions(group, share)
	if err != nil {
		return nil, err
	}
	partitions := slices.AppendSeq(assigned, maps.Keys(commits))
	slices.SortFunc(partitions, comparePartitions)
	partitions = slices.Compact(partitions)
	ends, rows := r.offsets(admin.LatestTimestamp, partitions), make([]offsetRow, len(partitions))
	for i, p := range partitions {
		row := offsetRow{Partition: p, Committed: offsetOrNone(commits, p), End: offsetOrNone(ends, p), Lag: -1}
		if lag, known := lags[p]; known {
			row.Lag = lag
		} else if row.Committed >= 0 && row.End >= 0 {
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
	Share   bool
	// Settings are a share group's settings, if the user may see them.
	Settings []admin.Setting
	// SkipsExisting means that a share group starts at the end of each new partition. StartCommand changes that.
	SkipsExisting bool
	StartCommand  string
	// Topology and Tasks are those of a streams group. The tasks name their members by client id.
	Topology  []groups.Subtopology
	Tasks     []groups.Task
	MoreTasks int
}

type memberRow struct {
	admin.Member
	// Assignment has one entry per topic, such as "orders: 0, 1".
	Assignment []string
}

func (r *request) showGroup() error {
	found, err := groups.Find(r.ctx, r.reader(), r.form.Get("id"))
	if err != nil {
		return err
	}
	g := found.Group
	page, owners := groupPage{Group: g, Share: groups.IsShare(g.Type)}, map[model.Partition][]string{}
	for _, m := range g.Members {
		m.Host = strings.TrimPrefix(m.Host, "/")
		page.Rows = append(page.Rows, memberRow{m, describeAssignment(m.Assigned)})
		for _, p := range m.Assigned {
			owners[p] = append(owners[p], cmp.Or(m.Client, m.ID))
		}
	}
	offsets, err := r.groupOffsets(g.Group, page.Share, slices.Collect(maps.Keys(owners))...)
	r.warn("The offsets are unknown", err)
	for i := range offsets {
		if names := owners[offsets[i].Partition]; len(names) == 1 {
			offsets[i].Owner = names[0]
		} else if len(names) > 1 {
			offsets[i].Owner = phrase.Count(len(names), "member")
		}
	}
	page.Offsets, page.Lag = paginate(r, offsets), totalLag(offsets)
	if page.Share {
		r.addShareSettings(&page)
	}
	page.addTasks(found)
	return r.show("group", phrase.Printable(g.Group), page)
}

func (r *request) addShareSettings(page *groupPage) {
	resource := admin.Resource{Kind: admin.GroupResource, Name: page.Group.Group}
	settings, _ := r.reader().Settings(r.ctx, []admin.Resource{resource}) // The page is useful without the permission for this.
	for _, s := range settings[resource] {
		if strings.HasPrefix(s.Name, "share.") || strings.HasPrefix(s.Name, "errors.deadletterqueue.") {
			page.Settings = append(page.Settings, s)
		}
		if s.Name == groups.StartSetting && groups.IsLatest(s) {
			page.SkipsExisting, page.StartCommand = true, groups.StartEarliestCommand(resource.Name)
		}
	}
	slices.SortFunc(page.Settings, func(a, b admin.Setting) int { return strings.Compare(a.Name, b.Name) })
}

// maxTasks bounds the tasks on a page, which is refreshed every few seconds.
const maxTasks = 500

func (page *groupPage) addTasks(g groups.Found) {
	names := map[string]string{}
	for _, m := range g.Members {
		names[m.ID] = cmp.Or(m.Client, m.ID)
	}
	tasks := g.Tasks()
	page.Topology, page.Tasks, page.MoreTasks = g.Topology(), tasks[:min(len(tasks), maxTasks)], max(len(tasks)-maxTasks, 0)
	for i := range page.Tasks {
		t := &page.Tasks[i]
		t.Active, t.Target = names[t.Active], names[t.Target]
		for j, id := range t.Standbys {
			t.Standbys[j] = names[id]
		}
	}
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
	if g, err := groups.Find(r.ctx, r.reader(), group); err == nil && groups.IsShare(g.Type) {
		effects = []string{"This deletes its start offsets and acknowledgements. Its consumers then start where share.auto.offset.reset says."}
	}
	return r.confirm(confirmation{Title: "Delete group " + phrase.Printable(group) + "?", Button: "Delete group", Effects: effects}, func() error {
		if err := r.writer().DeleteGroups(r.ctx, group); err != nil {
			return err
		}
		return r.done("/console/groups", "deleted")
	})
}
