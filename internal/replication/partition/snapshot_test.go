package partition

import (
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// openWithProducers opens a partition whose producers have five batches each, and were last active in a shuffled order.
func openWithProducers(t testing.TB, fs vfs.FS, producers int) *Partition {
	p := open(t, fs, topicConfig(t, "durability", "os"))
	shuffle := rand.New(rand.NewPCG(1, 1))
	for sequence := range int32(5) {
		for _, id := range shuffle.Perm(producers) {
			p.mu.producers.Apply(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(id), Sequence: sequence}}, "v"))
		}
	}
	return p
}

// A recovery point writes the indexes under the partition's lock. The snapshot's memory must not have been allocated by then.
func TestRecoveryPointEncodesProducersWithoutLock(t *testing.T) {
	var before, locked runtime.MemStats
	p := openWithProducers(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		if o.Matches(vfs.OpWrite, "*.index") {
			runtime.ReadMemStats(&locked)
		}
		return nil
	}), 5000)
	appendValues(t, p, string(make([]byte, 5000)))
	end := appendValues(t, p, "indexed").End
	runtime.ReadMemStats(&before)
	m, err := p.BeginRecoveryPoint()
	if err == nil {
		_, err = m.Finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	_, snapshot, _, err := p.Log().LatestSnapshot(end)
	if err != nil || string(snapshot) != string(p.mu.producers.Snapshot(nil)) {
		t.Fatalf("wrong snapshot of %d bytes: %v", len(snapshot), err)
	}
	if n := locked.TotalAlloc - before.TotalAlloc; n >= uint64(len(snapshot)) {
		t.Errorf("%d bytes were allocated under the lock, for a snapshot of %d", n, len(snapshot))
	}
}

// Appends, markers and evictions that follow a Freeze do not reach its snapshot.
func TestFrozenProducersDoNotChange(t *testing.T) {
	p := openWithProducers(t, vfs.NewMem(), 20)
	for id := range model.ProducerID(10) {
		want, encode := p.mu.producers.Snapshot(nil), p.mu.producers.Freeze()
		appendInTransaction(t, p, record.Producer{ID: id, Epoch: 1}, "v")
		wantOpen, encodeOpen := p.mu.producers.Snapshot(nil), p.mu.producers.Freeze()
		endTransaction(t, p, Marker{ProducerID: id, ProducerEpoch: 1})
		p.evictProducers(19 - int(id))
		if string(encode()) != string(want) || string(encodeOpen()) != string(wantOpen) {
			t.Fatalf("producer %d changed a frozen state", id)
		}
	}
}

// BenchmarkLargestProducerState measures the work on the producer state under the partition's lock.
func BenchmarkLargestProducerState(b *testing.B) {
	p := openWithProducers(b, vfs.NewMem(), producerstate.DefaultMaxProducers)
	b.Run("recovery point", func(b *testing.B) {
		for b.Loop() {
			p.mu.producers.Freeze()
		}
	})
	b.Run("roll", func(b *testing.B) {
		for b.Loop() {
			p.snapshotLocked()
		}
	})
}
