package assign

import (
	"cmp"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/model"
)

// Simple is the assignor of share groups (KIP-932). It returns one assignment per member, of the partitions that
// assignable lists for each topic in ascending order. It does not use g.Partitions.
//
// Every partition is assigned, and every member gets a partition. With more members than partitions, all partitions
// are shared by the same number of members. Members keep their previous partitions as far as that balance allows. If
// the subscriptions differ, each topic is balanced by itself among its subscribers.
func Simple(g Group, assignable func(model.TopicID) []int32) []Assignment {
	s := &sharing{members: g.Members, assignable: assignable, result: make([][]sharedPartition, len(g.Members))}
	if g.Homogeneous && len(g.Members) > 0 {
		all := make([]int, len(g.Members))
		for i := range all {
			all[i] = i
		}
		s.distribute(g.Members[0].Topics, all)
		return s.assignments()
	}
	subscribers := map[model.TopicID][]int{}
	for i := range g.Members {
		for _, id := range g.Members[i].Topics {
			subscribers[id] = append(subscribers[id], i)
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(subscribers), Compare) {
		s.distribute([]model.TopicID{id}, subscribers[id])
	}
	return s.assignments()
}

type sharedPartition struct {
	topic model.TopicID
	n     int32
}

// sharing is the state of one run of Simple.
type sharing struct {
	members    []Member
	assignable func(model.TopicID) []int32
	result     [][]sharedPartition // By member.
}

// distribution assigns a set of partitions to members that all subscribe to them.
type distribution struct {
	partitions []sharedPartition
	vacancies  map[sharedPartition]int // How many more members each partition needs.
	held       [][]sharedPartition     // By position in the list of members.
}

// distribute assigns the partitions of topics to the members with the given indexes.
func (s *sharing) distribute(topics []model.TopicID, members []int) {
	d := &distribution{vacancies: map[sharedPartition]int{}, held: make([][]sharedPartition, len(members))}
	for _, id := range topics {
		for _, n := range s.assignable(id) {
			d.partitions = append(d.partitions, sharedPartition{id, n})
		}
	}
	if len(d.partitions) == 0 {
		return
	}
	perPartition := (len(members) + len(d.partitions) - 1) / len(d.partitions)
	for _, p := range d.partitions {
		d.vacancies[p] = perPartition
	}
	// Members with few partitions of other topics come first, so that they get what does not divide evenly.
	slices.SortStableFunc(members, func(a, b int) int { return cmp.Compare(len(s.result[a]), len(s.result[b])) })
	quota, spare := perPartition*len(d.partitions)/len(members), perPartition*len(d.partitions)%len(members)
	previous := make([][]sharedPartition, len(members))
	for i, member := range members {
		previous[i] = d.retain(i, previousOf(&s.members[member], topics), quota)
	}
	for i := 0; i < len(members) && spare > 0; i++ {
		if d.retain(i, previous[i], quota+1); len(d.held[i]) > quota {
			spare--
		}
	}
	d.fill()
	for i, member := range members {
		s.result[member] = append(s.result[member], d.held[i]...)
	}
}

func previousOf(m *Member, topics []model.TopicID) (list []sharedPartition) {
	for _, id := range topics {
		for _, n := range m.Previous.Of(id) {
			list = append(list, sharedPartition{id, n})
		}
	}
	return list
}

// retain gives a member its previous partitions until it has limit partitions. It returns those not considered.
func (d *distribution) retain(member int, previous []sharedPartition, limit int) []sharedPartition {
	for ; len(previous) > 0 && len(d.held[member]) < limit; previous = previous[1:] {
		if p := previous[0]; d.vacancies[p] > 0 {
			d.vacancies[p]--
			d.held[member] = append(d.held[member], p)
		}
	}
	return previous
}

// fill assigns the vacant partitions in rounds. Round n gives one more partition to each member that has at most n.
func (d *distribution) fill() {
	vacant := slices.DeleteFunc(d.partitions, func(p sharedPartition) bool { return d.vacancies[p] == 0 })
	shared := len(d.held) > len(d.vacancies)
	for round := 0; len(vacant) > 0; round++ {
		for member := 0; member < len(d.held) && len(vacant) > 0; member++ {
			if len(d.held[member]) > round {
				continue
			}
			// A vacant partition has no holder unless partitions are shared, and then each member holds very few.
			at := slices.IndexFunc(vacant, func(p sharedPartition) bool { return !shared || !slices.Contains(d.held[member], p) })
			if at < 0 {
				continue
			}
			p := vacant[at]
			d.held[member] = append(d.held[member], p)
			if d.vacancies[p]--; d.vacancies[p] == 0 {
				vacant[at] = vacant[0]
				vacant = vacant[1:]
			}
		}
	}
}

func (s *sharing) assignments() []Assignment {
	out := make([]Assignment, len(s.result))
	for i, list := range s.result {
		slices.SortFunc(list, func(a, b sharedPartition) int { return cmp.Or(Compare(a.topic, b.topic), cmp.Compare(a.n, b.n)) })
		for _, p := range list {
			if len(out[i]) == 0 || out[i][len(out[i])-1].ID != p.topic {
				out[i] = append(out[i], Topic{ID: p.topic})
			}
			last := &out[i][len(out[i])-1]
			last.Partitions = append(last.Partitions, p.n)
		}
	}
	return out
}
