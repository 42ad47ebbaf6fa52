package fairqueue

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func child(parent *Flow, weight int) *Flow {
	f := new(Flow)
	f.Init(parent, weight)
	return f
}

// load is a connection that sends its next request as soon as the last one is served.
type load struct {
	flow *Flow
	cost time.Duration
	got  *time.Duration
}

func addLoads(f *Flow, connections int, cost time.Duration, got *time.Duration) {
	for range connections {
		f.Push(&Waiter{Work: load{f, cost, got}}, false, time.Time{})
	}
}

func serve(root *Flow, total time.Duration) {
	for total > 0 {
		w := root.Pop(time.Time{})
		l := w.Work.(load)
		l.flow.Charge(l.cost)
		*l.got += l.cost
		total -= l.cost
		l.flow.Push(w, false, time.Time{})
	}
}

func checkShare(t *testing.T, name string, got, want time.Duration) {
	t.Helper()
	if (got - want).Abs() > want/50 {
		t.Errorf("%s got %v, want %v", name, got, want)
	}
}

func TestSharesDependOnlyOnWeights(t *testing.T) {
	var root Flow
	var manyConnections, largeRequests, manyIDs, light time.Duration
	heavy := child(&root, 3)
	addLoads(child(heavy, 1), 2000, 10*time.Microsecond, &manyConnections)
	addLoads(child(heavy, 1), 1, 5*time.Millisecond, &largeRequests)
	application := child(heavy, 1)
	for range 500 {
		addLoads(child(application, 1), 1, 100*time.Microsecond, &manyIDs)
	}
	addLoads(child(&root, 1), 100, time.Millisecond, &light)
	serve(&root, 4*time.Second)
	checkShare(t, "many connections", manyConnections, time.Second)
	checkShare(t, "large requests", largeRequests, time.Second)
	checkShare(t, "many ids", manyIDs, time.Second)
	checkShare(t, "the light class", light, time.Second)
}

func TestIdleFlowGoesNextButSavesNothingUp(t *testing.T) {
	var root Flow
	var busy, late time.Duration
	idle, crowd := child(&root, 1), child(&root, 1)
	addLoads(crowd, 1000, time.Millisecond, &busy)
	serve(&root, 10*time.Second)
	addLoads(idle, 10, time.Millisecond, &late)
	busy = 0
	serve(&root, time.Millisecond)
	if busy > 0 {
		t.Error("the idle flow has waited for the busy one")
	}
	serve(&root, 2*time.Second)
	checkShare(t, "the busy flow", busy, time.Second)
}

func TestUrgencyExpires(t *testing.T) {
	var root Flow
	f, now := child(&root, 1), time.Unix(0, 0)
	f.Push(&Waiter{Work: "ordinary"}, false, now)
	f.Push(&Waiter{Work: "stale"}, true, now)
	now = now.Add(2 * urgency)
	f.Push(&Waiter{Work: "fresh"}, true, now)
	f.Push(&Waiter{Work: "fresher"}, true, now)
	var order []string
	for w := root.Pop(now); w != nil; w = root.Pop(now) {
		order = append(order, w.Work.(string))
	}
	if want := []string{"fresh", "fresher", "ordinary", "stale"}; !slices.Equal(order, want) {
		t.Errorf("served %q, want %q", order, want)
	}
}

func TestPausedFlowKeepsItsWaiters(t *testing.T) {
	var root Flow
	paused, now := child(&root, 1), time.Time{}
	inner, first, second, removed := child(paused, 1), new(Waiter), new(Waiter), new(Waiter)
	inner.Push(first, false, now)
	paused.SetPaused(true)
	inner.Push(second, false, now)
	child(paused, 1).Push(removed, false, now)
	inner.Charge(time.Second)
	if !removed.Remove() || !root.IsIdle() || root.Pop(now) != nil {
		t.Error("a waiter of the paused flow is visible")
	}
	paused.SetPaused(false)
	if root.Pop(now) != first || root.Pop(now) != second || !root.IsIdle() {
		t.Error("the waiters are not served in order")
	}
}

func TestEachWaiterLeavesExactlyOnce(t *testing.T) {
	for seed := range seeds.Each(t, 100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var root Flow
		var leaves []*Flow
		for range 3 {
			parent := child(&root, 1+random.IntN(4))
			leaves = append(leaves, child(parent, 1), child(parent, 1), child(child(parent, 1), 1))
		}
		var queued []*Waiter
		now := time.Unix(0, 0)
		for range 500 {
			now = now.Add(time.Duration(random.IntN(int(urgency))))
			switch leaf := leaves[random.IntN(len(leaves))]; random.IntN(5) {
			case 0, 1:
				queued = append(queued, new(Waiter))
				leaf.Push(queued[len(queued)-1], random.IntN(2) == 0, now)
			case 2:
				leaf.Charge(time.Duration(random.IntN(1000)))
			case 3:
				if len(queued) > 0 {
					i := random.IntN(len(queued))
					if !queued[i].Remove() || queued[i].Remove() {
						t.Fatalf("seed %d: a waiter was not removed exactly once", seed)
					}
					queued = slices.Delete(queued, i, i+1)
				}
			default:
				before, w := len(queued), root.Pop(now)
				if queued = slices.DeleteFunc(queued, func(q *Waiter) bool { return q == w }); len(queued) != max(before-1, 0) {
					t.Fatalf("seed %d: none of %d waiters was served", seed, before)
				}
			}
			if root.IsIdle() != (len(queued) == 0) {
				t.Fatalf("seed %d: idle is %v with %d waiters", seed, root.IsIdle(), len(queued))
			}
		}
	}
}
