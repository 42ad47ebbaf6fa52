package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

func topic(n int) (id model.TopicID) {
	id[0], id[15] = byte(n>>8), byte(n)
	return id
}

// testGroup is a group whose members and topics change.
type testGroup struct {
	sizes   map[model.TopicID]int
	members []Member
}

func (s *testGroup) group() Group {
	slices.SortFunc(s.members, func(a, b Member) int { return slices.Compare([]byte(a.ID), []byte(b.ID)) })
	same := true
	for i := range s.members {
		same = same && slices.Equal(s.members[i].Topics, s.members[0].Topics)
	}
	return Group{s.members, same, func(id model.TopicID) int { return s.sizes[id] }}
}

// check verifies what all assignors guarantee: every subscribed partition has exactly one owner, which subscribes
// to it.
func (s *testGroup) check(out []Assignment) error {
	owner := map[string]int{}
	wanted := map[model.TopicID]bool{}
	for i, a := range out {
		for _, id := range s.members[i].Topics {
			wanted[id] = true
		}
		if !slices.IsSortedFunc(a, func(x, y Topic) int { return Compare(x.ID, y.ID) }) {
			return fmt.Errorf("topics of %s are out of order", s.members[i].ID)
		}
		for _, t := range a {
			if !slices.Contains(s.members[i].Topics, t.ID) {
				return fmt.Errorf("%s got a topic that it did not want", s.members[i].ID)
			}
			if len(t.Partitions) == 0 || !slices.IsSorted(t.Partitions) {
				return fmt.Errorf("partitions of %s: %v", s.members[i].ID, t.Partitions)
			}
			for _, p := range t.Partitions {
				key := fmt.Sprint(t.ID, p)
				if other, twice := owner[key]; twice || p < 0 || int(p) >= s.sizes[t.ID] {
					return fmt.Errorf("partition %d of %v: %d and %d", p, t.ID, other, i)
				}
				owner[key] = i
			}
		}
	}
	want := 0
	for id := range wanted {
		want += s.sizes[id]
	}
	if len(owner) != want {
		return fmt.Errorf("%d of %d partitions have an owner", len(owner), want)
	}
	return nil
}

// imbalance returns the largest difference in partition count between a member and another that could take one of its
// partitions.
func (s *testGroup) imbalance(out []Assignment) int {
	worst := 0
	for i, a := range out {
		for _, t := range a {
			for j := range out {
				if slices.Contains(s.members[j].Topics, t.ID) {
					worst = max(worst, out[i].Count()-out[j].Count())
				}
			}
		}
	}
	return worst
}

func countRetained(before, after Assignment) (n int) {
	for _, t := range before {
		for _, p := range t.Partitions {
			if slices.Contains(after.Of(t.ID), p) {
				n++
			}
		}
	}
	return n
}

