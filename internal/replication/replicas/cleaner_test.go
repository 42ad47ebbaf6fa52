package replicas

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/disk"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// compacted is the configuration of a compacted topic with about ten records per segment.
var compacted = []string{"cleanup.policy=compact", "internal.segment.bytes=1000", "durability=os"}

// put appends records key=value, or key for a tombstone, one batch each.
func (w *fixture) put(topic string, items ...string) {
	w.t.Helper()
	for _, item := range items {
		k, v, ok := strings.Cut(item, "=")
		r := record.Record{Timestamp: w.now.UnixMilli(), Key: []byte(k)}
		if ok {
			r.Value = []byte(v)
		}
		b := record.NewBuilder(record.BuilderOptions{})
		w.ok(b.Add(r))
		_, batch, err := b.Build(nil)
		w.ok(err)
		_, err = w.mustPartition(topic, 0).Append(batch, true, w.now)
		w.ok(err)
	}
}

// fill appends n records that cycle through the given number of keys.
func (w *fixture) fill(topic string, n, keys int) {
	w.t.Helper()
	for i := range n {
		w.put(topic, fmt.Sprintf("k%d=%010d", i%keys, i))
	}
}

// takeRecoveryPoints takes and writes recovery points for all logs.
func (w *fixture) takeRecoveryPoints() {
	w.t.Helper()
	for _, d := range w.disks {
		var all []disk.Partition
		d.each(func(x *replica) { all = append(all, x.Partition) })
		w.ok(errors.Join(d.recoveryPoints.Take(all...)...))
		w.ok(d.recoveryPoints.Write(false))
	}
}

func (w *fixture) cleanResources() partition.CleanResources {
	w.t.Helper()
	m, err := commitlog.NewOffsetMap(1<<20, 0.9)
	w.ok(err)
	return partition.CleanResources{Map: m}
}

// compact takes recovery points and compacts until no log is due. It returns the number of passes.
func (w *fixture) compact() (passes int) {
	w.t.Helper()
	w.takeRecoveryPoints()
	for w.cleaner.CleanOne(w.t.Context(), w.cleanResources()) {
		if passes++; passes > 100 {
			w.t.Fatal("compaction does not terminate")
		}
	}
	return passes
}

// keys returns the offsets of each key in the log.
func (w *fixture) keys(topic string) map[string][]model.Offset {
	w.t.Helper()
	keys := map[string][]model.Offset{}
	l := w.mustPartition(topic, 0).Log()
	w.ok(l.Scan(l.Start(), func(b record.Batch) error {
		for r, err := range b.Records(0) {
			w.ok(err)
			keys[string(r.Key)] = append(keys[string(r.Key)], r.Offset)
		}
		return nil
	}))
	return keys
}

func (w *fixture) records(topic string) (n int) {
	w.t.Helper()
	for _, offsets := range w.keys(topic) {
		n += len(offsets)
	}
	return n
}

func TestCleanerCompactsOnlyCompactedTopics(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.start()
	w.create("x", 1, compacted...)
	w.create("plain", 1, "internal.segment.bytes=1000", "durability=os")
	w.fill("x", 100, 7)
	w.fill("plain", 100, 7)
	if w.cleaner.CleanOne(t.Context(), w.cleanResources()) {
		t.Error("compacted segments above the recovery point")
	}
	if w.compact() != 1 || w.records("plain") != 100 {
		t.Errorf("%d records are left of the other topic", w.records("plain"))
	}
	p := w.mustPartition("x", 0)
	p.Log().Roll()
	sealed := w.records("x")
	if sealed >= 100 || sealed < 7 {
		t.Errorf("%d records left", sealed)
	}
	s := w.CleanerStats()
	if s.Passes.Load() != 1 || s.RecordsRemoved.Load() == 0 || s.BytesRead.Load() == 0 || s.BytesWritten.Load() == 0 || s.BytesFreed.Load() == 0 {
		t.Errorf("%+v", s)
	}
	kept, err := w.disks[0].dir.Checkpoint(datadir.CleanerFile)
	w.ok(err)
	if o := kept[p.ID]; len(kept) != 1 || o <= 0 || o > 100 {
		t.Errorf("kept %v", kept)
	}
	w.kill()
	w.start()
	if o := w.disks[0].checkpoints.CleanedOffset(p.ID); o != kept[p.ID] {
		t.Errorf("after a restart %d, kept %v", o, kept)
	}
	if w.records("x") != sealed {
		t.Errorf("%d records after a restart, %d before", w.records("x"), sealed)
	}
	// The segments sealed since then are dirty, including the one that was active.
	w.fill("x", 100, 7)
	w.mustPartition("x", 0).Log().Roll()
	w.compact()
	for k, offsets := range w.keys("x") {
		if len(offsets) != 1 || offsets[0] < 193 {
			t.Errorf("key %s at %v", k, offsets)
		}
	}
	// The replaced files are removed after the delay.
	deleted := func() bool {
		return slices.ContainsFunc(w.files("/a/x-0"), func(n string) bool { return strings.HasSuffix(n, ".deleted") })
	}
	w.ok(w.disks[0].retention.Remove())
	if !deleted() {
		t.Error("nothing waits for file.delete.delay.ms")
	}
	w.now = w.now.Add(time.Minute)
	w.ok(w.disks[0].retention.Remove())
	if deleted() {
		t.Error(w.files("/a/x-0"))
	}
}

