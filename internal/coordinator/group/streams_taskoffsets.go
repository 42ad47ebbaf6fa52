package group

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/wire"
)

// taskOffsets holds the changelog offsets and end offsets that a member has reported, sorted by task. They are not
// stored in the log.
type taskOffsets struct{ current, end []assign.TaskOffset }

// updatedBy returns the offsets after a heartbeat. An omitted list keeps its value.
func (o taskOffsets) updatedBy(body *wire.StreamsGroupHeartbeatRequest) (next taskOffsets, rejected *rejection) {
	if next.current, rejected = decodeTaskOffsets(body.TaskOffsets, o.current); rejected == nil {
		next.end, rejected = decodeTaskOffsets(body.TaskEndOffsets, o.end)
	}
	return next, rejected
}

func decodeTaskOffsets(reported []wire.StreamsGroupHeartbeatRequestTaskOffset, old []assign.TaskOffset) ([]assign.TaskOffset, *rejection) {
	if reported == nil {
		return old, nil
	}
	list := make([]assign.TaskOffset, len(reported))
	for i, o := range reported {
		list[i] = assign.TaskOffset{Task: assign.Task{Subtopology: strings.Clone(o.SubtopologyID), Partition: o.Partition}, Offset: o.Offset}
	}
	slices.SortFunc(list, func(a, b assign.TaskOffset) int { return assign.CompareTasks(a.Task, b.Task) })
	for i := 1; i < len(list); i++ {
		if t := list[i].Task; t == list[i-1].Task {
			return nil, reject(wire.InvalidRequest, "Task offsets contain a duplicate entry for subtopology %s and partition %d.", t.Subtopology, t.Partition)
		}
	}
	return list, nil
}

func (o taskOffsets) bytes() (n int) {
	for _, list := range [][]assign.TaskOffset{o.current, o.end} {
		for i := range list {
			n += taskOffsetBytes + len(list[i].Subtopology)
		}
	}
	return n
}
