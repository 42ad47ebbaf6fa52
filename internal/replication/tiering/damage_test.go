package tiering

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

func flipMiddleBit(b []byte) []byte {
	b[len(b)/2] ^= 1
	return b
}

func cutInHalf(b []byte) []byte { return b[:len(b)/2] }

// Each damaged object is found before an eviction, named, replaced and deleted.
func TestLeaderReplacesDamagedObjects(t *testing.T) {
	for readsBack, damageBatches := range map[bool]func([]byte) []byte{true: flipMiddleBit, false: cutInHalf} {
		withLeader(t, []string{fmt.Sprint("remote.storage.read.back.enable=", readsBack)}, func(f *fixture) {
			f.fill(6)
			manifests := f.keys(".json")
			damaged := []string{f.keys(".log")[0], manifests[2], manifests[3], f.keys(".snapshot")[5]}
			another := func([]byte) []byte { return f.object(manifests[1]) }
			for i, change := range []func([]byte) []byte{damageBatches, cutInHalf, another, flipMiddleBit} {
				f.damage(damaged[i], change)
			}
			f.evict(6)
			if read := f.manager.Status().Requests.GetBytes.Load(); (read >= 6*recordBytes) != readsBack {
				t.Errorf("with read-back %t, the eviction has read %d bytes", readsBack, read)
			}
			f.expectWhole()
			f.expectLogged(damaged[0])
			if f.countStored(damaged) > 0 {
				t.Error("a damaged object is left")
			}
		})
	}
}

// The last copy is uploaded again, whether the leader has a cached listing or has restarted without one.
func TestLeaderReplacesDeletedObjects(t *testing.T) {
	for _, suffix := range []string{"", ".log", ".json"} {
		for _, restarts := range []bool{false, true} {
			withLeader(t, nil, func(f *fixture) {
				f.fill(2)
				f.take(f.keys(suffix)...)
				if f.fill(2); restarts {
					f.restart()
				}
				f.store.SetFaults(faultystore.Faults{Down: true})
				f.evict(0)
				f.store.SetFaults(faultystore.Faults{})
				f.evict(4)
				f.expectWhole()
			})
		}
	}
}

// A manifest cannot be rebuilt from damaged batches. The leader names both objects and keeps what is left.
func TestSegmentWithoutManifestAndIntactBatchesIsNamed(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(3)
		f.evict(3)
		manifest, batches := f.keys(".json")[0], f.keys(".log")[0]
		f.take(manifest)
		f.damage(batches, flipMiddleBit)
		f.store.takeGets()
		left := f.keys("")
		for began := time.Now(); time.Since(began) < sweepTime; time.Sleep(10 * time.Second) {
			if f.read(0) == nil {
				f.t.Fatal("a read has returned records of a damaged segment")
			}
		}
		f.expectLogged(manifest, batches)
		if reads := f.store.takeGets()[".log"]; reads > 3 || !slices.Equal(f.keys(""), left) {
			t.Errorf("after %d downloads, the store has %q, want %q", reads, f.keys(""), left)
		}
		if s := f.manager.Status(); s.Incomplete != 1 || !strings.Contains(fmt.Sprint(s.ReadErr), "offset 0") {
			t.Errorf("status: %+v", s)
		}
	})
}

