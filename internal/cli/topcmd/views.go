package topcmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/clients"
	"github.com/barnabas-log/barnabas/internal/ops/groups"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// sample is the result of one poll of the cluster.
type sample struct {
	at      time.Time
	topics  []cluster.Topic
	starts  map[model.Partition]model.Offset
	ends    map[model.Partition]model.Offset
	groups  []admin.ListedGroup
	offsets map[string][]groups.Offset
	nodes   admin.Overview
	dirs    map[model.NodeID][]admin.LogDir
	clients *clients.View
}

// topView is one of the tables that top can show. Each row is a slice of cells, and numeric cells sort numerically.
type topView struct {
	name   string
	key    byte
	header []string
	// liveSort is the column that the live table is sorted by at first.
	liveSort int
	// fields are the names of the columns in JSON.
	fields []string
	// fill fills a sample from the responses that it gets.
	fill func(ctx context.Context, a *admin.Client, s *sample) error
	rows func(now, before *sample) [][]any
}

// topViews returns all views. The view of clients shows those that w watches.
func topViews(w *clients.Watcher, topic string) []*topView {
	return []*topView{
		{
			"topics", 't',
			[]string{"TOPIC", "PARTITIONS", "RECORDS/S", "RECORDS", "BYTES", "OUT OF SYNC"},
			2,
			[]string{"topic", "partitions", "recordsPerSecond", "records", "bytes", "behind"},
			sampleTopics, topicRows,
		},
		{
			"groups", 'g',
			[]string{"GROUP", "STATE", "READ/S", "LAG"},
			3,
			[]string{"group", "state", "readPerSecond", "lag"},
			sampleGroups, groupRows,
		},
		{
			"nodes", 'n',
			[]string{"NODE", "ADDRESS", "RACK", "LEADERS", "REPLICAS", "BYTES", "FREE"},
			0,
			[]string{"node", "address", "rack", "leads", "copies", "bytes", "free"},
			sampleNodes, nodeRows,
		},
		clientsView(w, topic),
	}
}

func sampleTopics(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.topics, err = a.Topics(ctx); err != nil {
		return err
	}
	s.topics = slices.DeleteFunc(s.topics, func(t cluster.Topic) bool { return t.Internal })
	lookup.OmitAdding(ctx, a, s.topics)
	names := make([]string, len(s.topics))
	for i := range names {
		names[i] = s.topics[i].Name
	}
	// Look up the start and end offsets concurrently, because a leaderless partition uses up the whole timeout. Only the
	// end offset lookup reports the error.
	var both sync.WaitGroup
	both.Go(func() { s.starts, _ = a.Starts(ctx, names...) })
	s.ends, err = a.Ends(ctx, names...)
	both.Wait()
	dirs, sampleErr := a.LogDirs(ctx)
	s.dirs = dirs
	return errors.Join(err, sampleErr)
}

func topicRows(now, before *sample) [][]any {
	size := map[string]byteCount{}
	for _, dirs := range now.dirs {
		for _, d := range dirs {
			for p, n := range d.Bytes {
				size[p.Topic] += byteCount(n)
			}
		}
	}
	var rows [][]any
	for _, t := range now.topics {
		records, written, outOfSync := int64(0), int64(0), 0
		for _, p := range t.Partitions {
			at := model.Partition{Topic: t.Name, Index: p.Index}
			records += max(0, int64(now.ends[at]-now.starts[at]))
			if old, ok := before.ends[at]; ok {
				written += max(0, int64(now.ends[at]-old))
			}
			outOfSync += max(0, len(p.Replicas)-len(p.InSync))
		}
		rows = append(rows, []any{nameCell(t.Name), len(t.Partitions), perSecond(written, now, before), records, size[t.Name], outOfSync})
	}
	return rows
}

func sampleGroups(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.groups, err = a.Groups(ctx); err != nil {
		return err
	}
	offsets, offsetsErr := groups.PositionsOfAll(ctx, a, s.groups)
	var partitions []model.Partition
	for _, of := range offsets {
		partitions = append(partitions, groups.PartitionsOf(of)...)
	}
	starts, startsErr := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.EarliestTimestamp}, partitions...)
	ends, err := a.ListOffsets(ctx, admin.OffsetQuery{Timestamp: admin.LatestTimestamp}, partitions...)
	for _, of := range offsets {
		groups.Measure(of, starts, ends)
	}
	s.offsets = offsets
	return errors.Join(offsetsErr, cmp.Or(err, startsErr))
}

func groupRows(now, before *sample) [][]any {
	var rows [][]any
	for _, g := range now.groups {
		earlier := map[model.Partition]int64{}
		for _, o := range before.offsets[g.Group] {
			earlier[o.Of()] = o.Offset
		}
		lag, read := int64(0), int64(0)
		for _, o := range now.offsets[g.Group] {
			lag += max(0, o.Lag)
			if old, ok := earlier[o.Of()]; ok && old >= 0 {
				read += max(0, o.Offset-old)
			}
		}
		rows = append(rows, []any{nameCell(g.Group), g.State, perSecond(read, now, before), lag})
	}
	return rows
}

func sampleNodes(ctx context.Context, a *admin.Client, s *sample) (err error) {
	if s.nodes, err = a.Overview(ctx); err != nil {
		return err
	}
	s.topics, err = a.Topics(ctx)
	lookup.OmitAdding(ctx, a, s.topics)
	dirs, sampleErr := a.LogDirs(ctx)
	s.dirs = dirs
	return errors.Join(err, sampleErr)
}

func nodeRows(now, _ *sample) [][]any {
	leaders, replicas := map[model.NodeID]int{}, map[model.NodeID]int{}
	for _, t := range now.topics {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	var rows [][]any
	for _, n := range now.nodes.Nodes {
		used, free := byteCount(0), byteCount(0)
		for _, d := range now.dirs[n.ID] {
			for _, size := range d.Bytes {
				used += byteCount(size)
			}
			free += byteCount(max(0, d.Free))
		}
		rows = append(rows, []any{n.ID, n.Address, nameCell(n.Rack), leaders[n.ID], replicas[n.ID], used, free})
	}
	return rows
}

// nameCell is an untrusted name. It is verbatim in JSON and made terminal-safe in a table.
type nameCell string

func (n nameCell) String() string { return output.OrDash(string(n)) }

// byteCount is shown with a unit.
type byteCount int64

func (b byteCount) String() string { return units.FormatBytes(float64(b)) }

func perSecond(n int64, now, before *sample) int64 {
	seconds := now.at.Sub(before.at).Seconds()
	if seconds <= 0 {
		return 0
	}
	return int64(float64(n)/seconds + 0.5)
}