// Each topic setting for compaction takes effect.
func TestCleanerFollowsTopicSettings(t *testing.T) {
	f := func(name string, want bool, configs []string, prepare func(w *fixture)) {
		t.Helper()
		w := newFixture(t, vfs.NewMem())
		w.start()
		w.create("x", 1, append(slices.Clone(compacted), configs...)...)
		prepare(w)
		n := w.records("x")
		if passes := w.compact(); passes > 0 != want || w.records("x") < n != want {
			t.Errorf("%s: %d passes, %d of %d records", name, passes, w.records("x"), n)
		}
	}
	hundred := func(w *fixture) { w.fill("x", 100, 7) }
	f("defaults", true, nil, hundred)
	f("ratio of all", false, []string{"min.cleanable.dirty.ratio=1"}, hundred)
	f("young", false, []string{"min.compaction.lag.ms=1000"}, hundred)
	f("not so young", true, []string{"min.compaction.lag.ms=1000"}, func(w *fixture) {
		w.fill("x", 100, 7)
		w.now = w.now.Add(time.Second)
	})
	half := func(later time.Duration) func(w *fixture) {
		return func(w *fixture) {
			w.fill("x", 100, 90)
			w.mustPartition("x", 0).Log().Roll()
			w.compact()
			w.fill("x", 40, 40)
			w.mustPartition("x", 0).Log().Roll()
			w.now = w.now.Add(later)
		}
	}
	f("below the dirty ratio", false, []string{"min.cleanable.dirty.ratio=0.6"}, half(time.Second))
	f("more than the ratio", true, []string{"min.cleanable.dirty.ratio=0.2"}, half(time.Second))
	f("waits too long", true, []string{"min.cleanable.dirty.ratio=0.6", "max.compaction.lag.ms=900"}, half(time.Second))
	f("within max.compaction.lag.ms", false, []string{"min.cleanable.dirty.ratio=0.6", "max.compaction.lag.ms=1000"}, half(time.Second))
}

// An append after max.compaction.lag.ms rolls the segment, so that the older records can be compacted.
func TestMaxCompactionLagRollsSegment(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, append(slices.Clone(compacted), "max.compaction.lag.ms=5000", "min.cleanable.dirty.ratio=1")...)
	w.put("x", "a=1", "a=2")
	w.now = w.now.Add(6 * time.Second)
	w.put("x", "b=1")
	if w.compact() != 1 || w.records("x") != 2 {
		t.Errorf("%v", w.keys("x"))
	}
	if delay := w.CleanerStats().DelayMillis.Load(); delay != 0 {
		t.Errorf("delay %d after it was compacted", delay)
	}
}

// With durability=os a log gets an early recovery point if compaction is waiting for it, and only then.
func TestRecoveryPointIsTakenEarlyForCompaction(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, compacted...)
	w.create("y", 1, "internal.segment.bytes=1000", "durability=os")
	w.takeRecoveryPoints()
	f := func(name string, n int, marked bool) {
		t.Helper()
		w.fill(name, n, 7)
		w.ok(w.disks[0].takeRecoveryPoints())
		p := model.Partition{Topic: name}
		if got := w.disks[0].recoveryPoints.Written(p).Offset == w.mustPartition(name, 0).Log().End(); got != marked {
			t.Errorf("%d more records of %s: new recovery point: %v", n, name, got)
		}
	}
	f("x", 3, false)
	f("y", 100, false)
	f("x", 100, true)
	f("x", 3, false)
}