// Members join and leave, topics grow and subscriptions change. Every partition must always have one owner, and
// members with the same subscription must be balanced.
func TestSimulation(t *testing.T) {
	t.Parallel()
	for seed := range seeds.Each(t, 1000) {
		r := rand.New(rand.NewPCG(seed, 1))
		if err := simulate(r); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func simulate(r *rand.Rand) error {
	s := &testGroup{sizes: map[model.TopicID]int{}}
	var ids []model.TopicID
	for i := range 1 + r.IntN(5) {
		ids = append(ids, topic(i))
		s.sizes[topic(i)] = r.IntN(12)
	}
	alike := r.IntN(2) == 0
	for step := range 30 {
		switch r.IntN(5) {
		case 0, 1:
			m := Member{ID: fmt.Sprintf("m%03d", r.IntN(1000)), Topics: ids}
			if !alike {
				m.Topics = slices.DeleteFunc(slices.Clone(ids), func(model.TopicID) bool { return r.IntN(3) == 0 })
			}
			if r.IntN(4) == 0 {
				m.Instance = fmt.Sprint("i", r.IntN(100))
			}
			if !slices.ContainsFunc(s.members, func(o Member) bool { return o.ID == m.ID }) {
				s.members = append(s.members, m)
			}
		case 2:
			if len(s.members) > 0 {
				i := r.IntN(len(s.members))
				s.members = slices.Delete(s.members, i, i+1)
			}
		case 3:
			s.sizes[ids[r.IntN(len(ids))]] += r.IntN(4)
		case 4:
			if len(s.members) > 0 && !alike {
				m := &s.members[r.IntN(len(s.members))]
				m.Topics = slices.DeleteFunc(slices.Clone(ids), func(model.TopicID) bool { return r.IntN(2) == 0 })
			}
		}
		g := s.group()
		if err := s.check(Range(g)); err != nil {
			return fmt.Errorf("step %d: range: %w", step, err)
		}
		out := Uniform(g)
		if err := s.check(out); err != nil {
			return fmt.Errorf("step %d: uniform: %w", step, err)
		}
		if d := s.imbalance(out); d > 1 && g.Homogeneous {
			return fmt.Errorf("step %d: uniform: sizes differ by %d", step, d)
		}
		for i := range out {
			s.members[i].Previous = out[i]
		}
		// Assigning again without a change must move nothing.
		for i, again := range Uniform(s.group()) {
			if !again.Equal(out[i]) {
				return fmt.Errorf("step %d: uniform moves partitions of %s without a reason", step, s.members[i].ID)
			}
		}
	}
	return nil
}

// A new member takes its share, and no other partition moves.
func TestUniformIsSticky(t *testing.T) {
	t.Parallel()
	s := &testGroup{sizes: map[model.TopicID]int{topic(1): 12, topic(2): 12}}
	for i := range 3 {
		s.members = append(s.members, Member{ID: fmt.Sprint("m", i), Topics: []model.TopicID{topic(1), topic(2)}})
	}
	for i, a := range Uniform(s.group()) {
		s.members[i].Previous = a
	}
	s.members = append(s.members, Member{ID: "m3", Topics: s.members[0].Topics})
	out := Uniform(s.group())
	stayed := 0
	for i := range out {
		stayed += countRetained(s.members[i].Previous, out[i])
		if n := out[i].Count(); n != 6 {
			t.Errorf("member %d has %d partitions", i, n)
		}
	}
	if stayed != 18 {
		t.Errorf("%d of 18 partitions stayed", stayed)
	}
}

// Previous assignments with nonexistent or duplicate partitions still yield a valid result.
func TestInvalidPreviousAssignmentsAreIgnored(t *testing.T) {
	t.Parallel()
	invalid := Assignment{{topic(1), []int32{-1, 0, 1, 2, 7, 1 << 30}}, {topic(9), []int32{0}}}
	for _, same := range []bool{true, false} {
		s := &testGroup{sizes: map[model.TopicID]int{topic(1): 4}}
		for i := range 3 {
			s.members = append(s.members, Member{ID: fmt.Sprint(i), Topics: []model.TopicID{topic(1)}, Previous: invalid})
		}
		g := s.group()
		g.Homogeneous = same
		if err := s.check(Uniform(g)); err != nil {
			t.Errorf("same %v: %v", same, err)
		}
	}
}

func TestRangeOrdersStaticMembersFirst(t *testing.T) {
	t.Parallel()
	one, two := topic(1), topic(2)
	s := &testGroup{sizes: map[model.TopicID]int{one: 5, two: 2}, members: []Member{
		{ID: "a", Topics: []model.TopicID{one, two}},
		{ID: "b", Topics: []model.TopicID{one}, Instance: "z"},
		{ID: "c", Topics: []model.TopicID{one, two}, Instance: "y"},
	}}
	got := fmt.Sprint(Range(s.group()))
	want := fmt.Sprint([]Assignment{{{one, []int32{4}}, {two, []int32{1}}}, {{one, []int32{2, 3}}}, {{one, []int32{0, 1}}, {two, []int32{0}}}})
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// Groups without members, without subscriptions or with a deleted topic get empty assignments.
func TestNothingToAssignGivesEmptyAssignments(t *testing.T) {
	t.Parallel()
	gone := Group{Members: []Member{{ID: "a", Topics: []model.TopicID{topic(1)}}}, Partitions: func(model.TopicID) int { return -1 }}
	for _, g := range []Group{{}, gone, {Members: []Member{{ID: "a"}}, Homogeneous: true, Partitions: func(model.TopicID) int { return 1 }}} {
		for _, out := range [][]Assignment{Uniform(g), Range(g)} {
			for _, a := range out {
				if len(a) > 0 {
					t.Errorf("%v gave %v", g.Members, a)
				}
			}
		}
	}
}

func BenchmarkUniform(b *testing.B) {
	for _, same := range []bool{true, false} {
		s := &testGroup{sizes: map[model.TopicID]int{}}
		for i := range 10 {
			s.sizes[topic(i)] = 100
		}
		for i := range 100 {
			m := Member{ID: fmt.Sprintf("%03d", i)}
			for j := range 10 {
				if same || (i+j)%3 > 0 {
					m.Topics = append(m.Topics, topic(j))
				}
			}
			s.members = append(s.members, m)
		}
		b.Run(fmt.Sprintf("same=%v", same), func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				Uniform(s.group())
			}
		})
	}
}
