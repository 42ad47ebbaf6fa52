package tiering

import (
	"errors"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const recordBytes = 10_000

// batch returns a batch of one record.
func (f *fixture) batch(o record.BuilderOptions) record.Batch {
	b := record.NewBuilder(o)
	f.OK(b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, recordBytes)}))
	_, batch, err := b.Build(nil)
	f.OK(err)
	return batch
}

// produce appends and replicates a record. Each has its own producer, so each segment has a producer snapshot.
func (f *fixture) produce() {
	f.t.Helper()
	_, err := f.partition.Append(f.batch(record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(f.partition.End())}}), true, time.Now())
	f.OK(err)
	f.replicate()
}

// roll seals the active segment of this node and its followers.
func (f *fixture) roll() {
	f.OK(f.partition.Roll())
	for _, follower := range f.followers {
		follower.roll()
	}
}

func (f *fixture) awaitUploads() {
	for _, n := range append([]*fixture{f}, f.followers...) {
		n.manager.Wake(n.partition.ID)
	}
	time.Sleep(15 * time.Second)
	synctest.Wait()
}

// fill appends sealed segments, and leaves time for their upload. Each segment has one record, so its index is its offset.
func (f *fixture) fill(segments int) {
	f.t.Helper()
	synctest.Wait()
	for range segments {
		f.produce()
		f.roll()
	}
	f.awaitUploads()
}

// transact is fill for transactions, each of which has one segment with its record and one with its marker.
func (f *fixture) transact(commits ...bool) {
	synctest.Wait()
	for _, commit := range commits {
		producer := record.Producer{ID: model.ProducerID(f.partition.End())}
		guard, err := f.partition.VerifyTransaction(producer, false, time.Now())
		f.OK(err)
		batch := f.batch(record.BuilderOptions{Producer: &producer, Transactional: true})
		_, err = f.partition.AppendWith(batch, partition.AppendOptions{Guard: guard}, time.Now())
		f.OK(err)
		f.roll()
		_, err = f.partition.AppendMarker(partition.Marker{ProducerID: producer.ID, Committed: commit}, time.Now())
		f.OK(err)
		f.roll()
	}
	f.awaitUploads()
}

func (f *fixture) deleteRecords(to model.Offset) {
	_, err := f.partition.DeleteRecords(to)
	f.OK(err)
	f.replicate()
}

// read reads one record, as a consumer's fetch does.
func (f *fixture) read(from model.Offset) error {
	f.t.Helper()
	_, err := f.fetch(from, partition.ReadUncommitted)
	return err
}

// fetch is read with an isolation level, and also returns the aborted transactions. It fails the test if it gets a record
// that is damaged or not in the replica's log.
func (f *fixture) fetch(from model.Offset, isolation partition.Isolation) ([]commitlog.AbortedTxn, error) {
	f.t.Helper()
	q := partition.ReadRequest{From: from, MaxBytes: 1, MinOneBatch: true, Isolation: isolation}
	state, err := f.partition.TieringState()
	f.OK(err)
	for range 100 {
		view, aborted, err := f.manager.Read(f.partition, q, state.State, wake.NewSignal())
		if time.Sleep(100 * time.Millisecond); errors.Is(err, ErrPending) && !errors.Is(err, ErrUnavailable) {
			continue
		}
		if err == nil {
			f.checkRecord(view, from)
		}
		return aborted, err
	}
	return nil, ErrPending
}

func (f *fixture) checkRecord(view commitlog.View, at model.Offset) {
	f.t.Helper()
	defer view.Close()
	content, err := view.Bytes(nil)
	f.OK(err)
	b, err := record.Single(content)
	f.OK(err)
	epoch, err := f.partition.Log().EpochAt(at)
	if f.OK(err); view.End() != at+1 || b.BaseOffset() != at || b.LeaderEpoch() != epoch || b.CRC() != b.ComputeCRC() {
		f.t.Fatalf("a read of offset %d in epoch %d returns offsets %d to %d of epoch %d", at, epoch, b.BaseOffset(), view.End(), b.LeaderEpoch())
	}
}

// expectReadable checks that this node and its followers serve every record.
func (f *fixture) expectReadable() {
	f.t.Helper()
	for offset := f.partition.Start(); offset < f.partition.End(); offset++ {
		f.OK(f.read(offset))
	}
	for _, follower := range f.followers {
		follower.expectReadable()
	}
}

// expectWhole checks that remote storage has each record once, and that the status is healthy.
func (f *fixture) expectWhole() {
	f.t.Helper()
	time.Sleep(sweepTime)
	f.replicate()
	start, end := f.partition.Start(), f.partition.End()
	f.evict(end)
	f.expectReadable()
	if want := int(end - start); len(f.keys(".log")) != want || len(f.keys(".json")) != want {
		f.t.Errorf("want %d segments in %q", want, f.keys(""))
	}
	f.expectStored()
	f.expectHealthy()
}

func (f *fixture) expectHealthy() {
	f.t.Helper()
	if s := f.manager.Status(); s.Err != nil || s.ReadErr != nil || s.Failing+s.Incomplete+s.Unreadable > 0 || s.PendingBytes > 0 || s.Lag > 0 {
		f.t.Errorf("status of node %d: %+v", f.id, s)
	}
	for _, follower := range f.followers {
		follower.expectHealthy()
	}
}
