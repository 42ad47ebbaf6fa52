package bootstrap_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

var simulationSeeds = flag.Int("world.seeds", 300, "seeds of TestSimulation, times $BARNABAS_WORLDS")

// simulation is a set of nodes on a network that loses and delays messages, with disks that get replaced.
type simulation struct {
	rng      *rand.Rand
	now      int
	nodes    []*node
	inFlight []message
	faulty   bool
	wipes    bool
	named    bool            // Every node has the same seeds, and they single out the voters.
	voted    map[string]bool // Directory ids that were in a cluster together with another initial voter.
}

type node struct {
	address      string
	seeds        []string
	side         int                // During the faults, it reaches only the nodes on the same side.
	down         int                // The node is down until this tick.
	incarnation  int                // The number of starts.
	disk         *bootstrap.Promise // The promise on its disk.
	cluster      string             // The cluster that it bootstrapped or joined.
	bootstrapped bool
	machine      *bootstrap.Machine // Nil while it is down, or in a cluster.
	hasInput     bool               // Whether the state machine has received a message since its last step.
}

// message is a status request or its response.
type message struct {
	due         int
	from, to    int
	incarnation int // The incarnation of the requester.
	requestID   int
	address     string
	isResponse  bool
	lost        bool
	status      bootstrap.Status
}

var errLost = errors.New("no response")

func newSimulation(seed uint64, voters, size int, wipes bool) *simulation {
	w := &simulation{rng: rand.New(rand.NewPCG(seed, 5)), faulty: true, wipes: wipes, voted: map[string]bool{}}
	for i := range size {
		w.nodes = append(w.nodes, &node{address: fmt.Sprintf("10.0.0.%d:9092", i+1), down: 1 + w.rng.IntN(200)})
	}
	if size >= 2*voters && w.rng.IntN(2) == 0 {
		for _, i := range w.rng.Perm(size)[:voters] {
			w.nodes[i].side = 1
		}
	}
	if size > voters && w.rng.IntN(3) > 0 {
		count := []int{voters, size, 1 + w.rng.IntN(size)}[w.rng.IntN(3)]
		w.named = count == voters || count >= 2*voters
		seeds := w.rng.Perm(size)[:count]
		for _, n := range w.nodes {
			for _, i := range w.rng.Perm(count) {
				n.seeds = append(n.seeds, w.nodes[seeds[i]].address)
			}
		}
		return w
	}
	all := w.rng.IntN(2) == 0
	for i, n := range w.nodes {
		for j, o := range w.nodes {
			if i != j && (all || j == 0 || i == 0 && j == 1) { // Every node has all others as seeds, or only one.
				n.seeds = append(n.seeds, o.address)
			}
		}
	}
	return w
}

func (w *simulation) start(i, voters int) {
	n := w.nodes[i]
	n.incarnation++
	n.machine, n.hasInput = nil, true
	if n.cluster == "" {
		n.machine = bootstrap.New(bootstrap.Status{Incarnation: fmt.Sprint(i, "/", n.incarnation), Address: n.address, Node: model.NoNode, Size: voters, Promise: n.disk})
		n.machine.SetSeeds(literalSeeds(n.seeds...))
	}
}

func literalSeeds(addresses ...string) map[string][]string {
	resolved := map[string][]string{}
	for _, a := range addresses {
		resolved[a] = []string{a}
	}
	return resolved
}

// random is the source of generated ids.
type random struct{ *rand.Rand }

func (r random) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return len(b), nil
}

func (w *simulation) send(l message) {
	l.due, l.lost = w.now+1+w.rng.IntN(3), false
	if w.faulty {
		l.due, l.lost = w.now+1+w.rng.IntN(40), w.rng.IntN(5) == 0
	}
	w.inFlight = append(w.inFlight, l)
}

func (w *simulation) indexOf(address string) int {
	return slices.IndexFunc(w.nodes, func(n *node) bool { return n.address == address })
}

// step advances all nodes by one tick.
func (w *simulation) step(voters int) error {
	w.now++
	for i, n := range w.nodes {
		if n.down == w.now {
			w.start(i, voters)
		}
		if n.down >= w.now {
			continue
		}
		if w.faulty && w.rng.IntN(300) == 0 {
			w.crash(n)
			continue
		}
		if n.machine != nil && n.hasInput {
			n.hasInput = false
			if err := w.advance(n); err != nil {
				return err
			}
		}
		if n.machine != nil && w.rng.IntN(15) == 0 {
			w.pollPeers(i)
		}
	}
	due := w.inFlight
	w.inFlight = nil
	for _, l := range due {
		if l.due > w.now {
			w.inFlight = append(w.inFlight, l)
		} else {
			w.deliver(l)
		}
	}
	return w.check()
}

func (w *simulation) crash(n *node) {
	n.machine, n.down = nil, w.now+1+w.rng.IntN(100)
	if w.wipes && w.rng.IntN(3) == 0 {
		n.disk, n.cluster, n.bootstrapped = nil, "", false
	}
}

