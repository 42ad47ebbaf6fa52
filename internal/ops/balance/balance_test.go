package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

// randomCluster returns a cluster with a random placement.
func randomCluster(r *rand.Rand) (nodes []Node, parts []Partition) {
	racks := 1 + r.IntN(4)
	for i := range 1 + r.IntN(9) {
		nodes = append(nodes, Node{ID: model.NodeID(i + 1), Rack: fmt.Sprint(r.IntN(racks)), Closed: r.IntN(8) == 0})
	}
	size := int64(1)
	if r.IntN(2) == 0 {
		size = 1 << 30
	}
	few := 1 + r.IntN(len(nodes)) // All replicas start on this many nodes.
	for i := range r.IntN(120) {
		p := Partition{Partition: model.Partition{Topic: "a", Index: int32(i)}, Bytes: r.Int64N(size)}
		for _, n := range r.Perm(few)[:1+r.IntN(min(few, 4))] {
			p.Replicas = append(p.Replicas, nodes[n].ID)
		}
		parts = append(parts, p)
	}
	return nodes, parts
}

// apply returns the placement after a plan.
func apply(t *testing.T, parts []Partition, moves []Move) []Partition {
	t.Helper()
	parts = slices.Clone(parts)
	for _, m := range moves {
		p := &parts[m.Index]
		if !slices.Equal(p.Replicas, m.From) || slices.Equal(m.Replicas, m.From) {
			t.Fatalf("%v moves from %v to %v, and has %v", p.Partition, m.From, m.Replicas, p.Replicas)
		}
		for i, n := range m.Replicas {
			if slices.Contains(m.Replicas[:i], n) {
				t.Fatalf("%v has two copies on node %d", p.Partition, n)
			}
		}
		p.Replicas = m.Replicas
	}
	return parts
}

// rackConcentration measures how concentrated a partition's replicas are: the sum of the squares of the replica counts per rack.
func rackConcentration(nodes []Node, p Partition) (sum int) {
	racks := map[string]int{}
	for _, id := range p.Replicas {
		racks[nodes[id-1].Rack]++
	}
	for _, n := range racks {
		sum += n * n
	}
	return sum
}

func newReplicas(moves []Move) (n int) {
	for _, m := range moves {
		n += len(m.New())
	}
	return n
}

// In any cluster, rack diversity never decreases and closed nodes gain no replicas. No node ends up with two more
// replicas than another node to which it could move a replica.
func TestRebalanceEvensOutReplicaCounts(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 1))
		nodes, parts := randomCluster(r)
		for i := range parts {
			if seed%2 == 0 && r.IntN(4) == 0 {
				parts[i].Traffic = r.Int64N(10 << 20)
			}
		}
		moves := Even(nodes, parts)
		after := apply(t, parts, moves)
		for i, p := range after {
			if len(p.Replicas) != len(parts[i].Replicas) || rackConcentration(nodes, p) > rackConcentration(nodes, parts[i]) {
				t.Fatalf("seed %d: %v is on %v, and was on %v", seed, p.Partition, p.Replicas, parts[i].Replicas)
			}
		}
		for _, m := range moves {
			for _, n := range m.New() {
				if nodes[n-1].Closed {
					t.Fatalf("seed %d: node %d is closed and gets %v", seed, n, m.Partition.Partition)
				}
			}
		}
		w := newPlacement(nodes, after)
		for a := range nodes {
			for b := range nodes {
				if nodes[a].Closed || nodes[b].Closed {
					continue
				}
				if w.replicaCounts[a] > w.replicaCounts[b]+1 && len(w.movablePartitions(a, b)) > 0 {
					t.Fatalf("seed %d: node %d has %d copies, and %d has %d", seed, a+1, w.replicaCounts[a], b+1, w.replicaCounts[b])
				}
				for _, p := range after {
					if w.leads[a] > w.leads[b]+1 && p.Replicas[0] == nodes[a].ID && slices.Contains(p.Replicas, nodes[b].ID) {
						t.Fatalf("seed %d: node %d leads %d, and %d leads %d", seed, a+1, w.leads[a], b+1, w.leads[b])
					}
				}
			}
		}
		if again := Even(nodes, after); len(again) > 0 {
			t.Fatalf("seed %d: not at rest: %v", seed, again)
		}
	}
}

// Without racks and sizes, only surplus replicas move.
func TestRebalanceMovesFewReplicas(t *testing.T) {
	for seed := range uint64(1000) {
		nodes, parts := randomCluster(rand.New(rand.NewPCG(seed, 2)))
		for i := range nodes {
			nodes[i].Rack, nodes[i].Closed = "", false
		}
		for i := range parts {
			parts[i].Bytes = 0
		}
		before := newPlacement(nodes, parts).replicaCounts
		slices.SortFunc(before, func(a, b int) int { return b - a })
		total, want := 0, 0
		for _, n := range before {
			total += n
		}
		for i, n := range before {
			fair := total / len(nodes)
			if i < total%len(nodes) {
				fair++
			}
			want += max(0, n-fair)
		}
		if got := newReplicas(Even(nodes, parts)); got != want {
			t.Fatalf("seed %d: %d copies moved, %d needed", seed, got, want)
		}
	}
}

