package retention

import (
	"container/heap"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// partitionQueue is a priority queue of partitions, earliest time first, with each partition at most once. Checking for due
// partitions costs nothing for those that are not due. It implements heap.Interface.
type partitionQueue struct {
	list  []queueEntry
	index map[*partition.Partition]int
}

type queueEntry struct {
	partition *partition.Partition
	at        int64 // Milliseconds since 1970.
}

func newPartitionQueue() partitionQueue {
	return partitionQueue{index: map[*partition.Partition]int{}}
}

// set inserts a partition or updates its time.
func (q *partitionQueue) set(p *partition.Partition, at int64) {
	if i, ok := q.index[p]; ok {
		q.list[i].at = at
		heap.Fix(q, i)
		return
	}
	heap.Push(q, queueEntry{p, at})
}

func (q *partitionQueue) remove(p *partition.Partition) {
	if i, ok := q.index[p]; ok {
		heap.Remove(q, i)
	}
}

// takeFirst removes and returns the earliest entry. It reports false if none is due by notAfter.
func (q *partitionQueue) takeFirst(notAfter int64) (queueEntry, bool) {
	if len(q.list) == 0 || q.list[0].at > notAfter {
		return queueEntry{}, false
	}
	return heap.Pop(q).(queueEntry), true
}

func (q *partitionQueue) Len() int           { return len(q.list) }
func (q *partitionQueue) Less(i, j int) bool { return q.list[i].at < q.list[j].at }

func (q *partitionQueue) Swap(i, j int) {
	q.list[i], q.list[j] = q.list[j], q.list[i]
	q.index[q.list[i].partition], q.index[q.list[j].partition] = i, j
}

func (q *partitionQueue) Push(x any) {
	q.index[x.(queueEntry).partition] = len(q.list)
	q.list = append(q.list, x.(queueEntry))
}

func (q *partitionQueue) Pop() any {
	n := len(q.list) - 1
	x := q.list[n]
	q.list[n] = queueEntry{}
	q.list = q.list[:n]
	delete(q.index, x.partition)
	return x
}
