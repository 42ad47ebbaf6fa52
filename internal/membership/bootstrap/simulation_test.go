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

var worldSeeds = flag.Int("world.seeds", 300, "worlds of TestWorlds, times $BARNABAS_WORLDS")

// world is nodes on a network that loses and delays, with disks that are replaced.
type world struct {
	rng    *rand.Rand
	now    int
	nodes  []*node
	mail   []letter
	faulty bool
	wipes  bool
	voted  map[string]bool // Ids of disks that were in a cluster when another founder was.
}

type node struct {
	address string
	seeds   []string
	down    int                // Until then.
	life    int                // Counts starts.
	disk    *bootstrap.Promise // What is on it.
	cluster string             // That it founded or joined.
	founder bool
	machine *bootstrap.Machine // Nil while it is down, or in a cluster.
	told    bool               // The machine was told something.
}

// letter is a question or its answer.
type letter struct {
	due      int
	from, to int
	life     int // Of who asked.
	question int
	address  string
	answer   bool
	lost     bool
	status   bootstrap.Status
}

var errLost = errors.New("no answer")

func newWorld(seed uint64, founders, size int, wipes bool) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 5)), faulty: true, wipes: wipes, voted: map[string]bool{}}
	for i := range size {
		w.nodes = append(w.nodes, &node{address: fmt.Sprintf("10.0.0.%d:9092", i+1), down: 1 + w.rng.IntN(200)})
	}
	all := w.rng.IntN(2) == 0
	for i, n := range w.nodes {
		for j, o := range w.nodes {
			if i != j && (all || j == 0 || i == 0 && j == 1) { // All know all, or one.
				n.seeds = append(n.seeds, o.address)
			}
		}
	}
	return w
}

func (w *world) start(i, founders int) {
	n := w.nodes[i]
	n.life++
	n.machine, n.told = nil, true
	if n.cluster == "" {
		n.machine = bootstrap.New(bootstrap.Status{Life: fmt.Sprint(i, "/", n.life), Address: n.address, Node: model.NoNode, Founders: founders, Promise: n.disk})
	}
}

// random draws ids.
type random struct{ *rand.Rand }

func (r random) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return len(b), nil
}

func (w *world) post(l letter) {
	l.due, l.lost = w.now+1+w.rng.IntN(3), false
	if w.faulty {
		l.due, l.lost = w.now+1+w.rng.IntN(40), w.rng.IntN(5) == 0
	}
	w.mail = append(w.mail, l)
}

func (w *world) at(address string) int {
	return slices.IndexFunc(w.nodes, func(n *node) bool { return n.address == address })
}

// step is a moment of all nodes.
func (w *world) step(founders int) error {
	w.now++
	for i, n := range w.nodes {
		if n.down == w.now {
			w.start(i, founders)
		}
		if n.down >= w.now {
			continue
		}
		if w.faulty && w.rng.IntN(300) == 0 {
			w.crash(n)
			continue
		}
		if n.machine != nil && n.told {
			n.told = false
			if err := w.act(n); err != nil {
				return err
			}
		}
		if n.machine != nil && w.rng.IntN(15) == 0 {
			w.ask(i)
		}
	}
	mail := w.mail
	w.mail = nil
	for _, l := range mail {
		if l.due > w.now {
			w.mail = append(w.mail, l)
		} else {
			w.deliver(l)
		}
	}
	return w.check()
}

func (w *world) crash(n *node) {
	n.machine, n.down = nil, w.now+1+w.rng.IntN(100)
	if w.wipes && w.rng.IntN(3) == 0 {
		n.disk, n.cluster, n.founder = nil, "", false
	}
}

// act lets a node do what follows.
func (w *world) act(n *node) error {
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
		n.told = true
	case out.Found:
		return w.found(n)
	case out.Join != "":
		// A cluster takes nodes once most of its members are there.
		if o := w.nodes[w.at(out.Join)]; o.down < w.now && o.cluster != "" && w.alive(o.cluster) {
			n.cluster, n.machine = o.cluster, nil
		}
	case out.Why == nil:
		return fmt.Errorf("%s does nothing, and does not say why", n.address)
	}
	return nil
}

