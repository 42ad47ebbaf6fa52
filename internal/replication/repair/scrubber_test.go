package repair_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// runFor runs tasks until some virtual time has passed.
func (w *node) runFor(d time.Duration, tasks ...func(context.Context)) {
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	running.Wait()
}

func TestScrubberFindsDamageAndRetriesItsRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newNode(t), time.Now()
		w.corrupt(w.mem, 25)
		w.alter = func(from model.NodeID, offset int64, r *response) {
			if time.Since(began) < time.Minute {
				unavailable(from, offset, r)
			}
		}
		w.runFor(70*time.Second, w.scrubber.ScrubPeriodically, w.scrubber.RepairPending)
		w.expectRepaired("after the other replicas have started")
		if s := w.scrubber.Stats(); s.Found.Load() != 1 || s.Repaired.Load() != 1 || len(w.asked) > 30 {
			t.Errorf("%d ranges were found and %d partitions repaired, with %d requests", s.Found.Load(), s.Repaired.Load(), len(w.asked))
		}
		for _, text := range []string{"restored from another replica", "cannot repair damaged log yet", "damaged log repaired"} {
			w.expectLogged(text, 1)
		}
	})
}

func TestPassesFollowTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNode(t)
		w.Config.Scrub.Interval = time.Minute
		expectPasses := func(what string, want uint64, meanwhile ...func(context.Context)) {
			t.Helper()
			w.restartScrubber()
			w.runFor(100*time.Second, append(meanwhile, w.scrubber.ScrubPeriodically)...)
			if got := w.scrubber.Stats().Passes.Load(); got != want {
				t.Errorf("%s: %d passes, want %d", what, got, want)
			}
		}
		expectPasses("by the interval", 2)
		expectPasses("with one on request", 3, func(context.Context) {
			time.Sleep(12 * time.Second)
			w.scrubber.ScrubSoon()
		})
		w.Config.Scrub.BytesPerSecond = 0
		if expectPasses("turned off", 0); w.scrubber.Stats().Bytes.Load() > 0 || w.scrubber.ScrubOnce(t.Context()) {
			t.Error("the scrubber works although it is turned off")
		}
	})
}

// A node that restarts more often than a pass takes still finishes it, and reads little twice.
func TestScrubberResumesAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bytesPerSecond, total = 10_000, 2 * 50 * 90_000 // A pass takes 15 minutes.
		w := newNode(t)
		w.Config.Scrub.BytesPerSecond = bytesPerSecond
		large := w.Create("large", 2, "internal.segment.bytes=100000")
		for range 50 {
			w.Append(90_000, large...)
		}
		w.Checkpoint()
		for starts, finished := 1, false; !finished; starts++ {
			w.restartScrubber()
			w.runFor(5*time.Minute, func(ctx context.Context) {
				if w.scrubber.ScrubOnce(ctx) {
					t.Error("a part of a pass counts as a whole one")
				}
			})
			if finished = w.scrubber.Stats().Passes.Load() > 0; finished != (starts*5*60*bytesPerSecond > total*5/4) {
				t.Fatalf("finished: %v after %d starts", finished, starts)
			}
		}
		if !w.scrubber.ScrubOnce(t.Context()) {
			t.Error("the next pass would skip what this one has read")
		}
	})
}

// Only memory holds the list of damage, so a pass that continues after a restart must read the damaged segment again.
func TestProgressIsNotStoredPastDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNode(t)
		w.Config.Scrub.BytesPerSecond = 10 // A segment takes longer than the interval at which progress is stored.
		w.corrupt(w.mem, 25)
		w.runFor(330*time.Second, func(ctx context.Context) { w.scrubber.ScrubOnce(ctx) })
		if stored, err := w.Data.Checkpoint("barnabas-scrubbed"); err != nil || stored[w.x.ID] != 24 {
			t.Errorf("the stored progress is %v, error %v", stored, err)
		}
	})
}
