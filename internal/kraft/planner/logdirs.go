package planner

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// LogDirsRequest returns the request whose responses [Cluster.AddLogDirs] takes.
func LogDirsRequest() *wire.DescribeLogDirsRequest {
	q := wire.NewDescribeLogDirsRequest()
	q.Topics, q.IncludeReservedBytes = nil, true // Nil requests all topics.
	return q
}

// AddLogDirs fills in the directories of nodes, and the logs and sizes of partitions, from the nodes' responses. It
// returns how many logs of each node belong to partitions that the cluster does not list.
func (c *Cluster) AddLogDirs(responses map[model.NodeID]*wire.DescribeLogDirsResponse) (unlisted map[model.NodeID]int) {
	byTopic := map[string][]*Partition{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		list := byTopic[p.Topic]
		for len(list) <= int(p.Index) {
			list = append(list, nil)
		}
		list[p.Index], byTopic[p.Topic] = p, list
		p.Logs = make([]Log, 0, len(p.Replicas)+len(p.Removing))
	}
	c.Measured, unlisted = true, map[model.NodeID]int{}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		r := responses[n.ID]
		if r == nil {
			continue
		}
		for j := range r.Results {
			if d := &r.Results[j]; d.ErrorCode == 0 {
				n.Dirs = append(n.Dirs, DirOf(d))
				unlisted[n.ID] += addLogs(byTopic, n, d.Topics)
			}
		}
	}
	return unlisted
}

// DirOf returns the directory that a node has described.
func DirOf(r *wire.DescribeLogDirsResponseDescribeLogDirsResult) Dir {
	total := max(r.TotalBytes, 0)
	return Dir{Path: r.LogDir, Total: total, Free: max(r.UsableBytes, 0), Reserved: min(max(r.ReservedBytes, 0), total), Cordoned: r.IsCordoned}
}

// metadataTopic is the name under which Kafka lists the metadata log.
const metadataTopic = "__cluster_metadata"

// addLogs adds the logs of a node's last directory.
func addLogs(byTopic map[string][]*Partition, n *Node, topics []wire.DescribeLogDirsResponseDescribeLogDirsTopic) (unlisted int) {
	for _, t := range topics {
		list := byTopic[t.Name]
		for _, log := range t.Partitions {
			if i := int(log.PartitionIndex); i >= 0 && i < len(list) && list[i] != nil {
				p := list[i]
				p.Logs = append(p.Logs, Log{Node: n.ID, Dir: len(n.Dirs) - 1, Bytes: log.PartitionSize, Future: log.IsFutureKey})
				p.Bytes = max(p.Bytes, log.PartitionSize)
			} else if t.Name != metadataTopic {
				unlisted++
			}
		}
	}
	return unlisted
}
