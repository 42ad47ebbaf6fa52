package coordinator

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var seedCount = flag.Int("coordinator.seeds", 1000, "seeds of TestSimulation, times $BARNABAS_WORLDS")

// A shard's log rejects appends, commits late and changes leaders. No reply may precede its commit, every
// acknowledged write must be applied exactly once, and every input must get a reply.
func TestSimulation(t *testing.T) {
	n := seeds.Count(*seedCount)
	seen := map[string]int{}
	for seed := range seeds.Each(t, *seedCount) {
		withRuntime(t, true, func(s *fixture) {
			w := &simulation{fixture: s, t: t, Rand: rand.New(rand.NewPCG(seed, 5)), seed: seed, seen: seen}
			for range 20 + w.IntN(60) {
				w.step()
			}
			w.settle()
		})
		if t.Failed() {
			return
		}
	}
	t.Log(seen)
	for _, what := range []string{"answered", "refused", "failover", "full", "aborted"} {
		if n >= 100 && seen[what] == 0 {
			t.Errorf("never %s: %v", what, seen)
		}
	}
}

type simulation struct {
	*fixture
	*rand.Rand
	t        *testing.T
	seed     uint64
	seen     map[string]int // Event counts across all seeds.
	epoch    model.Epoch
	requests []*request
	open     map[model.ProducerID][]*request // The requests of open transactions.
}

// request increments a name that no other request uses.
type request struct {
	name  string
	reply replyHolder
	// For transactional requests: the outcome, if it was acknowledged.
	transactional, committed, aborted bool
}

func (w *simulation) step() {
	switch n := w.IntN(20); {
	case n < 8:
		w.add(nil)
	case n < 10:
		w.add(&record.Producer{ID: model.ProducerID(w.IntN(3)), Sequence: record.NoSequence})
	case n < 11:
		w.end(model.ProducerID(w.IntN(3)), w.IntN(2) == 0)
	case n < 15:
		w.log.set(func() { w.log.mu.committed += model.Offset(w.Int64N(int64(w.log.mu.end-w.log.mu.committed) + 1)) })
	case n < 16:
		w.seen["full"]++
		w.log.set(func() { w.log.mu.appendErr = errors.New("disk full") })
	case n < 18:
		w.log.set(func() { w.log.mu.appendErr = nil })
	case n < 19:
		w.failover()
	default:
		time.Sleep(time.Duration(w.IntN(3000)) * time.Millisecond)
	}
	if w.IntN(2) == 0 { // Otherwise several events arrive together.
		synctest.Wait()
	}
}

func (w *simulation) add(of *record.Producer) {
	r := &request{name: fmt.Sprint("n", len(w.requests)), transactional: of != nil}
	w.requests = append(w.requests, r)
	if of != nil {
		if w.open == nil {
			w.open = map[model.ProducerID][]*request{}
		}
		w.open[of.ID] = append(w.open[of.ID], r)
	}
	w.submit(r, addInput{r.name, 1, of}, func() {
		if !w.isCommitted(r.name) {
			w.t.Errorf("seed %d: %s got a reply before it was committed", w.seed, r.name)
		}
	})
}

// end ends a transaction. Its outcome is known only if the marker is acknowledged.
func (w *simulation) end(id model.ProducerID, commit bool) {
	r, parts := &request{name: "end"}, w.open[id]
	delete(w.open, id)
	w.requests = append(w.requests, r)
	w.submit(r, endInput{record.Producer{ID: id, Sequence: record.NoSequence}, commit}, func() {
		for _, p := range parts {
			p.committed, p.aborted = commit, !commit
		}
	})
}

func (w *simulation) submit(r *request, in any, answered func()) {
	take := func(v any, err error) {
		r.reply.set(v, err)
		if err == nil {
			answered()
		}
	}
	if err := w.Submit(0, in, take); err != nil {
		take(nil, err)
	}
}

func (w *simulation) isCommitted(name string) bool {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	for _, b := range w.log.mu.batches {
		for r, err := range b.Records(0) {
			if err == nil && string(r.Key) == name {
				return r.Offset < w.log.mu.committed
			}
		}
	}
	return false
}

// failover starts a new leader epoch, after another leader has truncated the uncommitted records.
func (w *simulation) failover() {
	w.seen["failover"]++
	w.epoch++
	w.log.set(func() {
		w.log.mu.epoch = w.epoch
		kept := w.log.mu.batches[:0:0]
		for _, b := range w.log.mu.batches {
			if b.End() <= w.log.mu.committed {
				kept = append(kept, b)
			}
		}
		w.log.mu.batches, w.log.mu.end = kept, 0
		if n := len(kept); n > 0 {
			w.log.mu.end = kept[n-1].End()
		}
		w.log.mu.committed = w.log.mu.end
	})
	if w.IntN(2) == 0 {
		w.Resign(0)
	}
	if w.IntN(2) == 0 {
		synctest.Wait()
	}
	w.Lead(0, w.epoch, w.log)
}

// settle ends all faults and checks the outcome of every request.
func (w *simulation) settle() {
	w.log.set(func() { w.log.manualCommit, w.log.mu.appendErr, w.log.mu.committed = false, nil, w.log.mu.end })
	time.Sleep(2 * reloadPause)
	synctest.Wait()
	for _, r := range w.requests {
		a := &r.reply
		switch {
		case a.calls != 1:
			w.t.Errorf("seed %d: %s is answered %d times", w.seed, r.name, a.calls)
		case a.err != nil:
			w.seen["refused"]++
		default:
			w.seen["answered"]++
		}
		if strings.HasPrefix(r.name, "n") {
			w.checkOutcome(r)
		}
	}
}

func (w *simulation) checkOutcome(r *request) {
	total := w.submitAndWait(w.t, readInput{r.name})
	got, _ := total.v.(int)
	at, most := 0, 1
	switch {
	case r.reply.err != nil: // The request may or may not have been applied.
	case r.transactional && r.committed, !r.transactional:
		at = 1
	case r.aborted:
		w.seen["aborted"]++
		most = 0
	}
	if total.err != nil || got < at || got > most {
		w.t.Errorf("seed %d: %s is %d (%v), want %d to %d", w.seed, r.name, got, total.err, at, most)
	}
}