func TestTombstonesStayForDeleteRetention(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, append(slices.Clone(compacted), "delete.retention.ms=60000", "min.cleanable.dirty.ratio=0")...)
	pass := func() map[string][]model.Offset {
		w.put("x", "other=1")
		w.mustPartition("x", 0).Log().Roll()
		w.compact()
		return w.keys("x")
	}
	w.put("x", "a=1", "a")
	if k := pass(); !slices.Equal(k["a"], []model.Offset{1}) {
		t.Error(k)
	}
	w.now = w.now.Add(time.Minute - time.Millisecond)
	if k := pass(); !slices.Equal(k["a"], []model.Offset{1}) {
		t.Error(k)
	}
	w.now = w.now.Add(time.Millisecond)
	if k := pass(); len(k["a"]) != 0 {
		t.Error(k)
	}
}

// Compaction starts and stops with cleanup.policy, and can be combined with deletion.
func TestCompactionFollowsCleanupPolicy(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, "internal.segment.bytes=1000", "durability=os")
	policy := func(p string) {
		w.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: "x"}, "cleanup.policy", &p)})
	}
	w.fill("x", 100, 7)
	if w.compact() != 0 {
		t.Error("compacted with cleanup.policy=delete")
	}
	policy("")
	if w.compact() != 0 {
		t.Error("compacted without a policy")
	}
	policy("compact,delete")
	if w.compact() != 1 {
		t.Error("not compacted with cleanup.policy=compact,delete")
	}
	left := w.records("x")
	w.now = w.now.Add(8 * 24 * time.Hour)
	w.ok(w.disks[0].retention.Check())
	if n := w.records("x"); n >= left {
		t.Errorf("%d of %d records are kept for ever", n, left)
	}
	policy("compact")
	w.fill("x", 100, 7)
	w.now = w.now.Add(8 * 24 * time.Hour)
	left = w.records("x")
	w.disks[0].retention.Schedule(w.mustPartition("x", 0))
	w.ok(w.disks[0].retention.Check())
	if n := w.records("x"); n != left {
		t.Errorf("%d of %d records with cleanup.policy=compact", n, left)
	}
	w.compact()
	if n := w.records("x"); n >= left {
		t.Errorf("%d of %d records, not compacted", n, left)
	}
}

func TestCleanerTakesDirtiestLogFirst(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	for _, name := range []string{"a", "b", "c"} {
		w.create(name, 1, append(slices.Clone(compacted), "min.cleanable.dirty.ratio=0.01")...)
		w.fill(name, 100, 90)
		w.mustPartition(name, 0).Log().Roll()
	}
	w.compact()
	for name, n := range map[string]int{"a": 40, "b": 80, "c": 60} {
		w.fill(name, n, n)
		w.mustPartition(name, 0).Log().Roll()
	}
	w.takeRecoveryPoints()
	for _, want := range []string{"b", "c", "a"} {
		p, tools := model.Partition{Topic: want}, w.cleanResources()
		before := w.CleanedEnd(p)
		tools.Pace = func(ctx context.Context, _ int) error {
			if want == "a" && w.cleaner.CleanOne(ctx, w.cleanResources()) {
				t.Error("took one that is being cleaned")
			}
			return nil
		}
		if !w.cleaner.CleanOne(t.Context(), tools) || w.CleanedEnd(p) == before {
			t.Fatalf("%s was not the next log", want)
		}
		if got := w.CleanerStats().DirtyPercent.Load(); want == "b" && (got < 40 || got > 60) {
			t.Errorf("the dirtiest has %d%%", got)
		}
	}
}

