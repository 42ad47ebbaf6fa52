package replicas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// These tests cover how the cleaner, the trimmer and the movers interact.

// The cleaner checks disk usage while the trimmer deletes segments and tracks their readers.
func TestCleanerChecksSpaceWhileTrimmerDeletes(t *testing.T) {
	w, mems := trimmerFixture(t, 1, "/a")
	w.start()
	w.create("x", 4, smallSegments)
	for i := range int32(4) {
		w.mustAppend("x", i, 90_000, 20)
	}
	w.flush()
	d := w.disks[0]
	ctx, cancel := context.WithCancel(t.Context())
	var checkers sync.WaitGroup
	for range 2 {
		checkers.Go(func() {
			for ctx.Err() == nil {
				d.hasSpaceToCompact(ctx, 1)
			}
		})
	}
	for d.trimmer.Dropped().Segments.Load() < 60 {
		u, err := mems["/a"].DiskUsage("/")
		w.ok(err)
		mems["/a"].SetCapacity(100 * (u.Used - 10_000))
		d.trimmer.EnforceLimit(t.Context())
	}
	cancel()
	checkers.Wait()
}

// Removing compact from cleanup.policy stops the current pass, because the records that it would remove must now be
// kept.
func TestPolicyChangeStopsCompactionPass(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, compacted...)
	w.fill("x", 100, 7)
	w.takeRecoveryPoints()
	policy := func(p string) {
		w.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: "x"}, "cleanup.policy", &p)})
	}
	pass := func(to string) {
		tools := w.cleanResources()
		changed := make(chan struct{})
		var once sync.Once
		tools.Pace = func(ctx context.Context, _ int) error {
			once.Do(func() {
				go func() { defer close(changed); policy(to) }()
			})
			select {
			case <-changed:
			case <-ctx.Done():
			}
			return ctx.Err()
		}
		if !w.cleaner.CleanOne(t.Context(), tools) {
			t.Fatal("nothing to clean")
		}
		<-changed
	}
	pass("delete")
	if n := w.records("x"); n != 100 {
		t.Errorf("%d of 100 records are left of a topic that is not compacted", n)
	}
	policy("compact")
	pass("compact,delete")
	if n := w.records("x"); n >= 100 {
		t.Error("the pass was stopped although the topic is still compacted")
	}
}

// Unthrottled moves copy in large steps, and raising a very low rate takes effect at once.
func TestMoveStepSizeFollowsThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, vfs.NewMem())
		w.paths = []string{"/a", "/b"}
		w.withController()
		w.start()
		if n := w.moveStepSize(); n != moveStepBytes {
			t.Errorf("pieces of %d bytes", n)
		}
		const rate = "replica.alter.log.dirs.io.max.bytes.per.second"
		w.create("x", 1)
		w.mustAppend("x", 0, 900_000, 3)
		w.flush()
		w.setBrokerConfig(map[string]string{rate: "10"})
		ctx, cancel := context.WithCancel(t.Context())
		var mover sync.WaitGroup
		mover.Go(func() { w.runMover(ctx) })
		w.ok(w.Move(partitionX0(), "/b"))
		time.Sleep(time.Minute)
		if got := w.logDirsOf(partitionX0()); len(got) != 2 {
			t.Error(got)
		}
		w.setBrokerConfig(map[string]string{rate: "1000000"})
		time.Sleep(time.Minute)
		if got := w.logDirsOf(partitionX0()); len(got) != 1 || got[0] != "/b" {
			t.Errorf("in %v a minute after the rate was raised", got)
		}
		cancel()
		mover.Wait()
	})
}

// Compaction continues on a disk that producers keep at the usage limit. The trimmer frees just as much space as
// compaction needs.
func TestCompactionAtDiskUsageLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, mems := trimmerFixture(t, 1, "/a")
		w.options = append(w.options, "log.cleaner.backoff.ms=0")
		w.start()
		w.create("x", 1, smallSegments)
		w.create("y", 1, "cleanup.policy=compact", smallSegments, "durability=os")
		w.mustAppend("x", 0, 30_000, 60)
		for range 60 {
			_, err := w.mustPartition("y", 0).Append(w.keyedBatch(30_000), true, w.now)
			w.ok(err)
		}
		w.flush()
		w.takeRecoveryPoints()
		u, err := mems["/a"].DiskUsage("/")
		w.ok(err)
		mems["/a"].SetCapacity(100 * (u.Used + 20_000))
		ctx, cancel := context.WithCancel(t.Context())
		var trimmer sync.WaitGroup
		trimmer.Go(func() { w.disks[0].trimmer.Run(ctx) })
		time.Sleep(2 * time.Second)
		if start := w.logStarts("x")[0]; start != 0 {
			t.Errorf("deleted up to %d below the limit", start)
		}
		before := w.mustPartition("y", 0).Log().Size()
		for range 5 {
			w.cleaner.CleanOne(t.Context(), w.cleanResources())
		}
		if now := w.mustPartition("y", 0).Log().Size(); now > before/5 {
			t.Errorf("%d of %d bytes are left", now, before)
		}
		if start := w.logStarts("x")[0]; start > 9 {
			t.Errorf("deleted up to %d to make space for a segment", start)
		}
		if w.disks[0].trimmer.IsStuck() {
			t.Error("stuck")
		}
		cancel()
		trimmer.Wait()
	})
}

