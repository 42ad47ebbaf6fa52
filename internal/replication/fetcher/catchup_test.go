package fetcher

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// A replica that is catching up fetches at full speed while no producer is waiting for an append. Otherwise it
// fetches in small pieces with pauses. However busy the producers are, the replica catches up before they have
// written as many records as its initial lag.
func TestCatchUpYieldsToAwaitedAppends(t *testing.T) {
	for seed := range seeds.Each(t, 500) {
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
				busy = time.Second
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
				break // The follower has reached the log end offset.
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
