package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func TestStickyIsBalancedAndMovesFewTasks(t *testing.T) {
	for seed := range seeds.Each(t, 1000) {
		r := rand.New(rand.NewPCG(seed, 2))
		subtopologies := []Subtopology{{"0", 1 + r.Int32N(9), true}, {"1", 1 + r.Int32N(9), false}}
		stateful, standbys := int(subtopologies[0].Tasks), r.IntN(3)
		var members []StreamsMember
		for range 12 {

			if len(members) > 1 && r.IntN(3) == 0 {
				at := r.IntN(len(members))
				members = slices.Delete(members, at, at+1)
			} else {
				members = append(members, StreamsMember{Process: fmt.Sprint(r.IntN(4))})
			}
			result := Sticky(members, subtopologies, standbys)
			running, held, processes := map[Task]bool{}, map[string]bool{}, map[string]bool{}
			var loads []int
			var active, copies int
			for i, a := range result {
				if kept, _ := a.Active.Split(members[i].Current.Active.Has); len(kept) != min(len(a.Active), len(members[i].Current.Active)) {
					t.Fatalf("member %d goes from %v to %v", i, members[i].Current.Active, a.Active)
				}
				for _, task := range a.Active {
					running[task] = true
				}
				for _, task := range slices.Concat(a.Active, a.Standby) {
					held[fmt.Sprint(members[i].Process, task)] = true
				}
				active, copies, loads = active+len(a.Active), copies+len(a.Active)+len(a.Standby), append(loads, len(a.Active))
				processes[members[i].Process], members[i].Current = true, a
			}
			if tasks := stateful + int(subtopologies[1].Tasks); active != tasks || len(running) != tasks || slices.Max(loads)-slices.Min(loads) > 1 ||
				len(held) != copies || copies != tasks+stateful*min(standbys, len(processes)-1) {
				t.Fatalf("%v with %d standbys: %v", subtopologies, standbys, members)
			}
		}
	}
}

func TestStickyPrefersMembersThatHaveTheState(t *testing.T) {
	task := func(n int32) Task { return Task{"0", n} }
	members := []StreamsMember{
		{Process: "a", Offsets: []TaskOffset{{task(1), 5}, {task(2), 99}}},
		{Process: "b", Offsets: []TaskOffset{{task(1), 9}}},
		{Process: "c", Current: TaskAssignment{Standby: Tasks{task(2)}}},
	}
	if got := fmt.Sprint(Sticky(members, []Subtopology{{"0", 3, true}}, 0)); got != "[{[{0 0}] []} {[{0 1}] []} {[{0 2}] []}]" {
		t.Error(got)
	}
	members[0], members[2] = members[2], members[0]
	if got := fmt.Sprint(Sticky(members, []Subtopology{{"0", 3, true}}, 0)); got != "[{[{0 2}] []} {[{0 1}] []} {[{0 0}] []}]" {
		t.Error(got)
	}
}
