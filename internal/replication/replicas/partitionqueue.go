package replicas

import (
	"container/heap"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// partitionQueue is a priority queue of partitions, earliest time first, with each partition at most once. Checking for due
// partitions costs nothing for those that are not due.
type partitionQueue struct {
	items heapItems
}

type queueEntry struct {
	partition *partition.Partition
	at        int64 // Milliseconds since 1970.
}

// heapItems implements heap.Interface.
type heapItems struct {
	list  []queueEntry
	index map[*partition.Partition]int
}

func newPartitionQueue() partitionQueue {
	return partitionQueue{heapItems{index: map[*partition.Partition]int{}}}
}

// set inserts a partition or updates its time.
func (q *partitionQueue) set(p *partition.Partition, at int64) {
	if i, ok := q.items.index[p]; ok {
		q.items.list[i].at = at
		heap.Fix(&q.items, i)
		return
	}
	heap.Push(&q.items, queueEntry{p, at})
}

func (q *partitionQueue) remove(p *partition.Partition) {
	if i, ok := q.items.index[p]; ok {
		heap.Remove(&q.items, i)
	}
}

// takeFirst removes and returns the earliest entry. It reports false if none is due by notAfter.
func (q *partitionQueue) takeFirst(notAfter int64) (queueEntry, bool) {
	if len(q.items.list) == 0 || q.items.list[0].at > notAfter {
		return queueEntry{}, false
	}
	return heap.Pop(&q.items).(queueEntry), true
}

func (h *heapItems) Len() int           { return len(h.list) }
func (h *heapItems) Less(i, j int) bool { return h.list[i].at < h.list[j].at }

func (h *heapItems) Swap(i, j int) {
	h.list[i], h.list[j] = h.list[j], h.list[i]
	h.index[h.list[i].partition], h.index[h.list[j].partition] = i, j
}

func (h *heapItems) Push(x any) {
	h.index[x.(queueEntry).partition] = len(h.list)
	h.list = append(h.list, x.(queueEntry))
}

func (h *heapItems) Pop() any {
	n := len(h.list) - 1
	x := h.list[n]
	h.list[n] = queueEntry{}
	h.list = h.list[:n]
	delete(h.index, x.partition)
	return x
}