// A few large partitions on one node are spread over several nodes.
func TestRebalanceSpreadsLargePartitions(t *testing.T) {
	nodes := []Node{{ID: 1}, {ID: 2}, {ID: 3}}
	var parts []Partition
	for i := range 30 {
		p := Partition{Partition: model.Partition{Topic: "a", Index: int32(i)}, Replicas: []model.NodeID{nodes[i%3].ID}, Bytes: 1 << 10}
		if i%3 == 0 {
			p.Bytes = 1 << 30
		}
		parts = append(parts, p)
	}
	moves := Even(nodes, parts)
	w := newPlacement(nodes, apply(t, parts, moves))
	if most := slices.Max(w.bytes); most > 4<<30+1<<20 || slices.Max(w.replicaCounts) != 10 || newReplicas(moves) > 12 {
		t.Errorf("bytes %v, copies %v, %d copied", w.bytes, w.replicaCounts, newReplicas(moves))
	}
}

// Busy partitions with one leader are spread out. No data moves if every node has a replica, and nothing moves if the gain
// is small or disk usage would become uneven.
func TestRebalanceSpreadsBusyPartitions(t *testing.T) {
	f := func(replicas int, traffic int64, sizes [3]int64, wantLeaders, wantCopied int) {
		t.Helper()
		nodes := []Node{{ID: 1}, {ID: 2}, {ID: 3}}
		var parts []Partition
		for i := range 9 {
			p := Partition{Partition: model.Partition{Topic: "a", Index: int32(i)}, Bytes: sizes[i%3]}
			for j := range replicas {
				p.Replicas = append(p.Replicas, nodes[(i/3+j)%3].ID)
			}
			if i < 3 {
				p.Bytes, p.Traffic = 100, traffic
			}
			parts = append(parts, p)
		}
		moves := Even(nodes, parts)
		leaders := map[model.NodeID]bool{}
		for _, p := range apply(t, parts, moves)[:3] {
			leaders[p.Replicas[0]] = true
		}
		if len(leaders) != wantLeaders || newReplicas(moves) != wantCopied {
			t.Errorf("led by %v, %d copied", leaders, newReplicas(moves))
		}
	}
	f(1, 1<<20, [3]int64{95, 98, 107}, 3, 4)
	f(3, 1<<20, [3]int64{95, 98, 107}, 3, 0)
	f(1, 1<<10, [3]int64{95, 98, 107}, 1, 0)
	f(1, 1<<20, [3]int64{0, 0, 300}, 1, 0)
}

// A node's replicas move to other nodes, preferably in other racks. A replica without a target stays but loses leadership.
func TestDrainMovesReplicasOffNode(t *testing.T) {
	for seed := range uint64(2000) {
		nodes, parts := randomCluster(rand.New(rand.NewPCG(seed, 3)))
		dropReplicas := seed%2 == 0
		moves, stay := Drain(nodes, parts, 1, dropReplicas)
		nodes[0].Closed = true
		left := 0
		for i, p := range apply(t, parts, moves) {
			if !slices.Contains(p.Replicas, 1) {
				if len(p.Replicas) < len(parts[i].Replicas) && !dropReplicas {
					t.Fatalf("seed %d: %v has fewer copies", seed, p.Partition)
				}
				continue
			}
			left++
			for _, n := range nodes {
				others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id model.NodeID) bool { return nodes[id-1].Closed })
				if !n.Closed && !slices.Contains(p.Replicas, n.ID) || p.Replicas[0] == 1 && len(others) > 0 || dropReplicas && len(p.Replicas) > 1 {
					t.Fatalf("seed %d: %v stays on %v, and there is node %d", seed, p.Partition, p.Replicas, n.ID)
				}
			}
		}
		if left != stay {
			t.Fatalf("seed %d: %d stay, not %d", seed, left, stay)
		}
	}
}

// This benchmark plans for a large cluster that has gained ten nodes.
func BenchmarkEven(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 1))
	var nodes []Node
	for i := range 50 {
		nodes = append(nodes, Node{ID: model.NodeID(i + 1), Rack: fmt.Sprint(i % 3)})
	}
	var parts []Partition
	for i := range 10_000 {
		p := Partition{Partition: model.Partition{Topic: "a", Index: int32(i)}, Bytes: r.Int64N(1 << 30), Traffic: 100 << 20 / (1 + r.Int64N(5000))}
		for _, n := range r.Perm(40)[:3] {
			p.Replicas = append(p.Replicas, nodes[n].ID)
		}
		parts = append(parts, p)
	}
	for b.Loop() {
		if len(Even(nodes, parts)) == 0 {
			b.Fatal("nothing moves")
		}
	}
}
