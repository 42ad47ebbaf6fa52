package simulation

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// The faults of TestMeshLosesNoRecord rarely leave two branches without a common sequence number. These seeds aim at that.
func TestRollbacksLoseNoRecord(t *testing.T) {
	const full = 500
	events := map[string]int{}
	for seed := range seeds.Each(t, full) {
		w := newSimulation(t, seed, events)
		w.minAcks, w.rollsBack, w.confirmsNothing, w.loss = 1, true, w.rng.IntN(4) > 0, min(w.loss, 10)
		for _, other := range w.producers {
			other.crash()
		}
		w.producers = nil
		p := w.addDurableProducer()
		w.addConsumer(rfc46.Earliest, p.Subject)
		w.rebootOften(p, 2)
		for range 1 + w.rng.IntN(2) {
			w.rollBackSite(p)
			for range w.rng.IntN(4) {
				w.runSomeNodes(p)
			}
		}
		w.finish()
	}
	expectEvents(t, events, "missed", "skip", "retirement", "branch for the bridge")
}

// runSomeNodes runs a random part of the mesh for longer than any timeout.
func (w *simulation) runSomeNodes(p *producer) {
	for _, s := range w.stores {
		if w.shouldFail(2) {
			s.stop()
		} else if s.logs == nil {
			s.start()
		}
	}
	if w.destroys && w.shouldFail(2) {
		pick(w, w.stores).damage()
	}
	pick(w, w.consumers).stopOrStart()
	w.setBridge(w.shouldFail(2))
	w.rebootOften(p, w.rng.IntN(2))
	w.runQuietly(headInterval)
}

// growBranches gives each store a branch of its own, from a snapshot of the producer's volume or of the previous branch.
func (w *simulation) growBranches(p *producer) {
	snapshot := p.disk.KillClone()
	for _, alone := range w.stores {
		for _, s := range w.stores {
			if s.stop(); s == alone {
				s.start()
			}
		}
		pick(w, w.consumers).stopOrStart()
		p.crash()
		p.disk, p.isRolledBack = snapshot.KillClone(), true
		for range 1 + w.rng.IntN(3) {
			p.reboot()
			for range 1 + w.rng.IntN(4) {
				if p.publish(); w.shouldFail(8) {
					snapshot = p.disk.KillClone()
				}
			}
			w.runQuietly(3 * time.Second)
		}
	}
}

// rollBackSite returns a producer and some stores to a common snapshot, while the nodes that know better are down.
func (w *simulation) rollBackSite(p *producer) {
	snapshot, backups := p.disk.KillClone(), map[*store]disk{}
	for _, s := range w.stores {
		if s.stop(); w.destroys && w.shouldFail(2) {
			backups[s] = s.disk.clone()
		}
		if backups[s].Mem != nil || w.shouldFail(2) {
			s.start()
		}
	}
	w.setBridge(!w.shouldFail(4))
	if w.shouldFail(3) {
		pick(w, w.consumers).stopOrStart()
	}
	if w.rebootOften(p, 1+w.rng.IntN(6)); w.shouldFail(8) {
		w.rebootOften(p, manyEpochs)
	}
	w.runQuietly(time.Duration(w.rng.IntN(3)) * w.retention)
	if len(w.consumers) < 4 {
		w.addConsumer(rfc46.Reset(w.rng.IntN(3)), p.Subject)
	}
	w.rebootOften(p, w.rng.IntN(4))
	p.crash()
	for _, s := range w.stores {
		wasDown := s.logs == nil
		if s.stop(); backups[s].Mem != nil {
			s.disk = backups[s]
		}
		if wasDown || backups[s].Mem != nil {
			s.start()
		}
	}
	for _, c := range w.consumers {
		c.stop()
	}
	w.setBridge(false)
	p.disk, p.isRolledBack = snapshot, true
	w.rebootOften(p, 1+w.rng.IntN(6))
	p.crash()
	if w.shouldFail(2) {
		p.disk.MarkAsCopy() // No node meets this producer again.
	}
}

// manyEpochs is more than a history keeps.
const manyEpochs = 130

// rebootOften publishes a few records in each of so many epochs.
func (w *simulation) rebootOften(p *producer, epochs int) {
	w.tower = true
	for range epochs {
		p.reboot()
		for range 1 + w.rng.IntN(3) {
			p.publish()
		}
		w.runQuietly(3 * time.Second)
	}
}