// A damaged log is skipped and logged once, other logs are still compacted, and a configuration change retries it.
func TestUncleanableLogIsSkipped(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.start()
	var logged bytes.Buffer
	*w.opts.Log = *slog.New(slog.NewTextHandler(&logged, nil))
	w.create("x", 1, compacted...)
	w.create("y", 1, compacted...)
	w.fill("x", 100, 7)
	w.fill("y", 100, 7)
	f, err := mem.OpenWrite("/a/x-0/00000000000000000000.log")
	w.ok(err)
	size := w.mustPartition("x", 0).Log().Size()
	var good [1]byte
	f.ReadAt(good[:], 100)
	f.WriteAt([]byte{good[0] ^ 1}, 100)
	for range 3 {
		w.compact()
	}
	errs := func() int { return strings.Count(logged.String(), "level=ERROR") }
	if w.mustPartition("x", 0).Log().Size() != size || w.records("y") >= 100 || w.CleanerStats().Uncleanable.Load() != 1 || w.CleanerStats().Failed.Load() != 1 || errs() != 1 {
		t.Errorf("%d records, %+v, logged:\n%s", w.records("y"), w.CleanerStats(), &logged)
	}
	if !strings.Contains(logged.String(), "00000000000000000000.log: byte 80: record: batch corrupt") {
		t.Errorf("the log line lacks the position: %s", &logged)
	}
	again := func() {
		v := "100"
		w.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: "x"}, "delete.retention.ms", &v)})
	}
	if again(); w.compact() != 1 || errs() != 2 {
		t.Errorf("%d errors", errs())
	}
	f.WriteAt(good[:], 100)
	if again(); w.compact() != 1 || w.records("x") >= 100 || w.CleanerStats().Uncleanable.Load() != 0 || errs() != 2 {
		t.Errorf("%d records, %+v", w.records("x"), w.CleanerStats())
	}
}

// Without disk space, compaction is postponed and logged once. An I/O error fails the log directory.
func TestCompactionIsPostponedWithoutDiskSpace(t *testing.T) {
	mem := vfs.NewMem()
	var failure error
	w := newFixture(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Matches(vfs.OpWrite, "*.cleaned") {
			return failure
		}
		return nil
	}), "log.cleaner.backoff.ms=1000")
	w.start()
	var logged bytes.Buffer
	*w.opts.Log = *slog.New(slog.NewTextHandler(&logged, nil))
	w.create("x", 1, compacted...)
	w.fill("x", 100, 7)
	failure = syscall.ENOSPC
	for range 3 {
		w.compact()
		w.now = w.now.Add(time.Second)
	}
	if n := strings.Count(logged.String(), "level=WARN"); n != 1 || w.CleanerStats().Failed.Load() != 3 || w.CleanerStats().Uncleanable.Load() != 0 {
		t.Errorf("%+v, %s", w.CleanerStats(), &logged)
	}
	w.takeRecoveryPoints()
	w.cleaner.CleanOne(t.Context(), w.cleanResources())
	if w.cleaner.CleanOne(t.Context(), w.cleanResources()) {
		t.Error("tried again at once")
	}
	// Compaction does not fill a disk that is nearly full.
	failure = nil
	w.now = w.now.Add(time.Second)
	mem.SetCapacity(compactionFreeBytes + 40<<20)
	mem.SetCapacity(compactionFreeBytes)
	left := w.records("x")
	if w.compact(); w.records("x") != left {
		t.Error("compacted on a full disk")
	}
	mem.SetCapacity(0)
	w.now = w.now.Add(time.Second)
	if w.compact(); w.records("x") >= left {
		t.Error("not compacted when there was space")
	}
	w.fill("x", 100, 7)
	failure = syscall.EIO
	w.compact()
	if !errors.Is(w.mustPartition("x", 0).Err(), partition.ErrOffline) {
		t.Errorf("the partition is still online: %v", w.mustPartition("x", 0).Err())
	}
}

