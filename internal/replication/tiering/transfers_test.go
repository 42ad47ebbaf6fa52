package tiering

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// A partition with a backlog uploads several segments at once, on workers that are idle. If one of them fails, the
// earlier ones count, the later ones are abandoned, and the retry uploads one segment alone.
func TestBacklogIsUploadedInParallel(t *testing.T) {
	for workers, want := range map[int]string{2: "[1 1 1 1 1]", 4: "[1 3 3 1 3]", 10: "[1 4 4 1 4]"} {
		withLeader(t, []string{fmt.Sprint("remote.log.manager.copier.thread.pool.size=", workers)}, func(f *fixture) {
			var mu sync.Mutex
			var began time.Time
			var steps [][]model.Offset // The base offsets of each step's uploads.
			f.store.beforeBatches = func(ctx context.Context, s catalog.Segment) error {
				mu.Lock()
				if time.Since(began) > time.Second {
					began, steps = time.Now(), append(steps, nil)
				}
				step := len(steps) - 1
				steps[step] = append(steps[step], s.Base)
				mu.Unlock()
				backoff.Sleep(ctx, 5*time.Second-time.Duration(s.Base)*time.Millisecond) // Later segments finish first.
				mu.Lock()
				defer mu.Unlock()
				if slices.Sort(steps[step]); step == 2 && slices.Index(steps[step], s.Base) == 1 {
					return faultystore.ErrThrottled
				}
				return ctx.Err()
			}
			f.store.SetFaults(faultystore.Faults{Down: true})
			f.fill(16)
			f.store.SetFaults(faultystore.Faults{})
			f.expectWhole()
			mu.Lock()
			defer mu.Unlock()
			var counts []int
			for _, offsets := range steps[:5] {
				counts = append(counts, len(offsets))
			}
			if fmt.Sprint(counts) != want || workers > 2 && steps[3][0] != steps[2][1] {
				t.Errorf("with %d workers, the steps began uploads at the offsets %v; want %s uploads", workers, steps, want)
			}
		})
	}
}

// A segment's manifest waits for that of the previous segment. If the leader changes meanwhile, the new leader may delete the
// waiting batches as an abandoned upload, so the old leader must not complete them.
func TestDeposedLeaderCompletesNoWaitingUpload(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.store.beforeBatches = func(ctx context.Context, s catalog.Segment) error {
			if s.Base == 0 && s.Writer == 0 {
				backoff.Sleep(ctx, 20*time.Second)
			}
			return ctx.Err()
		}
		next := f.addFollower()
		f.fill(6)
		next.lead(1, f)
		time.Sleep(10 * time.Second)
		ofOldLeader := func(suffix string) []string {
			return f.keysIf(func(key string, s catalog.Segment) bool { return s.Writer == 0 && path.Ext(key) == suffix })
		}
		if batches, manifests := ofOldLeader(".log"), ofOldLeader(".json"); len(batches) < 2 || len(manifests) > 1 {
			f.t.Errorf("the old leader wrote %q and %q, want several segments and at most the first one's manifest", batches, manifests)
		}
		time.Sleep(sweepTime)
		next.evict(6)
		next.expectReadable()
		next.expectStored()
	})
}

// However long an outage lasts, nothing is evicted, the retries stay rare, and the status shows the lag.
func TestLongOutage(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(1)
		f.evict(1)
		f.store.SetFaults(faultystore.Faults{Down: true})
		f.fill(2)
		requests := f.store.Requests()
		time.Sleep(time.Hour)
		requests = f.store.Requests() - requests
		if s := f.manager.Status(); s.Failing != 1 || s.Lag < time.Hour || s.PendingBytes < 2*recordBytes || requests > 130 {
			t.Errorf("status after %d requests: %+v", requests, s)
		}
		if err := f.read(0); !errors.Is(err, ErrUnavailable) {
			t.Errorf("a remote read: %v", err)
		}
		f.evict(1)
		f.store.SetFaults(faultystore.Faults{})
		f.evict(3)
		f.expectWhole()
	})
}

// A sequential reader has eight chunks loaded ahead, and the manifest of the segment after those.
func TestSequentialRemoteReadLoadsAhead(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(16)
		f.evict(16)
		f.store.takeGets()
		for i, want := range []string{"map[.json:2 .log:2]", "map[.json:9 .log:8]"} { // Each segment is one chunk.
			for range 3 {
				f.OK(f.read(model.Offset(i)))
			}
			if got := fmt.Sprint(f.store.takeGets()); got != want {
				t.Errorf("for a read of segment %d, the store has served %s, want %s", i, got, want)
			}
		}
	})
}

func TestRetentionCountsRemoteSegments(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(6)
		f.configure(func(c *config.Topic) { c.RetentionBytes, c.Retention = 2*recordBytes, time.Hour })
		for _, want := range []model.Offset{4, 6} { // First by size, then by time.
			time.Sleep(30 * time.Minute)
			if f.expectWhole(); f.partition.Start() != want {
				t.Errorf("the log starts at %d, want %d", f.partition.Start(), want)
			}
		}
	})
}

// Without a time lag, a lag in bytes delays no upload. Only the segments that are due for eviction are read back.
func TestLocalRetentionBySize(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.configure(func(c *config.Topic) {
			c.Tiering.LocalRetentionBytes, c.Tiering.CopyLagBytes = 3*recordBytes, 3*recordBytes
		})
		f.fill(5)
		uploaded, evicted, read := len(f.keys(".json")), f.partition.Log().Start(), f.store.takeGets()[".log"]
		if uploaded != 5 || evicted != 2 || read != 2 {
			t.Errorf("%d segments are uploaded, %d evicted and %d read back, want 5, 2 and 2", uploaded, evicted, read)
		}
	})
}
