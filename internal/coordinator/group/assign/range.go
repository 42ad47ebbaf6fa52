package assign

import "github.com/barnabas-log/barnabas/model"

// Range assigns each member a range of each topic's partitions, so that partitions with the same number go to the
// same member. A topic's ranges differ in size by at most one. The result is indexed like g.Members.
func Range(g Group) []Assignment {
	order := rangeOrder(g.Members)
	shares := map[model.TopicID]*rangeSplit{}
	for i := range g.Members {
		for _, id := range g.Members[i].Topics {
			s := shares[id]
			if s == nil {
				s = &rangeSplit{partitions: max(0, g.Partitions(id))}
				shares[id] = s
			}
			s.members++
		}
	}
	out := make([]Assignment, len(g.Members))
	for _, i := range order {
		for _, id := range g.Members[i].Topics {
			if list := shares[id].nextRange(); len(list) > 0 {
				out[i] = append(out[i], Topic{id, list})
			}
		}
	}
	return out
}

// rangeSplit tracks the division of one topic's partitions into ranges.
type rangeSplit struct{ partitions, members, next, taken int }

// nextRange returns the next member's range. If the partitions do not divide evenly, the first members each get one
// extra.
func (s *rangeSplit) nextRange() []int32 {
	n := s.partitions / s.members
	if s.taken < s.partitions%s.members {
		n++
	}
	s.taken++
	list := make([]int32, n)
	for i := range list {
		list[i] = int32(s.next + i)
	}
	s.next += n
	return list
}