// A topic that reuses the name of a deleted one is compacted from its start, even after a crash.
func TestCleanerCheckpointIsDeletedWithTopic(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 1, compacted...)
	w.create("y", 1, compacted...)
	w.fill("x", 100, 7)
	w.fill("y", 100, 7)
	w.compact()
	p := model.Partition{Topic: "x"}
	if w.disks[0].checkpoints.CleanedOffset(p) <= 0 {
		t.Fatal("not compacted")
	}
	w.remove("x")
	w.create("x", 1, compacted...)
	if o := w.disks[0].checkpoints.CleanedOffset(p); o != model.NoOffset {
		t.Errorf("a new log is compacted up to %d", o)
	}
	w.kill()
	w.start()
	if o := w.disks[0].checkpoints.CleanedOffset(p); o != model.NoOffset {
		t.Errorf("after a crash it is compacted up to %d", o)
	}
	if o := w.disks[0].checkpoints.CleanedOffset(model.Partition{Topic: "y"}); o <= 0 {
		t.Errorf("the other one is compacted up to %d", o)
	}
	// A checkpoint beyond the log end offset is ignored, as is a malformed file.
	w.ok(w.disks[0].checkpoints.SetCleanedOffset(w.mustPartition("x", 0), 1000))
	w.fill("x", 100, 7)
	if w.compact(); w.records("x") >= 100 {
		t.Error("a checkpoint beyond the log end was used")
	}
	w.kill()
	w.ok(w.fs.Remove("/a/" + datadir.MarksFile)) // Otherwise its copy of the checkpoint is used.
	f, err := w.fs.Create("/a/" + datadir.CleanerFile)
	w.ok(err)
	f.WriteAt([]byte("7\nnonsense"), 0)
	w.start()
	if o := w.disks[0].checkpoints.CleanedOffset(p); o != model.NoOffset {
		t.Errorf("a malformed checkpoint gave offset %d", o)
	}
}

// A move between log directories stops the current compaction pass and prevents new ones.
func TestMoveSuspendsCompaction(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a", "/b"}
	w.start()
	w.create("x", 1, compacted...)
	w.fill("x", 100, 7)
	w.takeRecoveryPoints()
	tools := w.cleanResources()
	var once sync.Once
	began, moved := make(chan struct{}), make(chan struct{})
	tools.Pace = func(ctx context.Context, _ int) error {
		once.Do(func() { close(began) })
		<-ctx.Done() // Block until the move cancels the pass.
		return ctx.Err()
	}
	go func() {
		defer close(moved)
		<-began
		w.Move(model.Partition{Topic: "x"}, "/b")
	}()
	if !w.cleaner.CleanOne(t.Context(), tools) {
		t.Fatal("nothing to clean")
	}
	<-moved
	w.now = w.now.Add(time.Hour)
	if w.compact() != 0 || w.records("x") != 100 {
		t.Error("compacted while it moves")
	}
	if w.CleanerStats().Failed.Load() != 0 || w.CleanerStats().Uncleanable.Load() != 0 {
		t.Errorf("%+v", w.CleanerStats())
	}
	m := w.nextMove()
	w.runMove(t.Context(), m)
	if w.lookup(model.Partition{Topic: "x"}).disk != w.disks[1] {
		t.Fatal("not moved")
	}
	if w.compact() != 1 || w.records("x") >= 100 {
		t.Error("not compacted where it is now")
	}
	if w.disks[1].checkpoints.CleanedOffset(model.Partition{Topic: "x"}) <= 0 {
		t.Error("no cleaner checkpoint in the new directory")
	}
}

// startCleaner starts the cleaner and returns a function that stops it.
func (w *fixture) startCleaner() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.cleaner.Run(ctx)
	}()
	return func() { cancel(); <-done }
}

// setBrokerConfig applies dynamic broker settings.
func (w *fixture) setBrokerConfig(options map[string]string) {
	w.t.Helper()
	cfg, err := w.config.Load().WithDynamic(options, nil)
	w.ok(err)
	w.Reconfigure(cfg)
}

