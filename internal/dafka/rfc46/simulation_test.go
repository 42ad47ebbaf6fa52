package rfc46

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

var (
	simulationSeeds = flag.Int("rfc46.seeds", 100, "number of seeds for TestSimulation, multiplied by $BARNABAS_WORLDS")
	trace           = flag.Bool("rfc46.trace", false, "log all messages of TestSimulation")
)

// Producers, consumers, stores and a tower crash, stall and lose messages. The records of a partition must be
// delivered in order, once and with the right content, and an acknowledged record must be in the required number of
// stores. Once the faults stop, every record arrives and all fetches end.
func TestSimulation(t *testing.T) {
	n := seeds.Count(*simulationSeeds)
	var total eventCounts
	for seed := range seeds.Each(t, *simulationSeeds) {
		total.add(runSimulation(t, seed))
		if seeds.Single() {
			return
		}
	}
	t.Logf("%+v", total)
	if n >= 100 {
		total.mustAllOccur(t)
	}
}

func runSimulation(t testing.TB, seed uint64) eventCounts {
	w := newSimulation(t, seed)
	for range 1500 {
		w.step()
	}
	w.quiesce()
	w.verify()
	return w.eventCounts
}

// eventCounts counts what happened, so that a simulation in which nothing happens cannot pass.
type eventCounts struct {
	published, rejected, delivered, released int
	lost, dropped, doubled, broken           int
	fetches, disconnects                     int
	producerCrashes, resumes, storeCrashes   int
	consumerCrashes, wipes, towers, stalls   int
	unsynced, failedWrites, trims, skips     int
	adopted, terminated, reused              int
}

func (a *eventCounts) fields() []*int {
	return []*int{
		&a.published, &a.rejected, &a.delivered, &a.released, &a.lost, &a.dropped, &a.doubled, &a.broken, &a.fetches, &a.disconnects,
		&a.producerCrashes, &a.resumes, &a.storeCrashes, &a.consumerCrashes, &a.wipes, &a.towers, &a.stalls,
		&a.unsynced, &a.failedWrites, &a.trims, &a.skips, &a.adopted, &a.terminated, &a.reused,
	}
}

func (a *eventCounts) add(b eventCounts) {
	more := b.fields()
	for i, n := range a.fields() {
		*n += *more[i]
	}
}

func (a *eventCounts) mustAllOccur(t *testing.T) {
	for i, n := range a.fields() {
		if *n == 0 {
			t.Errorf("something (%d) never happened: %+v", i, a)
		}
	}
}

func newSimulation(t testing.TB, seed uint64) *simulation {
	w := &simulation{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 6)), now: startTime, tower: true, publishedRecords: map[Partition][]string{}, trimmed: map[Partition]uint64{}}
	w.topics = []string{"id", "idle", "x"}[:1+w.rng.IntN(3)]
	w.queueLimit = 5 + w.rng.IntN(100)
	w.loss = []int{0, 10, 100, 300}[w.rng.IntN(4)]
	w.retention = w.rng.IntN(3) == 0
	stores := 1 + w.rng.IntN(3)
	w.minAcks = 1 + w.rng.IntN(stores)
	for range stores {
		s := &store{w: w, id: w.newID("S"), disk: map[Partition]*disk{}}
		w.stores = append(w.stores, s)
		s.start()
	}
	for range 1 + w.rng.IntN(3) {
		p := &producer{w: w, topic: w.topics[w.rng.IntN(len(w.topics))], durable: w.rng.IntN(2) == 0}
		w.producers = append(w.producers, p)
		p.start()
	}
	for range 1 + w.rng.IntN(3) {
		c := &consumer{w: w, reset: Reset(w.rng.IntN(3)), next: map[Partition]uint64{}, began: map[Partition]uint64{}}
		c.topic = append(slices.Clone(w.topics), "")[w.rng.IntN(len(w.topics)+1)]
		w.consumers = append(w.consumers, c)
		c.start()
	}
	return w
}

func (w *simulation) newID(kind string) string {
	w.nodeCount++
	return fmt.Sprint(kind, w.nodeCount)
}

func (w *simulation) stepProducer() {
	p := w.producers[w.rng.IntN(len(w.producers))]
	if p.node == nil {
		p.start()
		return
	}
	for range 1 + w.rng.IntN(8) {
		p.publish()
	}
}

func (w *simulation) injectFault() {
	s := w.stores[w.rng.IntN(len(w.stores))]
	switch w.rng.IntN(9) {
	case 0:
		w.breakConnection()
	case 1:
		if p := w.producers[w.rng.IntN(len(w.producers))]; p.node != nil && w.shouldFail(4) {
			p.crash()
		}
	case 2:
		if w.shouldFail(3) {
			s.crashOrStart()
		}
	case 3:
		if w.shouldFail(3) {
			c := w.consumers[w.rng.IntN(len(w.consumers))]
			c.crash()
			c.start()
		}
	case 4:
		if w.shouldFail(6) {
			w.tower = !w.tower
			w.towers++
		}
	case 5, 6:
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		n.stalled = !n.stalled
		w.stalls++
	case 7:
		s.trim()
	case 8:
		if w.shouldFail(8) {
			w.producers[w.rng.IntN(len(w.producers))].terminate()
		}
	}
}

// quiesce stops the faults, restarts the nodes that can return, and waits.
func (w *simulation) quiesce() {
	w.faultsStopped, w.tower, w.loss = true, true, 0
	for _, n := range w.nodes {
		n.stalled = false
	}
	for _, s := range w.stores {
		if s.writer == nil {
			s.start()
		}
	}
	for _, p := range w.producers {
		if p.node == nil {
			p.start()
		}
	}
	w.runQuietly(300 * time.Second)
	before := w.fetches
	w.runQuietly(30 * time.Second)
	if n := w.fetches - before; n > 0 {
		w.fatalf("%d fetches at the end", n)
	}
}

func (w *simulation) verify() {
	for _, s := range w.stores {
		s.verify()
	}
	for _, p := range w.producers {
		if n, _ := p.machine.Unacked(); n > 0 {
			w.fatalf("producer %s has %d unacknowledged records", p.node.address, n)
		}
		if p.machine.Next() != uint64(len(w.publishedRecords[p.partition()])) {
			w.fatalf("producer %s is at %d of %d", p.node.address, p.machine.Next(), len(w.publishedRecords[p.partition()]))
		}
	}
	for _, c := range w.consumers {
		c.verify()
	}
}

// stored returns one past the highest sequence number of p in any store.
func (w *simulation) stored(p Partition) (end uint64) {
	for _, s := range w.stores {
		if d := s.disk[p]; d != nil {
			end = max(end, d.end)
		}
	}
	return end
}

// replicaCount returns how many stores have a record, or had it until retention deleted it.
func (w *simulation) replicaCount(p Partition, sequence uint64) (n int) {
	for _, s := range w.stores {
		if d := s.disk[p]; d != nil && (d.has[sequence] || d.trimmed > sequence) {
			n++
		}
	}
	return n
}

// partitions returns every partition that has existed, in order.
func (w *simulation) partitions() []Partition {
	var all []Partition
	for p := range w.publishedRecords {
		all = append(all, p)
	}
	slices.SortFunc(all, Partition.compare)
	return all
}
