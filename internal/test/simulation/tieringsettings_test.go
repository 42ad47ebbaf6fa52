package simulation

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func TestCopyLagAndCopyDisableSettings(t *testing.T) {
	options := []string{"log.remote.copy.lag.ms=60000", "log.remote.copy.lag.bytes=80000", "log.local.retention.bytes=100000", "remote.log.manager.task.interval.ms=2000"}
	withTiering(t, seeds.One(t), 3, options, func(c *tieredCluster) {
		t := c.t
		byBroker, byTime := c.addTopic(1, "local.retention.bytes="), c.addTopic(1, "local.retention.bytes=-1", "remote.copy.lag.ms=5000")
		bySize := c.addTopic(1, "local.retention.bytes=-1", "remote.copy.lag.bytes=20000", "local.retention.ms=70000")
		disabled := c.addTopic(1, "local.retention.bytes=-2", "remote.copy.lag.ms=0", "retention.bytes=100000")
		uploaded := func(want ...bool) {
			t.Helper()
			for i, w := range c.writers {
				if n := c.segmentsInStore(w); n > 0 != want[i] {
					t.Errorf("%s has %d segments in the store", w.topic, n)
				}
			}
		}
		for _, w := range c.writers {
			must(t, w.produceAll(22))
		}
		time.Sleep(4 * time.Second)
		uploaded(false, false, true, true)
		time.Sleep(4 * time.Second) // The default interval would check too late.
		uploaded(false, true, true, true)
		time.Sleep(time.Minute)
		uploaded(true, true, true, true)
		before := c.segmentsInStore(byBroker)
		must(t, disabled.configure("remote.log.copy.disable", "true"))
		last := c.leaderOf(t, disabled).logOf(t, disabled, 0).Remote().End
		c.fill(byBroker, 70)
		c.fill(disabled, 80)
		if log := c.leaderOf(t, byBroker).logOf(t, byBroker, 0); c.segmentsInStore(byBroker) <= before || log.Start() == 0 {
			t.Errorf("the broker's settings have uploaded %d more segments, and evicted up to %d", c.segmentsInStore(byBroker)-before, log.Start())
		}
		if log := c.leaderOf(t, disabled).logOf(t, disabled, 0); c.segmentsInStore(disabled) > 0 || log.LogStart() <= last {
			t.Errorf("without uploads, the store has %d segments and retention has deleted up to %d", c.segmentsInStore(disabled), log.LogStart())
		}
		if c.leaderOf(t, bySize).logOf(t, bySize, 0).Start() == 0 || c.leaderOf(t, byTime).logOf(t, byTime, 0).Start() != 0 {
			t.Error("local.retention.ms does not decide what is evicted")
		}
	})
}

func TestRemoteThrottleSettings(t *testing.T) {
	options := []string{"remote.log.manager.copy.max.bytes.per.second=1000", "remote.log.manager.fetch.max.bytes.per.second=2000"}
	withTiering(t, seeds.One(t), 3, options, func(c *tieredCluster) {
		t, w := c.t, c.addTopic(1)
		must(t, w.produceAll(80))
		time.Sleep(time.Minute)
		// Each limit allows one segment more than its rate.
		if n := scrapeAll(t, c.Cluster).sum("remote_stored_bytes", ""); n < 45000 || n > 80000 {
			t.Errorf("%v bytes were uploaded in a minute", n)
		}
		must(t, c.alterBroker(c.seeds[0], "", "remote.log.manager.copy.max.bytes.per.second", "1000000"))
		time.Sleep(15 * time.Second)
		metrics := scrapeAll(t, c.Cluster)
		metrics.expect(t, "with a higher limit", map[string]int{"remote_upload_pending_bytes": 0})
		began := time.Now() // Time is virtual here.
		must(t, w.checkReplica(c.leaderOf(t, w).address(), 0))
		if least := (metrics.sum("remote_stored_bytes", "") - 16000) / 2000; time.Since(began).Seconds() < least {
			t.Errorf("the read took %v, want at least %v s", time.Since(began), least)
		}
	})
}

// watchedStore records how many segments are written, and how many objects are read, at the same time.
type watchedStore struct {
	objstore.Store
	mu        sync.Mutex
	now, most [objstore.Operations]int
}

func (s *watchedStore) begin(o objstore.Operation) (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now[o]++
	s.most[o] = max(s.most[o], s.now[o])
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.now[o]--
	}
}

func (s *watchedStore) Put(ctx context.Context, key string, body objstore.Body) error {
	if strings.HasSuffix(key, ".log") {
		defer s.begin(objstore.Put)()
		backoff.Sleep(ctx, 3*time.Second) // Segments that are sealed at different times must still compete for the workers.
	}
	return s.Store.Put(ctx, key, body)
}

func (s *watchedStore) Get(ctx context.Context, key string, offset, limit int64) ([]byte, error) {
	defer s.begin(objstore.Get)()
	return s.Store.Get(ctx, key, offset, limit)
}

func TestRemoteConcurrencySettings(t *testing.T) {
	options := []string{"remote.log.manager.copier.thread.pool.size=2", "remote.log.reader.threads=3", "remote.log.reader.max.pending.tasks=2", "remote.fetch.max.wait.ms=1"}
	withTiering(t, seeds.One(t), 3, options, func(c *tieredCluster) {
		t, n, watched := c.t, c.nodes[2], &watchedStore{Store: c.store}
		must(t, n.stop())
		n.remoteStore = watched
		must(t, c.startAll(0, n))
		c.store.SetFaults(faultystore.Faults{Latency: 300 * time.Millisecond})
		w := c.addTopic(12)
		c.fill(w, 20)
		time.Sleep(time.Minute)
		watched.mu.Lock()
		watched.most[objstore.Get] = 0 // The workers have read the segments back.
		watched.mu.Unlock()
		requests := c.store.Requests()
		_, err := w.fetchAt(n.address(), slices.Repeat([]int{0}, 12)...)
		if time.Sleep(5 * time.Second); err != nil || c.store.Requests()-requests != 5 {
			t.Errorf("a fetch of 12 partitions has started %d requests, want 5; %v", c.store.Requests()-requests, err)
		}
		for range 5 {
			_, err = w.fetchAt(n.address(), slices.Repeat([]int{0}, 12)...)
			must(t, err)
			time.Sleep(time.Second)
		}
		watched.mu.Lock()
		defer watched.mu.Unlock()
		if puts, gets := watched.most[objstore.Put], watched.most[objstore.Get]; puts != 2 || gets != 3 {
			t.Errorf("%d uploads and %d reads at once", puts, gets)
		}
	})
}