// Running out of file descriptors is not a disk failure: partitions stay online, and those that could not be
// created are created later.
func TestRunningOutOfDescriptorsKeepsPartitionsOnline(t *testing.T) {
	var out atomic.Bool
	w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		switch o.Kind {
		case vfs.OpOpen, vfs.OpCreate, vfs.OpReadDir, vfs.OpSyncDir:
			if out.Load() {
				return syscall.EMFILE
			}
		}
		return nil
	}))
	w.start()
	w.create("x", 1, compacted...)
	w.fill("x", 100, 7)
	w.takeRecoveryPoints()
	out.Store(true)
	d := w.disks[0]
	w.put("x", "k1=1")
	w.cleaner.CleanOne(t.Context(), w.cleanResources())
	d.LogGrew(w.mustPartition("x", 0))
	for _, do := range []func() error{d.emptyJournal, d.retention.Remove, d.checkpoints.WriteLogStarts, d.checkpoints.WriteHighWatermarks} {
		d.checkDiskError(do())
	}
	w.create("y", 1)
	if _, err := w.Partition(model.Partition{Topic: "y"}); !errors.Is(err, partition.ErrOffline) {
		t.Errorf("created without file descriptors: %v", err)
	}
	d.checkDiskError(d.recoverFromFullDisk())
	if err := d.failure(); err != nil {
		t.Error(err)
	}
	out.Store(false)
	w.ok(d.recoverFromFullDisk())
	w.ok(d.takeRecoveryPoints())
	w.fill("x", 10, 7)
	w.mustAppend("y", 0, 100, 1)
	w.now = w.now.Add(time.Hour)
	if w.compact() == 0 {
		t.Error("nothing compacted")
	}
}

// Deleted topics leave no state in the trimmer or other per-disk structures, even while the disk is below the
// limit.
func TestDeletedTopicsLeaveNoState(t *testing.T) {
	w, _ := trimmerFixture(t, 90, "/a", "/b")
	w.start()
	for i := range 50 {
		name := fmt.Sprint("t", i)
		w.create(name, 2, compacted...)
		w.fill(name, 30, 3)
		w.takeRecoveryPoints()
		w.compact()
		w.remove(name)
		if slices.ContainsFunc(w.disks, func(d *logDir) bool { return d.hasRecoveryPoint(name) }) {
			t.Errorf("the recovery point of %s remains", name)
		}
	}
	for _, d := range w.disks {
		w.ok(d.retention.Remove())
		checks, removals := d.retention.Pending()
		n := d.trimmer.Pending() + checks + removals + d.retryable.Len() + d.uncreated.Len() + len(d.mu.movedStarts)
		n += len(d.recoveryPoints.Grown())
		for i := range int32(100) {
			if d.checkpoints.CleanedOffset(model.Partition{Topic: fmt.Sprint("t", i/2), Index: i % 2}) != model.NoOffset {
				n++
			}
		}
		if n > 0 {
			t.Errorf("%d entries remain for deleted topics", n)
		}
	}
}

// A move to a disk at log.retention.disk.percent is given up, and deletes nothing there.
func TestMoveToDiskAtUsageLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, mems := trimmerFixture(t, 1, "/a", "/b")
		w.withController()
		w.start()
		w.create("x", 2, smallSegments) // One partition on each disk.
		for i := range int32(2) {
			w.mustAppend("x", i, 90_000, 60)
		}
		w.flush()
		u, err := mems["/b"].DiskUsage("/")
		w.ok(err)
		limit := u.Used + 10_000
		mems["/b"].SetCapacity(100 * limit)
		ctx, cancel := context.WithCancel(t.Context())
		var trimmer sync.WaitGroup
		trimmer.Go(func() { w.disks[1].trimmer.Run(ctx) })
		time.Sleep(1500 * time.Millisecond)
		w.ok(w.Move(partitionX0(), "/b"))
		most := int64(0)
		m := w.nextMove()
		done := make(chan struct{})
		go func() { defer close(done); w.runMove(ctx, m) }()
		for range 3000 {
			time.Sleep(time.Millisecond)
			u, err := mems["/b"].DiskUsage("/")
			w.ok(err)
			most = max(most, u.Used)
		}
		<-done
		if got := w.logDirsOf(partitionX0()); len(got) != 1 || got[0] != "/a" || w.logStarts("x")[1] != 0 {
			t.Fatal(got, w.logStarts("x"))
		}
		if most > limit {
			t.Errorf("%d bytes above the limit", most-limit)
		}
		cancel()
		trimmer.Wait()
	})
}
