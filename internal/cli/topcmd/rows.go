package topcmd

import (
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/topicstats"
	"github.com/barnabas-log/barnabas/model"
)

// unknown is a figure that a sample lacks, in whole or in part. A table shows it as a dash.
const unknown = -1

// count is a number of records, or their rate.
type count int64

func (c count) String() string { return output.Number(c) }

// byteCount is shown with a unit.
type byteCount int64

func (b byteCount) String() string { return output.Size(int64(b)) }

// nameCell is an untrusted name. It is verbatim in JSON and made terminal-safe in a table.
type nameCell string

func (n nameCell) String() string { return output.OrDash(string(n)) }

func perSecond(n int64, now, before *sample) count {
	seconds := now.at.Sub(before.at).Seconds()
	if seconds <= 0 {
		return unknown
	}
	return count(float64(n)/seconds + 0.5)
}

func topicRows(now, before *sample) (rows [][]any) {
	size := map[string]byteCount{}
	for _, dirs := range now.dirs {
		for _, d := range dirs {
			for p, n := range d.Bytes {
				size[p.Topic] += byteCount(n)
			}
		}
	}
	earlierPartitions := map[string]int{}
	for _, t := range before.topics {
		earlierPartitions[t.Name] = len(t.Partitions)
	}

	for _, t := range now.topics {
		var outOfSync count
		for _, p := range t.Partitions {
			outOfSync += count(max(0, len(p.Replicas)-len(p.InSync)))
			if !now.isMeasured(p) {
				size[t.Name] = unknown
			}
		}
		if now.lacksISRs {
			outOfSync = unknown
		}
		written := writeRate(t, earlierPartitions[t.Name], now, before)
		rows = append(rows, []any{nameCell(t.Name), len(t.Partitions), written, now.records(t), size[t.Name], outOfSync})
	}
	return rows
}

// isMeasured reports whether a partition has online replicas, and the sizes of all those are known.
func (s *sample) isMeasured(p cluster.Partition) bool {
	isUnmeasured := func(id model.NodeID) bool { return s.dirs[id] == nil && !slices.Contains(p.Offline, id) }
	return len(p.Offline) < len(p.Replicas) && !slices.ContainsFunc(p.Replicas, isUnmeasured)
}

func (s *sample) records(t cluster.Topic) count {
	var stats topicstats.Stats
	stats.CountRecords(t, topicstats.Logs{Starts: s.starts, Ends: s.ends})
	return count(stats.Records.Exact())
}

// writeRate leaves out the partitions that have been added since the earlier sample.
func writeRate(t cluster.Topic, earlierPartitions int, now, before *sample) count {
	var written int64
	for i, p := range t.Partitions {
		at := model.Partition{Topic: t.Name, Index: p.Index}
		end, hasEnd := now.ends[at]
		old, hasOld := before.ends[at]
		if !hasEnd || !hasOld && i < earlierPartitions {
			return unknown
		}
		if hasOld {
			written += max(0, int64(end-old))
		}
	}
	return perSecond(written, now, before)
}

func groupRows(now, before *sample) (rows [][]any) {
	wasListed := map[string]bool{}
	for _, g := range before.groups {
		wasListed[g.Group] = true
	}
	for _, g := range now.groups {
		read := count(unknown)
		_, hadOffsets := before.offsets[g.Group]
		if isNew := !wasListed[g.Group] && !before.lacksGroups; hadOffsets || isNew {
			read = readRate(g.Group, now, before)
		}
		rows = append(rows, []any{nameCell(g.Group), g.State, read, now.lag(g.Group)})
	}
	return rows
}

func (s *sample) lag(group string) count {
	offsets, isKnown := s.offsets[group]
	if figure := groups.SumLag(offsets).Figure(); isKnown && figure >= 0 {
		return count(figure)
	}
	return unknown
}

func readRate(group string, now, before *sample) count {
	offsets, isKnown := now.offsets[group]
	if !isKnown {
		return unknown
	}
	earlier := map[model.Partition]int64{}
	for _, o := range before.offsets[group] {
		if o.LacksOffset() {
			return unknown
		}
		earlier[o.Of()] = o.Offset
	}

	var read int64
	for _, o := range offsets {
		if o.LacksOffset() {
			return unknown
		}
		if old, ok := earlier[o.Of()]; ok && old >= 0 {
			read += max(0, o.Offset-old)
		}
	}
	return perSecond(read, now, before)
}

func nodeRows(now, _ *sample) (rows [][]any) {
	leaders, replicas := map[model.NodeID]int{}, map[model.NodeID]int{}
	for _, t := range now.topics {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			for _, id := range p.Replicas {
				replicas[id]++
			}
		}
	}
	for _, n := range slices.Concat(now.nodes.Nodes, now.down) {
		used, free := diskUsage(now.dirs[n.ID])
		rows = append(rows, []any{n.ID, nameCell(n.Address), nameCell(n.Rack), leaders[n.ID], replicas[n.ID], used, free})
	}
	return rows
}

// diskUsage sums up a broker's log directories. One that has failed reports no free space, and neither does a broker before Kafka 3.3.
func diskUsage(dirs []admin.LogDir) (used, free byteCount) {
	if dirs == nil {
		return unknown, unknown
	}
	hasFree := false
	for _, d := range dirs {
		for _, size := range d.Bytes {
			used += byteCount(size)
		}
		if d.Free >= 0 {
			free, hasFree = free+byteCount(d.Free), true
		}
	}
	if !hasFree {
		return used, unknown
	}
	return used, free
}
