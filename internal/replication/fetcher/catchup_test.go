package fetcher

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// oneDisk is a broker on which nothing syncs the partitions but the test.
type oneDisk struct {
	Replicas
	policy iosched.Policy
}

func newBusyDisk() (d oneDisk) {
	d.policy.Advance(time.Now(), time.Time{})
	d.policy.ObserveLive(100, time.Millisecond)
	return d
}

func (d oneDisk) PlanCatchUp(f iosched.CatchUpFetch) iosched.CatchUpPlan {
	return d.policy.PlanCatchUp(f)
}

func (oneDisk) NextSync(*partition.Partition) <-chan struct{} { return make(chan struct{}) }

func (w *fixture) appendBytes(topic string, bytes int) {
	b := record.NewBuilder(record.BuilderOptions{})
	if err := b.Add(record.Record{Value: make([]byte, bytes)}); err != nil {
		w.t.Fatal(err)
	}
	_, batch, err := b.Build(nil)
	if err == nil {
		_, _, err = w.partitions[topic].Log().Append(batch, 0, time.Now())
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *fixture) sync(topic string) {
	if err := w.partitions[topic].Log().Sync(); err != nil {
		w.t.Error(err)
	}
}

// What is fetched ahead grows with the disk's window, and is not acknowledged.
func TestCatchUpFetchesAheadOfItsSyncs(t *testing.T) {
	for name, c := range map[string]struct {
		disk                  oneDisk
		acceptsUnsynced, want bool
	}{
		"large window":        {oneDisk{}, true, true},
		"small window":        {newBusyDisk(), true, false},
		"Kafka as the source": {oneDisk{}, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t)
			w.follow("x")
			w.appendBytes("x", 1<<20)
			f := w.fetcher()
			f.applyUpdates()
			w.replicas, f.acceptsUnsynced, f.sessionEpoch = c.disk, c.acceptsUnsynced, 1
			f.paceCatchUp(t.Context(), 0, false)
			if q := f.buildRequest(); (q != nil) != c.want || c.want && q.Topics[0].Partitions[0].UnsyncedOffsets != 1 {
				t.Errorf("%s: the next request is %+v", name, q)
			}
		})
	}
}

func TestHungDiskStopsOnlyItsOwnCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		w.opts.Config().Topic.FsyncAcks = false
		for _, topic := range []string{"hung", "healthy"} {
			w.follow(topic)
			w.appendBytes(topic, iosched.MaxWindow)
		}
		f := w.fetcher()
		f.applyUpdates()
		w.replicas = newBusyDisk()
		time.AfterFunc(time.Millisecond, func() { w.sync("healthy") })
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
		w.sync("hung")
		time.Sleep(time.Second)
		expectFetched("healthy", "hung")
	})
}

func TestCatchUpPausesOnlyIfNoSyncPacesIt(t *testing.T) {
	const took, allowed = time.Millisecond, 10 << 20
	for name, c := range map[string]struct {
		fsync, sourceIsBusy bool
		produced            model.Offset
		pause               time.Duration
		bytes               int
	}{
		"alone":                {bytes: allowed},
		"beside producers":     {sourceIsBusy: true, pause: 3 * took, bytes: 256 << 10},
		"behind the producers": {sourceIsBusy: true, produced: 1, bytes: 1 << 20},
		"with fsync":           {sourceIsBusy: true, fsync: true, bytes: 1 << 20},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t)
			w.opts.Config().Topic.FsyncAcks = c.fsync
			w.follow("x")
			f := w.fetcher()
			f.applyUpdates()
			w.replicas, f.wake, f.catchUp = oneDisk{}, nil, true
			f.recordProgress(f.duePartitions[0], 100)
			f.recordProgress(f.duePartitions[0], 100+c.produced)
			began := time.Now()
			f.paceCatchUp(t.Context(), took, c.sourceIsBusy)
			if pause, bytes := time.Since(began), f.responseBytes(); pause != c.pause || bytes != c.bytes {
				t.Errorf("%s: pauses for %v and fetches %d bytes, want %v and %d", name, pause, bytes, c.pause, c.bytes)
			}
		})
	}
}

// Until the other fetcher lists a partition that has caught up, it cannot join the ISR. If it has joined, acks=all writes wait.
func TestHandOverInterruptsLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t)
		w.follow("idle")
		w.follow("behind")
		id, inSync := partitionID{topicID("behind"), 0}, w.fetcher()
		inSync.applyUpdates()
		inSync.interruptLongPoll(t.Context())
		inSync.handOver(inSync.partitions[id], true)
		catchUp := w.mu.byPartition[id]
		catchUp.applyUpdates()

		w.opts.Go = func(run func(context.Context)) { go run(t.Context()) }
		w.opts.Send = func(context.Context, model.NodeID, int, wire.Request) (wire.Response, error) {
			inSync.applyUpdates() // The leader responds to the waiting fetch when another request arrives.
			return wire.NewFetchResponse(), nil
		}
		catchUp.handOver(catchUp.partitions[id], false)
		if synctest.Wait(); inSync.partitions[id] == nil {
			t.Error("the partition waits for the end of the long poll")
		}
		time.Sleep(initialBackoff)
	})
}
