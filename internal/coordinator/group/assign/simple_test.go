package assign

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

func TestSimpleIsBalancedAndSticky(t *testing.T) {
	for seed := range seeds.Each(t, 1000) {
		r := rand.New(rand.NewPCG(seed, 1))
		topics, partitions := []model.TopicID{{1}, {2}}, map[model.TopicID][]int32{}
		g := Group{Homogeneous: r.IntN(2) == 0}
		assignable := func(id model.TopicID) []int32 { return partitions[id] }
		for step := range 20 {
			id := topics[r.IntN(2)]
			switch n := r.IntN(4); {
			case n == 0 || step == 0:
				partitions[id] = append(partitions[id], int32(2*len(partitions[id]))) // Not every partition is initialized.
			case n == 1 && len(g.Members) > 0:
				at := r.IntN(len(g.Members))
				g.Members = slices.Delete(g.Members, at, at+1)
			case g.Homogeneous || r.IntN(2) == 0:
				g.Members = append(g.Members, Member{ID: fmt.Sprint(step), Topics: topics})
			default:
				g.Members = append(g.Members, Member{ID: fmt.Sprint(step), Topics: []model.TopicID{id}})
			}
			for i, a := range Simple(g, assignable) {
				g.Members[i].Previous = a
			}
			if g.Homogeneous {
				checkSharing(t, g, topics, partitions)
			} else {
				checkSharing(t, g, topics[:1], partitions)
				checkSharing(t, g, topics[1:], partitions)
			}
			for i, a := range Simple(g, assignable) {
				if !a.Equal(g.Members[i].Previous) {
					t.Fatalf("member %d moves from %v to %v although nothing has changed", i, g.Members[i].Previous, a)
				}
			}
		}
	}
}

// checkSharing checks the balance of topics that have the same subscribers.
func checkSharing(t *testing.T, g Group, topics []model.TopicID, partitions map[model.TopicID][]int32) {
	t.Helper()
	holders, total := map[sharedPartition]int{}, 0
	var loads []int
	for i := range g.Members {
		held := previousOf(&g.Members[i], topics)
		if slices.Contains(g.Members[i].Topics, topics[0]) {
			loads = append(loads, len(slices.Compact(slices.Clone(held))))
		} else if len(held) > 0 {
			t.Fatalf("member %d has %v without subscribing", i, held)
		}
		for _, p := range slices.Compact(held) {
			holders[p]++
		}
	}
	for _, id := range topics {
		total += len(partitions[id])
	}
	if total == 0 || len(loads) == 0 {
		return
	}
	for _, id := range topics {
		for _, n := range partitions[id] {
			if got, want := holders[sharedPartition{id, n}], (len(loads)+total-1)/total; got != want {
				t.Fatalf("partition %d has %d members, want %d: %v", n, got, want, g.Members)
			}
		}
	}
	if len(holders) != total || slices.Min(loads) == 0 || slices.Max(loads)-slices.Min(loads) > 1 {
		t.Fatalf("the loads are %v: %v", loads, g.Members)
	}
}
