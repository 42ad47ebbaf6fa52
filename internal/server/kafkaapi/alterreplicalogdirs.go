package kafkaapi

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// alterReplicaLogDirs moves replicas between log directories (KIP-113). If a partition appears more than once, the
// last directory applies.
func (h *logDirHandler) alterReplicaLogDirs(c *call, q *wire.AlterReplicaLogDirsRequest) wire.Response {
	return h.moveBetweenLogDirs(q, func(err error) int16 { return h.responder.codeOf(err, c) })
}

func (h *logDirHandler) moveBetweenLogDirs(q *wire.AlterReplicaLogDirsRequest, codeOf func(error) int16) wire.Response {
	moves := logDirMovesOf(q)
	r := wire.NewAlterReplicaLogDirsResponse()
	places := map[string]int{}
	for _, w := range moves {
		at, known := places[w.partition.Topic]
		if !known {
			at = len(r.Results)
			places[w.partition.Topic] = at
			wire.Extend(&r.Results).TopicName = w.partition.Topic
		}
		y := wire.Extend(&r.Results[at].Partitions)
		y.PartitionIndex, y.ErrorCode = w.partition.Index, codeOf(h.move(w))
	}
	return r
}

// logDirMove is a partition and its requested log directory.
type logDirMove struct {
	partition model.Partition
	path      string
}

func logDirMovesOf(q *wire.AlterReplicaLogDirsRequest) (moves []logDirMove) {
	seen := map[model.Partition]int{}
	for i := range q.Dirs {
		for j := range q.Dirs[i].Topics {
			t := &q.Dirs[i].Topics[j]
			for _, n := range t.Partitions {
				p := model.Partition{Topic: t.Name, Index: n}
				at, known := seen[p]
				if !known {
					at = len(moves)
					seen[p] = at
					moves = append(moves, logDirMove{partition: p})
				}
				moves[at].path = q.Dirs[i].Path
			}
		}
	}
	return moves
}

// move moves one replica. Like Kafka, it distinguishes an unknown partition from one with no replica on this
// broker.
func (h *logDirHandler) move(w logDirMove) error {
	err := h.disks.Move(w.partition, w.path)
	if !errors.Is(err, replicas.ErrUnknown) {
		return err
	}
	t := h.image().Topic(w.partition.Topic)
	if t == nil || w.partition.Index < 0 || int(w.partition.Index) >= len(t.Partitions) {
		return wire.UnknownTopicOrPartition
	}
	return wire.ReplicaNotAvailable
}