// Clients retry a failed remote read silently, so the node reports it. Their retries must not become a stream of downloads.
func TestFailingReadsShowInTheStatus(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.fill(3)
		f.evict(3)
		time.Sleep(sweepTime) // A later sweep would notice the restored object too.
		var requests atomic.Int64
		var denies atomic.Bool
		f.store.intercept(func(q objstore.Request) error {
			if requests.Add(1); q.Operation == objstore.Get && denies.Load() {
				return errors.New("403 AccessDenied")
			}
			return nil
		})
		expectStatus := func(unreadable int, cause string) {
			f.t.Helper()
			if s := f.manager.Status(); s.Unreadable != unreadable || !strings.Contains(fmt.Sprint(s.ReadErr), cause) {
				f.t.Errorf("want %d unreadable partitions and %q in the status %+v", unreadable, cause, s)
			}
		}
		expectFailure := func(cause string, maxRequests int64) {
			f.t.Helper()
			requests.Store(0)
			for began := time.Now(); time.Since(began) < time.Minute; {
				if err := f.read(0); !errors.Is(err, ErrUnavailable) {
					f.t.Fatalf("a read of unreadable records: %v", err)
				}
			}
			if requests.Load() > maxRequests {
				f.t.Errorf("a minute of retries has caused %d requests", requests.Load())
			}
			expectStatus(1, cause)
			f.expectLogged("cannot read from remote storage")
		}
		batches := f.keys(".log")[0]
		restore := f.damage(batches, flipMiddleBit)
		expectFailure(path.Base(batches), 70)
		f.OK(f.read(1))
		expectStatus(1, path.Base(batches))
		f.expectNoRequests("before the damage is checked again", func() { time.Sleep(3 * time.Minute) })
		expectStatus(0, path.Base(batches)) // The damage stays visible after the consumer has given up.
		restore()
		time.Sleep(6 * time.Minute)
		f.expectHealthy()

		denies.Store(true)
		expectFailure("AccessDenied", 130) // The cache remembers such a failure for half a second.
		denies.Store(false)
		time.Sleep(time.Second)
		f.expectReadable()
		f.expectHealthy()
	})
}

// readCommitted reads from the start until it has failed for a minute. It returns the offset that it has reached, and the
// offsets of the aborted records.
func (f *fixture) readCommitted() (end model.Offset, aborted []model.Offset) {
	for began := time.Now(); end < f.partition.End() && time.Since(began) < time.Minute; {
		if list, err := f.fetch(end, partition.ReadCommitted); err == nil {
			for _, a := range list {
				if a.First == end {
					aborted = append(aborted, end)
				} else if a.Last != end {
					f.t.Errorf("a read of offset %d lists the transaction %+v", end, a)
				}
			}
			end++
		}
	}
	return end, aborted
}

// All replicas have evicted the records, and then every manifest is deleted or damaged. Each transaction ends in another
// segment than it began.
func TestRebuiltManifestsListAbortedTransactions(t *testing.T) {
	withLeader(t, nil, func(f *fixture) {
		f.transact(true, false, true, false, true)
		f.evict(10)
		objects := f.keys("")
		for i, key := range f.keys(".json") {
			if i%4 == 2 {
				f.damage(key, cutInHalf)
			} else {
				f.take(key)
			}
		}
		if end, aborted := f.readCommitted(); end != 10 || fmt.Sprint(aborted) != "[2 6]" {
			f.t.Errorf("the consumer is at offset %d and has skipped %v, want 10 and [2 6]", end, aborted)
		}
		f.expectHealthy()
		if f.expectWhole(); !slices.Equal(f.keys(""), objects) {
			f.t.Errorf("the store has %q, want %q", f.keys(""), objects)
		}
	})
}

// read_committed gets the records before a lost object, except for those of the transaction whose outcome was lost with it.
func TestLostObjectHoldsBackOnlyUndecidedTransactions(t *testing.T) {
	for _, suffix := range []string{"", ".txnindex"} {
		withLeader(t, nil, func(f *fixture) {
			f.transact(true, false, true, false, true)
			f.evict(10)
			f.take(f.keysIf(func(key string, s catalog.Segment) bool { return s.Base == 7 && strings.HasSuffix(key, suffix) })...)
			if end, aborted := f.readCommitted(); end != 6 || fmt.Sprint(aborted) != "[2]" {
				f.t.Errorf("without *%s, the consumer is at offset %d and has skipped %v, want 6 and [2]", suffix, end, aborted)
			}
		})
	}
}