// advance performs the next step of a node's state machine.
func (w *simulation) advance(n *node) error {
	out, err := n.machine.Next(random{w.rng})
	switch {
	case err != nil:
		return err
	case out.Promise != nil:
		if n.disk != nil {
			return fmt.Errorf("%s promises twice", n.address)
		}
		n.disk = out.Promise
		if w.faulty && w.rng.IntN(10) == 0 {
			w.crash(n)
			return nil
		}
		n.machine.Promised(out.Promise)
		n.hasInput = true
	case out.Bootstrap:
		return w.bootstrapCluster(n)
	case out.Join != "":
		// A cluster accepts nodes once a majority of its voters is up.
		if o := w.nodes[w.indexOf(out.Join)]; o.down < w.now && o.cluster != "" && w.hasMajority(o.cluster) {
			n.cluster, n.machine = o.cluster, nil
		}
	case out.WaitingFor == nil:
		return fmt.Errorf("%s does nothing, and does not say why", n.address)
	}
	return nil
}

// pollPeers sends a status request to every node that node i knows.
func (w *simulation) pollPeers(i int) {
	n := w.nodes[i]
	for _, to := range slices.Compact(slices.Sorted(slices.Values(append(n.machine.Addresses(), n.seeds...)))) {
		status := n.machine.Status()
		status.ToSeed = n.machine.IsSeed(to)
		w.send(message{from: i, to: w.indexOf(to), incarnation: n.incarnation, requestID: n.machine.NextRequest(), address: to, status: status})
	}
}

func (w *simulation) bootstrapCluster(n *node) error {
	p := n.disk
	me := p.Members[p.Self].Directory
	if w.voted[me] {
		return fmt.Errorf("%s bootstraps %s again with the id of a disk that may have voted", n.address, p.Cluster)
	}
	for _, o := range w.nodes {
		if o.bootstrapped && o.cluster == p.Cluster {
			w.voted[me], w.voted[o.disk.Members[o.disk.Self].Directory] = true, true
		}
	}
	n.cluster, n.bootstrapped, n.machine = p.Cluster, true, nil
	return nil
}

// hasMajority reports whether a majority of a cluster's voters have bootstrapped it and still have their disks.
func (w *simulation) hasMajority(cluster string) bool {
	have, want := 0, 0
	for _, n := range w.nodes {
		if n.bootstrapped && n.cluster == cluster {
			have, want = have+1, len(n.disk.Members)/2+1
		}
	}
	return have >= want && have > 0
}

func (w *simulation) deliver(l message) {
	from := w.nodes[l.from]
	if l.isResponse {
		switch {
		case from.machine == nil || from.incarnation != l.incarnation:
			return
		case l.lost || l.status.Incarnation == "":
			from.machine.HandleFailure(l.address, errLost)
		default:
			from.machine.HandleResponse(l.requestID, l.address, l.status)
		}
		from.hasInput = true
		return
	}
	to := w.nodes[l.to]
	l.isResponse = true
	if l.lost || to.down >= w.now || w.faulty && from.side != to.side {
		l.status = bootstrap.Status{}
		w.send(l)
		return
	}
	s := bootstrap.Status{Incarnation: fmt.Sprint(l.to, "/", to.incarnation), Address: to.address, Cluster: to.cluster}
	if to.machine != nil {
		to.machine.HandleRequest(l.status)
		to.hasInput = true
		s = to.machine.Status()
	}
	l.status = s
	w.send(l)
}

// check fails if there are two clusters. A cluster that has lost a majority of its disks is ignored.
func (w *simulation) check() error {
	clusters := map[string]bool{}
	for _, n := range w.nodes {
		if n.bootstrapped && (!w.wipes || w.hasMajority(n.cluster)) {
			clusters[n.cluster] = true
		}
	}
	if len(clusters) > 1 {
		return fmt.Errorf("there are %d clusters", len(clusters))
	}
	return nil
}

// settled reports whether all nodes are in the same cluster.
func (w *simulation) settled() bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.cluster == "" || n.cluster != w.nodes[0].cluster }) && w.hasMajority(w.nodes[0].cluster)
}

// lostMajority reports whether a cluster was bootstrapped and then lost a majority of its disks. Only an
// administrator can decide that it held no data.
func (w *simulation) lostMajority() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.cluster != "" && !w.hasMajority(n.cluster) })
}

// Bootstrapping nodes never form two clusters, and always form one once the faults end and all nodes are up.
func TestSimulation(t *testing.T) {
	t.Parallel()
	abandoned := 0
	for seed := range seeds.Each(t, *simulationSeeds) {
		voters := []int{3, 3, 5}[seed%3]
		size := voters + []int{0, 0, 0, 1, 3, 3, 4}[seed%7]
		w := newSimulation(seed, voters, size, seed%2 == 0 && size == voters)
		for range 100 + w.rng.IntN(600) {
			if err := w.step(voters); err != nil {
				t.Fatalf("seed %d, tick %d: %v", seed, w.now, err)
			}
		}
		w.faulty = false
		for until := w.now + 800; w.now < until && !w.settled(); {
			if err := w.step(voters); err != nil {
				t.Fatalf("seed %d, tick %d: %v", seed, w.now, err)
			}
		}
		switch {
		case w.settled() || size > voters && !w.named: // With too many seeds or too few, bootstrapping may be rejected.
		case w.wipes && w.lostMajority():
			abandoned++
		default:
			for _, n := range w.nodes {
				if n.machine != nil {
					out, _ := n.machine.Next(random{w.rng})
					t.Log(n.address, n.machine.Status(), out)
				} else {
					t.Log(n.address, n.cluster, n.bootstrapped)
				}
			}
			t.Fatalf("seed %d: no cluster after all faults", seed)
		}
	}
	if n := seeds.Count(*simulationSeeds); abandoned > n/20+1 {
		t.Errorf("%d of %d clusters lost a majority of their disks, which is too many for a meaningful test", abandoned, n)
	}
}
