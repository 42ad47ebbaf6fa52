package assign

import (
	"cmp"
	"slices"
)

// Uniform balances partitions across members as evenly as possible, and keeps previous assignments where balance
// allows. The result is indexed like g.Members.
func Uniform(g Group) []Assignment {
	if len(g.Members) == 0 {
		return nil
	}
	t := newTable(&g)
	if g.Same {
		t.level()
	} else {
		t.mix()
	}
	return t.assignments()
}

// level handles homogeneous subscriptions. Each member gets a quota, and quotas differ by at most one partition.
func (t *table) level() {
	total := 0
	for _, owners := range t.owners {
		total += len(owners)
	}
	members := len(t.group.Members)
	quota, extra := total/members, total%members
	var missing []int // Members below their quota, once per missing partition.
	for i := range t.group.Members {
		most := quota
		if extra > 0 {
			most++
		}
		t.has(i, func(int) bool { return true }, func(p partition) {
			if t.sizes[i] < most {
				t.give(p, i)
			}
		})
		// Extra partitions go to members that already have one, as long as enough members remain to take the rest.
		if most > quota {
			if t.sizes[i] < most && members-i > extra {
				most--
			} else {
				extra--
			}
		}
		for range most - t.sizes[i] {
			missing = append(missing, i)
		}
	}
	for n, p := range t.free() {
		t.give(p, missing[n])
	}
}

// maxRounds bounds how often mix goes over all topics. It is Kafka's number.
const maxRounds = 16

// mix handles heterogeneous subscriptions. Unassigned partitions go to the least loaded members. Then, topic by
// topic, partitions move from the most to the least loaded members until none moves.
func (t *table) mix() {
	takers := t.takers()
	for i := range t.group.Members {
		wants := func(topic int) bool {
			_, ok := slices.BinarySearch(takers[topic], i)
			return ok
		}
		t.has(i, wants, func(p partition) { t.give(p, i) })
	}
	order := t.order(takers)
	for _, topic := range order {
		t.fill(topic, takers[topic])
	}
	for range maxRounds {
		moved := 0
		for _, topic := range order {
			if len(takers[topic]) > 1 {
				moved += t.even(topic, takers[topic])
			}
		}
		if moved == 0 {
			return
		}
	}
}

// takers returns the subscribers of each topic.
func (t *table) takers() [][]int {
	takers := make([][]int, len(t.ids))
	for i := range t.group.Members {
		for _, id := range t.group.Members[i].Topics {
			topic := t.index[id]
			takers[topic] = append(takers[topic], i)
		}
	}
	return takers
}

// order sorts topics by most partitions per subscriber, then by fewest subscribers.
func (t *table) order(takers [][]int) []int {
	list := make([]int, len(t.ids))
	for i := range list {
		list[i] = i
	}
	slices.SortStableFunc(list, func(a, b int) int {
		return cmp.Or(
			cmp.Compare(len(t.owners[b])*len(takers[a]), len(t.owners[a])*len(takers[b])),
			cmp.Compare(len(takers[a]), len(takers[b])),
		)
	})
	return list
}

// fill assigns a topic's unassigned partitions to the least loaded members.
func (t *table) fill(topic int, takers []int) {
	least := newQueue(takers, t.sizes, func(a, b int) bool { return a < b })
	for n, owner := range t.owners[topic] {
		if owner == nobody {
			to := least.members[0]
			t.give(partition{topic, int32(n)}, to)
			least.moved(to)
		}
	}
}

// even moves a topic's partitions from the most to the least loaded members while their totals differ by more than
// one. It returns how many moved.
func (t *table) even(topic int, takers []int) (moved int) {
	owned := make(map[int][]int32, len(takers))
	for n, owner := range t.owners[topic] {
		if owner != nobody {
			owned[int(owner)] = append(owned[int(owner)], int32(n))
		}
	}
	givers := slices.DeleteFunc(slices.Clone(takers), func(i int) bool { return len(owned[i]) == 0 })
	least := newQueue(takers, t.sizes, func(a, b int) bool { return a < b })
	most := newQueue(givers, t.sizes, func(a, b int) bool { return a > b })
	for len(most.members) > 0 {
		from, to := most.members[0], least.members[0]
		if t.sizes[from]-t.sizes[to] <= 1 {
			return moved
		}
		list := owned[from]
		t.give(partition{topic, list[len(list)-1]}, to)
		moved++
		if owned[from] = list[:len(list)-1]; len(list) == 1 {
			most.drop()
		}
		for _, i := range []int{from, to} {
			least.moved(i)
			most.moved(i)
		}
	}
	return moved
}

// queue is a heap of members ordered by partition count, then by index.
type queue struct {
	members []int
	places  []int // Each member's heap index plus one; 0 if absent.
	sizes   []int
	before  func(a, b int) bool
}

func newQueue(members, sizes []int, before func(a, b int) bool) *queue {
	q := &queue{slices.Clone(members), make([]int, len(sizes)), sizes, before}
	for i, member := range q.members {
		q.places[member] = i + 1
	}
	for i := len(q.members)/2 - 1; i >= 0; i-- {
		q.down(i)
	}
	return q
}

// moved restores the heap order after a member's size has changed.
func (q *queue) moved(member int) {
	i := q.places[member] - 1
	if i < 0 {
		return
	}
	for i > 0 && q.less(i, (i-1)/2) {
		q.swap(i, (i-1)/2)
		i = (i - 1) / 2
	}
	q.down(i)
}

// drop takes the first member out.
func (q *queue) drop() {
	last := len(q.members) - 1
	q.swap(0, last)
	q.places[q.members[last]] = 0
	q.members = q.members[:last]
	q.down(0)
}

func (q *queue) less(i, j int) bool {
	a, b := q.members[i], q.members[j]
	if x, y := q.sizes[a], q.sizes[b]; x != y {
		return q.before(x, y)
	}
	return a < b
}

func (q *queue) swap(i, j int) {
	q.members[i], q.members[j] = q.members[j], q.members[i]
	q.places[q.members[i]], q.places[q.members[j]] = i+1, j+1
}

func (q *queue) down(i int) {
	for {
		child := 2*i + 1
		if child >= len(q.members) {
			return
		}
		if child+1 < len(q.members) && q.less(child+1, child) {
			child++
		}
		if !q.less(child, i) {
			return
		}
		q.swap(i, child)
		i = child
	}
}
