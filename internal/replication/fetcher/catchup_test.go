package fetcher

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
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
		f.paceCatchUp(t.Context(), false)
		expectFetched("healthy")
		close(disk.recovered)
		time.Sleep(time.Second)
		expectFetched("healthy", "hung")
	})
}
