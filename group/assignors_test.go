package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/wire"
)

func formatAssignments(members []subscriber, assignments [][]topicPartition) string {
	var out []string
	for i, assignment := range assignments {
		slices.SortFunc(assignment, compareTopicPartitions)
		text := members[i].id + ":"
		for _, p := range assignment {
			text += fmt.Sprint(" ", p.topic, p.index)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// The results of range and round robin are those of Kafka's RangeAssignor and RoundRobinAssignor.
func TestAssignorsMatchKafka(t *testing.T) {
	a, b, c := subscriber{id: "a", topics: []string{"t", "u"}}, subscriber{id: "b", topics: []string{"t", "u"}}, subscriber{id: "c", topics: []string{"u"}}
	static := subscriber{id: "z", instance: "i", topics: []string{"t"}}
	topics := []Topic{{Name: "t", Partitions: 3}, {Name: "u", Partitions: 3}}
	f := func(s Strategy, want string, members ...subscriber) {
		t.Helper()
		assignments, withheld := assign(s, members, topics)
		if got := formatAssignments(members, assignments); got != want || withheld {
			t.Errorf("%s: %s, want %s", s, got, want)
		}
	}
	f(Range, "a: t0 t1 u0 u1, b: t2 u2", a, b)
	f(Range, "b: t2 u2, a: t0 t1 u0 u1", b, a)
	f(Range, "a: t2 u0 u1 u2, z: t0 t1", a, static)
	f(Range, "a: t0 t1 u0, b: t2 u1, c: u2", a, b, c)
	f(RoundRobin, "a: t0 t2 u1, b: t1 u0 u2", a, b)
	f(RoundRobin, "a: t0 t2 u2, b: t1 u0, c: u1", a, b, c)
	f(Sticky, "a: t0 t2 u1, b: t1 u0 u2", a, b)
	f(Sticky, "c: u0 u1 u2", c)
	f(Range, "")
}

// Whatever partitions the members claim, the sticky assignors assign all of them, evenly if the subscriptions are
// equal, and with the fewest moves. A cooperative member never gets a partition that another still owns.
func TestStickyAssignorsBalanceWithFewestMoves(t *testing.T) {
	for seed := range seeds.Each(t, 2000) {
		r := rand.New(rand.NewPCG(seed, 11))
		var topics []Topic
		for i := range 1 + r.IntN(4) {
			topics = append(topics, Topic{Name: fmt.Sprint("t", i), Partitions: int32(1 + r.IntN(8))})
		}
		same := r.IntN(2) == 0
		members := make([]subscriber, 1+r.IntN(6))
		for i := range members {
			members[i] = subscriber{id: fmt.Sprint("m", i), generation: int32(r.IntN(3) - 1)}
			for _, t := range topics {
				if same || r.IntN(3) > 0 {
					members[i].topics = append(members[i].topics, t.Name)
				}
				for p := range t.Partitions + 1 {
					if r.IntN(len(members)+1) == 0 {
						members[i].owned = append(members[i].owned, topicPartition{t.Name, p})
					}
				}
			}
		}
		for _, s := range []Strategy{Sticky, CooperativeSticky} {
			assignments, withheld := assign(s, members, topics)
			if err := checkAssignments(members, topics, assignments, s == CooperativeSticky, same, withheld); err != nil {
				t.Fatalf("seed %d, %s: %v: %s", seed, s, err, formatAssignments(members, assignments))
			}
		}
		// Members that own the previous assignment keep it.
		assignments, _ := assign(Sticky, members, topics)
		for i := range members {
			members[i].owned, members[i].generation = assignments[i], 7
		}
		for _, s := range []Strategy{Sticky, CooperativeSticky} {
			again, withheld := assign(s, members, topics)
			if formatAssignments(members, again) != formatAssignments(members, assignments) || withheld {
				t.Fatalf("seed %d: %s became %s", seed, formatAssignments(members, assignments), formatAssignments(members, again))
			}
		}
	}
}

func checkAssignments(members []subscriber, topics []Topic, assignments [][]topicPartition, cooperative, same, withheld bool) error {
	owners := map[topicPartition]int{}
	least, most := 1<<30, 0
	for i, assignment := range assignments {
		least, most = min(least, len(assignment)), max(most, len(assignment))
		for _, p := range assignment {
			if _, twice := owners[p]; twice || !slices.Contains(members[i].topics, p.topic) {
				return fmt.Errorf("%v is given to %s", p, members[i].id)
			}
			owners[p] = i
			for j := range members {
				if cooperative && j != i && slices.Contains(members[j].owned, p) {
					return fmt.Errorf("%v is given to %s while %s has it", p, members[i].id, members[j].id)
				}
			}
		}
	}
	for _, t := range topics {
		wanted := slices.ContainsFunc(members, func(m subscriber) bool { return slices.Contains(m.topics, t.Name) })
		for p := range t.Partitions {
			if _, given := owners[topicPartition{t.Name, p}]; !given && wanted && !withheld {
				return fmt.Errorf("%s%d is given to nobody", t.Name, p)
			}
		}
	}
	if same && !withheld && most-least > 1 {
		return fmt.Errorf("one has %d, another %d", least, most)
	}
	return nil
}

// Subscriptions are encoded as in the Java client and survive a round trip. Malformed bytes cause an error or are
// ignored.
func TestSubscriptionSurvivesRoundTrip(t *testing.T) {
	m := New(Options{Group: "g", InstanceID: "i", Rack: "east", Strategies: []Strategy{Sticky}}, time.Time{})
	m.topics, m.epoch, m.previousGeneration = []string{"t", "u"}, 5, 5
	m.previous = []Partition{{Topic: "t", Index: 1}, {Topic: "t", Index: 2}, {Topic: "u"}}
	data := m.subscription(Sticky)
	subscribers, err := decodeSubscriptions([]wire.JoinGroupResponseMember{{MemberID: "a", Metadata: data}})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(subscribers[0]); got != "{a  east [t u] [{t 1} {t 2} {u 0}] 5}" {
		t.Error(got)
	}
	for n := range data {
		_, _ = decodeSubscriptions([]wire.JoinGroupResponseMember{{Metadata: data[:n]}})
		_, _, _ = decodeStickyUserData(data[n:])
		_, _ = decodeAssignment(data[n:])
	}
}

// Any subscription of another member is either rejected, or decoded into one that the assignors can handle.
func FuzzMembers(f *testing.F) {
	m := Member{topics: []string{"t"}, owned: []Partition{{Topic: "t", Index: 1}}}
	m.previous = m.owned
	all := []Strategy{Range, RoundRobin, Sticky, CooperativeSticky}
	for _, s := range all {
		f.Add(m.subscription(s))
	}
	f.Add(appendAssignments(nil, []subscriber{{}}, [][]topicPartition{{{"t", 0}}})[0].Assignment)
	f.Fuzz(func(_ *testing.T, said []byte) {
		_, _ = decodeAssignment(said)
		_, _, _ = decodeStickyUserData(said)
		for _, s := range all {
			if subscribers, err := decodeSubscriptions([]wire.JoinGroupResponseMember{{MemberID: "a", Metadata: said}, {MemberID: "b", Metadata: m.subscription(s)}}); err == nil {
				assign(s, subscribers, []Topic{{Name: "t", Partitions: 3}})
			}
		}
	})
}
