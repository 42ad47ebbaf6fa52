package replicas

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A replica that is catching up fetches at full speed while no appends are awaited, and otherwise in small pieces
// with pauses. However busy the producers are, it catches up before they have written as much as it initially
// lacked.
func TestCatchUpPacing(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var p catchUpPacer
		now := time.Unix(1, 0)
		perMilli := int64(1 + random.IntN(1000))          // Records that can be fetched per millisecond.
		rate := perMilli * int64(random.IntN(45)) / 100   // Records produced per millisecond.
		lacks := perMilli * int64(1+random.IntN(100_000)) // The initial lag.
		pieceMillis, busyPercent := 1+random.IntN(20), random.IntN(101)
		all, written, rested := lacks, int64(0), time.Duration(0)
		for {
			busy := time.Duration(0)
			if random.IntN(100) < busyPercent {
				busy = yieldDuration
			}
			p.synced = random.IntN(2) == 0
			most, want := p.fetchBytes(now, 10*urgentFetchBytes), 10*urgentFetchBytes
			if now.Before(p.until) {
				if want = yieldFetchBytes; p.deficit > 0 || p.synced {
					want = urgentFetchBytes
				}
			}
			if most != want {
				t.Fatalf("seed %d: fetches %d bytes, want %d", seed, most, want)
			}
			took := time.Duration(pieceMillis) * time.Millisecond
			fetched, more := min(lacks, perMilli*int64(pieceMillis)), rate*int64((took+rested).Milliseconds())
			if fetched == lacks {
				break // It has reached the log end offset.
			}
			p.recordProgress(fetched, more)
			now, lacks, written = now.Add(took), lacks-fetched+more, written+more
			rested = p.pauseAfter(now, took, busy)
			switch {
			case busy == 0 && rested > 0:
				t.Fatalf("seed %d: pauses although no append is awaited", seed)
			case busy > 0 && rate == 0 && rested != min(3*took, maxYieldPause):
				t.Fatalf("seed %d: pauses for %v after %v", seed, rested, took)
			}
			now = now.Add(rested)
			if written > all+perMilli*1000 {
				t.Fatalf("seed %d: %d were written, and it still lacks %d of %d", seed, written, lacks, all)
			}
		}
	}
}

// A replica uses a separate fetcher until it has caught up, and joins the ISR even though producers never pause.
func TestCatchUpUsesSeparateFetcher(t *testing.T) {
	for _, mode := range []string{"isr", "chain"} {
		t.Run(mode, func(t *testing.T) {
			withCluster(t, 3, func(c *testCluster) {
				c.create("x", 3, map[string]string{"replication.mode": mode})
				for i := range 300 {
					c.append("x", int32(i%3), fmt.Sprint(i))
				}
				c.awaitConvergence("x", 10*time.Second)
				c.kill(3, false)
				c.node(3).fs = vfs.NewMem()
				time.Sleep(20 * time.Second) // Wait for its broker session to expire.
				before := c.catchUpRequests.Load()
				c.start(3)
				inSync := func() bool {
					for i := range int32(3) {
						if len(c.assignment("x", i).ISR) < 3 {
							return false
						}
					}
					return true
				}
				began := time.Now()
				for i := 0; !inSync(); i++ {
					c.append("x", int32(i%3), "and on")
					time.Sleep(time.Millisecond)
					if time.Since(began) > time.Minute {
						t.Fatal("not in sync after a minute")
					}
				}
				if c.catchUpRequests.Load() == before {
					t.Error("the catch-up connection was not used")
				}
				c.awaitConvergence("x", 10*time.Second)
				time.Sleep(time.Minute)
				synctest.Wait()
				for id := range model.NodeID(3) {
					all := &c.node(id + 1).fetchers
					all.mu.Lock()
					for s := range all.mu.of {
						if s.catchUp {
							t.Errorf("node %d: there is a copier for what is late on node %d, and nothing is", id+1, s.peer)
						}
					}
					all.mu.Unlock()
				}
			})
		})
	}
}