// ask lets a node ask all others that it knows.
func (w *world) ask(i int) {
	n := w.nodes[i]
	for _, to := range slices.Compact(slices.Sorted(slices.Values(append(n.machine.Addresses(), n.seeds...)))) {
		w.post(letter{from: i, to: w.at(to), life: n.life, question: n.machine.Ask(), address: to, status: n.machine.Status()})
	}
}

func (w *world) found(n *node) error {
	p := n.disk
	me := p.Members[p.Me].Directory
	if w.voted[me] {
		return fmt.Errorf("%s founds %s anew with the id of a disk that may have voted", n.address, p.Cluster)
	}
	for _, o := range w.nodes {
		if o.founder && o.cluster == p.Cluster {
			w.voted[me], w.voted[o.disk.Members[o.disk.Me].Directory] = true, true
		}
	}
	n.cluster, n.founder, n.machine = p.Cluster, true, nil
	return nil
}

// alive reports whether most members of a cluster have founded it, and have their disks.
func (w *world) alive(cluster string) bool {
	have, want := 0, 0
	for _, n := range w.nodes {
		if n.founder && n.cluster == cluster {
			have, want = have+1, len(n.disk.Members)/2+1
		}
	}
	return have >= want && have > 0
}

func (w *world) deliver(l letter) {
	from := w.nodes[l.from]
	if l.answer {
		switch {
		case from.machine == nil || from.life != l.life:
			return
		case l.lost || l.status.Life == "":
			from.machine.Failed(l.address, errLost)
		default:
			from.machine.Heard(l.question, l.address, l.status)
		}
		from.told = true
		return
	}
	to := w.nodes[l.to]
	l.answer = true
	if l.lost || to.down >= w.now {
		l.status = bootstrap.Status{}
		w.post(l)
		return
	}
	s := bootstrap.Status{Life: fmt.Sprint(l.to, "/", to.life), Address: to.address, Cluster: to.cluster}
	if to.machine != nil {
		to.machine.Visited(l.status)
		to.told = true
		s = to.machine.Status()
	}
	l.status = s
	w.post(l)
}

// check says whether there are two clusters. One that has lost most of its disks is none.
func (w *world) check() error {
	there := map[string]bool{}
	for _, n := range w.nodes {
		if n.founder && (!w.wipes || w.alive(n.cluster)) {
			there[n.cluster] = true
		}
	}
	if len(there) > 1 {
		return fmt.Errorf("there are %d clusters", len(there))
	}
	return nil
}

// settled reports whether all nodes are in the same cluster.
func (w *world) settled() bool {
	return !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.cluster == "" || n.cluster != w.nodes[0].cluster }) && w.alive(w.nodes[0].cluster)
}

// lost reports whether a cluster was founded and then lost most of its disks: only an
// administrator can say that nothing was in it.
func (w *world) lost() bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.cluster != "" && !w.alive(n.cluster) })
}

// TestWorlds: nodes that found a cluster never make two, and always one once the faults
// are over and all live.
func TestWorlds(t *testing.T) {
	t.Parallel()
	abandoned := 0
	for seed := range seeds.Each(t, *worldSeeds) {
		founders := []int{3, 3, 5}[seed%3]
		size := founders + []int{0, 0, 0, 1, 2}[seed%5]
		w := newWorld(seed, founders, size, seed%2 == 0 && size == founders)
		for range 100 + w.rng.IntN(600) {
			if err := w.step(founders); err != nil {
				t.Fatalf("world %d, moment %d: %v", seed, w.now, err)
			}
		}
		w.faulty = false
		for until := w.now + 800; w.now < until && !w.settled(); {
			if err := w.step(founders); err != nil {
				t.Fatalf("world %d, moment %d: %v", seed, w.now, err)
			}
		}
		switch {
		case w.settled() || size > founders: // Too many may be refused.
		case w.wipes && w.lost():
			abandoned++
		default:
			for _, n := range w.nodes {
				if n.machine != nil {
					out, _ := n.machine.Next(random{w.rng})
					t.Log(n.address, n.machine.Status(), out)
				} else {
					t.Log(n.address, n.cluster, n.founder)
				}
			}
			t.Fatalf("world %d: no cluster after all faults", seed)
		}
	}
	if n := seeds.Count(*worldSeeds); abandoned > n/20+1 {
		t.Errorf("%d of %d clusters had lost most disks: too many to learn from", abandoned, n)
	}
}
