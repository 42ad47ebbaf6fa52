package group

import (
	"cmp"
	"slices"
)

// deal computes a sticky assignment. Members keep their partitions, unassigned partitions go to the least loaded
// members, and then partitions move until the load is even.
type deal struct {
	members []subscriber
	order   []int
	topics  []Topic
	takers  [][]int // The subscribers of each topic, in order.
	owner   [][]int // The new owner, by topic and partition, or nobody.
	claimed [][]int // The member that claims to own it now, nobody or several.
	size    []int   // The number of partitions of each member.
}

const (
	nobody  = -1
	several = -2
)

func newDeal(members []subscriber, order []int, topics []Topic) *deal {
	d := &deal{members: members, order: order, topics: topics, size: make([]int, len(members))}
	for _, t := range topics {
		var takers []int
		for _, i := range order {
			if _, wants := slices.BinarySearch(members[i].topics, t.Name); wants {
				takers = append(takers, i)
			}
		}
		d.takers = append(d.takers, takers)
		d.owner = append(d.owner, slices.Repeat([]int{nobody}, int(t.Partitions)))
		d.claimed = append(d.claimed, slices.Repeat([]int{nobody}, int(t.Partitions)))
	}
	return d
}

// keep leaves partitions with their owners. Among conflicting claims the latest generation wins. If two have the
// same generation, neither keeps the partition.
func (d *deal) keep() {
	since := make([][]int32, len(d.topics))
	for i, t := range d.topics {
		since[i] = slices.Repeat([]int32{-2}, int(t.Partitions))
	}
	for _, i := range d.order {
		m := &d.members[i]
		for _, p := range m.owned {
			t, ok := slices.BinarySearchFunc(d.topics, p.topic, func(t Topic, name string) int { return cmp.Compare(t.Name, name) })
			if !ok || p.index < 0 || p.index >= d.topics[t].Partitions {
				continue
			}
			if claimed := &d.claimed[t][p.index]; *claimed == nobody {
				*claimed = i
			} else if *claimed != i {
				*claimed = several
			}
			switch wants := slices.Contains(d.takers[t], i); {
			case m.generation > since[t][p.index]:
				since[t][p.index] = m.generation
				d.give(t, p.index, nobody)
				if wants {
					d.give(t, p.index, i)
				}
			case m.generation == since[t][p.index]:
				d.give(t, p.index, nobody)
			}
		}
	}
}

func (d *deal) give(topic int, partition int32, to int) {
	owner := &d.owner[topic][partition]
	if *owner >= 0 {
		d.size[*owner]--
	}
	if *owner = to; to >= 0 {
		d.size[to]++
	}
}

// least returns the topic's subscriber with the fewest partitions.
func (d *deal) least(topic int) int {
	return slices.MinFunc(d.takers[topic], func(a, b int) int { return cmp.Compare(d.size[a], d.size[b]) })
}

// fill assigns the unowned partitions. Topics with few subscribers come first, because they leave the least choice.
func (d *deal) fill() {
	order := make([]int, len(d.topics))
	for t := range order {
		order[t] = t
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(len(d.takers[a]), len(d.takers[b])) })
	for _, t := range order {
		if len(d.takers[t]) == 0 {
			continue
		}
		for p, owner := range d.owner[t] {
			if owner == nobody {
				d.give(t, int32(p), d.least(t))
			}
		}
	}
}

// level moves partitions to members that have at least two fewer. Each move lowers the sum of the squared sizes, so
// the loop ends.
func (d *deal) level() {
	for moved := true; moved; {
		moved = false
		smallest := slices.Min(d.size)
		for t := range d.topics {
			for p, owner := range d.owner[t] {
				if owner == nobody || d.size[owner] <= smallest+1 {
					continue
				}
				if to := d.least(t); d.size[to]+1 < d.size[owner] {
					d.give(t, int32(p), to)
					moved = true
				}
			}
		}
	}
}

// shares returns each member's assignment. In a cooperative rebalance, a partition that another member still owns
// is withheld until that member revokes it and rejoins.
func (d *deal) shares(cooperative bool) (shares [][]place, withheld bool) {
	shares = make([][]place, len(d.members))
	for t := range d.topics {
		for p, owner := range d.owner[t] {
			switch claimed := d.claimed[t][p]; {
			case owner == nobody:
			case cooperative && claimed != nobody && claimed != owner:
				withheld = true
			default:
				shares[owner] = append(shares[owner], place{d.topics[t].Name, int32(p)})
			}
		}
	}
	return shares, withheld
}