// Each log.cleaner setting takes effect, and can be changed while the cleaner runs.
func TestCleanerSettings(t *testing.T) {
	// bubble runs f in a synctest bubble, with a topic x that is due for compaction.
	bubble := func(options []string, f func(w *fixture)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			w := newFixture(t, vfs.NewMem(), options...)
			w.now = time.Now()
			w.start()
			w.create("x", 1, compacted...)
			w.fill("x", 100, 7)
			w.takeRecoveryPoints()
			f(w)
		})
	}
	sleep := func(d time.Duration) {
		time.Sleep(d)
		synctest.Wait()
	}
	bubble(nil, func(w *fixture) {
		defer w.startCleaner()()
		if sleep(time.Second); w.records("x") >= 100 {
			t.Error("not compacted at once")
		}
	})
	bubble([]string{"log.cleaner.enable=false"}, func(w *fixture) {
		defer w.startCleaner()()
		if sleep(time.Hour); w.records("x") != 100 {
			t.Error("log.cleaner.enable=false and compacted")
		}
	})
	bubble([]string{"log.cleaner.backoff.ms=60000"}, func(w *fixture) {
		defer w.startCleaner()()
		sleep(time.Second)
		w.fill("x", 200, 7)
		w.takeRecoveryPoints()
		left := w.records("x")
		if sleep(58 * time.Second); w.records("x") != left {
			t.Error("scanned before log.cleaner.backoff.ms")
		}
		if sleep(2 * time.Second); w.records("x") == left {
			t.Error("did not scan after log.cleaner.backoff.ms")
		}
	})
	bubble([]string{"log.cleaner.io.max.bytes.per.second=1000"}, func(w *fixture) {
		defer w.startCleaner()()
		if sleep(5 * time.Second); w.CleanerStats().Passes.Load() != 0 {
			t.Error("faster than log.cleaner.io.max.bytes.per.second")
		}
		w.setBrokerConfig(map[string]string{"log.cleaner.io.max.bytes.per.second": "1e9"})
		if sleep(time.Second); w.CleanerStats().Passes.Load() != 1 {
			t.Error("not faster after it was changed")
		}
	})
	// Two workers compact two logs, both held up by the rate limit.
	busy := activePasses
	bubble([]string{"log.cleaner.io.max.bytes.per.second=1"}, func(w *fixture) {
		w.create("y", 1, compacted...)
		w.fill("y", 100, 7)
		w.takeRecoveryPoints()
		defer w.startCleaner()()
		if sleep(time.Second); busy(w) != 1 {
			t.Errorf("%d logs at a time with one thread", busy(w))
		}
		w.setBrokerConfig(map[string]string{"log.cleaner.threads": "2", "log.cleaner.io.max.bytes.per.second": "1"})
		if sleep(time.Second); busy(w) != 2 {
			t.Errorf("%d logs at a time with two threads", busy(w))
		}
		w.remove("y") // Deleting the topic ends its compaction pass.
		if sleep(time.Second); busy(w) != 1 {
			t.Errorf("%d logs at a time when one is deleted", busy(w))
		}
	})
}

// The offset map and the buffers have the configured sizes, divided among the threads.
func TestCleanerMemoryIsDividedAmongThreads(t *testing.T) {
	synctest.Test(t, testCleanerMemoryIsDividedAmongThreads)
}

func testCleanerMemoryIsDividedAmongThreads(t *testing.T) {
	reads := 0
	mem := vfs.NewMem()
	w := newFixture(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Matches(vfs.OpRead, "*.log") {
			reads++
		}
		return nil
	}))
	w.start()
	w.create("x", 1, "cleanup.policy=compact", "durability=os", "min.cleanable.dirty.ratio=0.01")
	pass := func(cfg config.Cleaner) (passes, n int) {
		w.fill("x", 3000, 2900)
		w.mustPartition("x", 0).Log().Roll()
		w.takeRecoveryPoints()
		reads = 0
		before := w.CleanerStats().Passes.Load()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cfg.Backoff = time.Hour
		w.cleaner.Work(ctx, cfg)
		return int(w.CleanerStats().Passes.Load() - before), reads
	}
	plain := config.Cleaner{Threads: 1, MapBytes: 1 << 20, MapLoad: 0.9, BufferBytes: 1 << 20}
	passes, large := pass(plain)
	if passes != 1 {
		t.Errorf("%d passes", passes)
	}
	small := plain
	small.BufferBytes = 4 << 10
	if _, n := pass(small); n < 4*large {
		t.Errorf("log.cleaner.io.buffer.size: %d reads with small buffers, %d with large ones", n, large)
	}
	f := func(name string, change func(*config.Cleaner)) {
		t.Helper()
		c := plain
		change(&c)
		if passes, _ := pass(c); passes < 2 {
			t.Errorf("%s: %d passes", name, passes)
		}
	}
	f("log.cleaner.dedupe.buffer.size", func(c *config.Cleaner) { c.MapBytes = 1000 * 24 })
	f("log.cleaner.io.buffer.load.factor", func(c *config.Cleaner) { c.MapBytes, c.MapLoad = 4000*24, 0.2 })
	f("log.cleaner.threads", func(c *config.Cleaner) { c.MapBytes, c.Threads = 4000*24, 4 })
}

func activePasses(w *fixture) int {
	return int(w.CleanerStats().Busy.Load())
}
