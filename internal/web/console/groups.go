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
	// Topics and Partitions cover the partitions that are assigned or have an offset. Lag is -1 if it is unknown.
	Topics      []string
	Partitions  int
	Lag, Missed int64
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
	positions, err := groups.PositionsOfAll(r.ctx, r.reader(), listed)
	r.warn("The lag of some groups is unknown", err)
	var partitions []model.Partition
	for group, offsets := range positions {
		positions[group] = slices.DeleteFunc(offsets, func(o groups.Offset) bool { return topic != "" && o.Topic != topic })
		partitions = append(partitions, groups.PartitionsOf(positions[group])...)
	}
	starts, ends := r.offsets(admin.EarliestTimestamp, partitions), r.offsets(admin.LatestTimestamp, partitions)
	for _, g := range rows {
		offsets := positions[g.Group]
		groups.Measure(offsets, starts, ends)
		g.Lag, g.Missed = totalLag(offsets)
		for _, o := range offsets {
			g.Topics = append(g.Topics, o.Topic)
		}
		g.Partitions, g.Topics = len(offsets), slices.Compact(g.Topics)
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

// offsetRow is a group's position in a partition, and the member that reads it.
type offsetRow struct {
	Position groups.Offset
	Owner    string
}

// withLag fills in the lag of the partitions whose leader responds.
func (r *request) withLag(offsets []groups.Offset) []groups.Offset {
	partitions := groups.PartitionsOf(offsets)
	groups.Measure(offsets, r.offsets(admin.EarliestTimestamp, partitions), r.offsets(admin.LatestTimestamp, partitions))
	return offsets
}

// totalLag returns a lag of -1 if it is unknown in all partitions.
func totalLag(offsets []groups.Offset) (lag, missed int64) {
	lag = -1
	for _, o := range offsets {
		if o.Lag >= 0 {
			lag, missed = max(lag, 0)+o.Lag, missed+o.Missed
		}
	}
	return lag, missed
}

type groupPage struct {
	admin.Group
	Rows    []memberRow
	Offsets listing[offsetRow]
	Lag     int64
	Missed  int64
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
	offsets, err := groups.Positions(r.ctx, r.reader(), g)
	r.warn("The offsets are unknown", err)
	rows := make([]offsetRow, len(offsets))
	for i, o := range r.withLag(offsets) {
		rows[i].Position = o
		if names := owners[o.Of()]; len(names) == 1 {
			rows[i].Owner = names[0]
		} else if len(names) > 1 {
			rows[i].Owner = phrase.Count(len(names), "member")
		}
	}
	page.Offsets = paginate(r, rows)
	page.Lag, page.Missed = totalLag(offsets)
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
