package fetcher

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// hungDisk is a busy broker on which the syncs of topic "hung" wait until recovered is closed.
type hungDisk struct {
	Replicas
	recovered chan struct{}
}

func (hungDisk) YieldTime() time.Duration { return time.Second }

func (h hungDisk) SyncCatchUp(p *partition.Partition) {
	if p.ID.Topic == "hung" {
		<-h.recovered
	}
}

func TestHungDiskStopsOnlyItsOwnCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, disk := newFixture(t), hungDisk{recovered: make(chan struct{})}
		w.opts.Config().Topic.FsyncAcks = false
		for _, topic := range []string{"hung", "healthy"} {
			w.follow(topic)
			b := record.NewBuilder(record.BuilderOptions{})
			if err := b.Add(record.Record{Value: make([]byte, catchUpSyncBytes)}); err != nil {
				t.Fatal(err)
			}
			_, batch, err := b.Build(nil)
			if err == nil {
				_, _, err = w.partitions[topic].Log().Append(batch, 0, time.Now())
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		f := w.fetcher()
		f.applyUpdates()
		w.replicas, w.opts.Go = disk, func(task func(context.Context)) { go task(t.Context()) }
		expectFetched := func(want ...string) {
			t.Helper()
			var got []string
			for _, topic := range f.buildRequest().Topics {
				got = append(got, topic.Topic)
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("the request lists %v, want %v", got, want)
			}
		}
		f.paceCatchUp(t.Context(), 0, false)
		expectFetched("healthy")
		close(disk.recovered)
		time.Sleep(time.Second)
		expectFetched("healthy", "hung")
	})
}

// idleDisk is a broker without producers.
type idleDisk struct{ Replicas }

func (idleDisk) YieldTime() time.Duration { return 0 }

func TestCatchUpPausesOnlyIfNoSyncPacesIt(t *testing.T) {
	const took, allowed = time.Millisecond, 10 << 20
	for name, c := range map[string]struct {
		fsync, sourceIsBusy bool
		produced            model.Offset
		pause               time.Duration
		bytes               int
	}{
		"alone":                {bytes: allowed},
		"beside producers":     {sourceIsBusy: true, pause: 3 * took, bytes: yieldFetchBytes},
		"behind the producers": {sourceIsBusy: true, produced: 1, bytes: busyFetchBytes},
		"with fsync":           {sourceIsBusy: true, fsync: true, bytes: busyFetchBytes},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t)
			w.opts.Config().Topic.FsyncAcks = c.fsync
			w.follow("x")
			f := w.fetcher()
			f.applyUpdates()
			w.replicas, f.wake = idleDisk{}, nil
			f.recordProgress(f.duePartitions[0], 100)
			f.recordProgress(f.duePartitions[0], 100+c.produced)
			began := time.Now()
			f.paceCatchUp(t.Context(), took, c.sourceIsBusy)
			if pause, bytes := time.Since(began), f.fetchBytes(allowed); pause != c.pause || bytes != c.bytes {
				t.Errorf("%s: pauses for %v and fetches %d bytes, want %v and %d", name, pause, bytes, c.pause, c.bytes)
			}
		})
	}
}
