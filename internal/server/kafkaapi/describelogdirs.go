package kafkaapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// logDirHandler describes the log directories and moves replicas between them.
type logDirHandler struct {
	*nodeView
	responder *responder
	disks     Disks
}

// logDirsWithError is the first DescribeLogDirs version with a top-level error (KIP-784).
const logDirsWithError = 3

// describeLogDirs lists the replicas in each log directory (KIP-113).
func (h *logDirHandler) describeLogDirs(c *call, q *wire.DescribeLogDirsRequest) wire.Response {
	return h.logDirsResponse(q, func(err error) int16 { return h.responder.codeOf(err, c) })
}

// ServeLogDirs serves a DescribeLogDirs or AlterReplicaLogDirs request of this node's own balancer.
func (a *API) ServeLogDirs(q wire.Request) wire.Response {
	codeOf := func(err error) int16 { return int16(code(err)) }
	if moves, ok := q.(*wire.AlterReplicaLogDirsRequest); ok {
		return a.logDirs.moveBetweenLogDirs(moves, codeOf)
	}
	return a.logDirs.logDirsResponse(q.(*wire.DescribeLogDirsRequest), codeOf)
}

func (h *logDirHandler) logDirsResponse(q *wire.DescribeLogDirsRequest, codeOf func(error) int16) wire.Response {
	r := wire.NewDescribeLogDirsResponse()
	var wanted map[model.Partition]bool // Nil means all partitions.
	if q.Topics != nil {
		wanted = map[model.Partition]bool{}
		for i := range q.Topics {
			for _, n := range q.Topics[i].Partitions {
				wanted[model.Partition{Topic: q.Topics[i].Topic, Index: n}] = true
			}
		}
	}
	for _, d := range h.disks.LogDirs(wanted) {
		x := wire.Extend(&r.Results)
		x.LogDir, x.ErrorCode = d.Path, codeOf(d.Err)
		if d.Err == nil {
			x.TotalBytes, x.UsableBytes, x.IsCordoned = d.Usage.Total, d.Usage.Free, d.Cordoned
			x.Topics = logsByTopic(d.Logs, q.IncludeRemoteSizes)
			if q.IncludeReservedBytes {
				x.ReservedBytes = d.Usage.Total - d.Usage.Used - d.Usage.Free
			}
		}
	}
	return r
}

// logsByTopic counts before it allocates, because growing the lists would cost more than filling them.
func logsByTopic(logs []replicas.LogInDir, withRemoteSizes bool) []wire.DescribeLogDirsResponseDescribeLogDirsTopic {
	places, placeOfLog := map[string]int{}, make([]int, len(logs))
	var counts []int
	for i, l := range logs {
		at, known := places[l.Partition.Topic]
		if !known {
			at, counts = len(counts), append(counts, 0)
			places[l.Partition.Topic] = at
		}
		placeOfLog[i] = at
		counts[at]++
	}
	topics := make([]wire.DescribeLogDirsResponseDescribeLogDirsTopic, 0, len(counts))
	for i, l := range logs {
		at := placeOfLog[i]
		if at == len(topics) {
			t := wire.Extend(&topics)
			t.Name, t.Partitions = l.Partition.Topic, slices.Grow(t.Partitions, counts[at])
		}
		y := wire.Extend(&topics[at].Partitions)
		y.PartitionIndex, y.PartitionSize, y.OffsetLag, y.IsFutureKey = l.Partition.Index, l.Bytes, l.Lag, l.Future
		if withRemoteSizes {
			y.RemoteSize = l.RemoteBytes
		}
	}
	return topics
}
