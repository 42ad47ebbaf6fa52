package tiering

import (
	"errors"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/model"
)

// A read begins at its offset, and returns the whole batches that fit the request.
func TestReadReturnsPartOfASegment(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		for range 4 {
			f.produce()
		}
		f.fill(1)
		f.evict(5)
		f.expectReadable()
		const twoBatches = 2*recordBytes + 1000
		for q, want := range map[partition.ReadRequest]model.Offset{
			{From: 1, MaxBytes: twoBatches}:           3,
			{From: 4, MaxBytes: twoBatches}:           5,
			{From: 1, MaxBytes: twoBatches, Below: 2}: 2,
			{From: 1, MaxBytes: 1}:                    0,
		} {
			view, _, err := f.manager.Read(f.partition, q, partition.State{HighWatermark: 5}, wake.NewSignal())
			if view.Close(); err != nil || view.End() != want {
				f.t.Errorf("%+v ends at offset %d, want %d; %v", q, view.End(), want, err)
			}
		}
	})
}

// A reader's listing is extended by the segments that were uploaded since.
func TestReadFindsNewUploads(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(8)
		f.evict(8)
		f.expectReadable()
		f.fill(1)
		f.evict(9)
		listed := f.store.listed.Load()
		if f.expectReadable(); f.store.listed.Load()-listed != 1 {
			f.t.Errorf("the reader has listed %d objects for one new segment", f.store.listed.Load()-listed)
		}
	})
}

// A follower that has not learned of a deletion takes the leader's start marker for it, and reports no loss.
func TestReadOfDeletedRecordsIsOutOfRange(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		follower := f.addFollower()
		f.fill(4)
		f.evict(4)
		f.OK(follower.read(3))
		f.followers = nil
		f.deleteRecords(2)
		f.awaitUploads()
		if err := follower.read(0); !errors.Is(err, partition.ErrOutOfRange) {
			f.t.Errorf("a read of a deleted record: %v", err)
		}
		follower.expectHealthy()
	})
}

// Records that were deleted from the store by hand are reported, and never skipped, until the operator deletes them.
func TestLostRecordsAreReportedUntilDeleted(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(2)
		f.evict(2)
		f.take(f.keys("")...)
		if err := f.read(0); !errors.Is(err, ErrUnavailable) {
			f.t.Errorf("a read of a lost record: %v", err)
		}
		if s := f.manager.Status(); s.Incomplete != 1 || s.Unreadable != 1 {
			f.t.Errorf("status: %+v", s)
		}
		f.expectLogged("remote storage lacks records")
		f.deleteRecords(2)
		f.fill(1)
		f.expectHealthy()
	})
}

// A lookup by time finds evicted records. It must not answer from the local segments alone while the store is down.
func TestLookupByTimeNeedsTheStore(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(2)
		since := time.Now().UnixMilli()
		f.fill(2)
		f.evict(4)
		lookUp := func() (found commitlog.TimePoint, err error) {
			for range 10 {
				time.Sleep(100 * time.Millisecond)
				found, err = f.manager.OffsetForTime(f.partition, since, wake.NewSignal())
				if !errors.Is(err, ErrPending) {
					break
				}
			}
			return found, err
		}
		f.store.SetFaults(faultystore.Faults{Down: true})
		if found, err := lookUp(); !errors.Is(err, ErrUnavailable) {
			f.t.Errorf("a lookup during an outage: %+v, %v", found, err)
		}
		f.store.SetFaults(faultystore.Faults{})
		time.Sleep(time.Second)
		if found, err := lookUp(); err != nil || found.Offset != 2 {
			f.t.Errorf("a lookup finds %+v, %v; want offset 2", found, err)
		}
	})
}

// Neither a read that waits for a slow store nor a single failure makes a partition count as unreadable.
func TestSlowReadIsNoFailure(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(2)
		f.evict(2)
		f.store.SetFaults(faultystore.Faults{Latency: 3 * time.Second})
		if f.OK(f.read(0)); f.hasLogged("cannot read") {
			f.t.Errorf("a slow read was logged:\n%s", &f.logged)
		}
		f.restart()
		f.store.SetFaults(faultystore.Faults{Down: true})
		if err := f.read(1); !errors.Is(err, ErrUnavailable) {
			f.t.Errorf("a read during an outage: %v", err)
		}
		f.expectHealthy()
	})
}
