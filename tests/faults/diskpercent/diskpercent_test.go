//go:build integration && linux

package diskpercent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

const (
	testTimeout = time.Minute

	percent      = 60
	segment      = 4 << 20
	fsSize       = 192 << 20 // The size of each file system.
	loadDuration = 12 * time.Second
)

func tmpfs(t *testing.T) string { return node.MountTmpfs(t, t.TempDir(), fmt.Sprint(fsSize)) }

// start runs a broker with a data directory on each file system.
func start(t *testing.T, dirs []string, options ...string) (*node.Node, *kadm.Client) {
	t.Helper()
	var paths []string
	for _, d := range dirs {
		paths = append(paths, filepath.Join(d, "data"))
	}
	n := node.Start(t, append(options, "log.dirs="+strings.Join(paths, ","), fmt.Sprint("log.segment.bytes=", segment))...)
	c := client(t, n)
	return n, kadm.NewClient(c)
}

func client(t *testing.T, n *node.Node, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func create(t *testing.T, admin *kadm.Client, topic string, partitions int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if _, err := admin.CreateTopic(ctx, partitions, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
}

// usageWatcher samples the peak usage of a file system.
type usageWatcher struct {
	dir  string
	peak atomic.Int64
	end  chan struct{}
}

func watchFS(t *testing.T, dir string) *usageWatcher {
	w := &usageWatcher{dir: dir, end: make(chan struct{})}
	go func() {
		defer close(w.end)
		for t.Context().Err() == nil {
			if used, _ := w.usage(); used > w.peak.Load() {
				w.peak.Store(used)
			}
			time.Sleep(200 * time.Microsecond)
		}
	}()
	return w
}

func (w *usageWatcher) usage() (used, total int64) {
	var st syscall.Statfs_t
	if syscall.Statfs(w.dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks-st.Bfree) * st.Bsize, int64(st.Blocks) * st.Bsize
}

// check verifies that usage reached the limit, and never exceeded it by more than two segments.
func (w *usageWatcher) check(t *testing.T) {
	t.Helper()
	_, total := w.usage()
	limit := total * percent / 100
	over := float64(w.peak.Load()-limit) / segment
	t.Logf("%s: at most %.2f segments above the limit of %d MiB", w.dir, over, limit>>20)
	if over > 2 {
		t.Errorf("%.2f segments above the limit, two are allowed", over)
	}
	if over < -1 {
		t.Errorf("the limit was not reached: %.2f segments below it", -over)
	}
}

// produce writes to the partitions until the deadline, and fails if a record is rejected. It returns the bytes
// acknowledged.
func produce(t *testing.T, n *node.Node, topic string, partitions []int32, until time.Time) (bytes int64) {
	t.Helper()
	c := client(t, n, kgo.RecordRetries(0), kgo.MaxBufferedRecords(2000))
	value := make([]byte, 32<<10)
	var taken atomic.Int64
	var failed atomic.Pointer[error]
	for i := 0; time.Now().Before(until) && failed.Load() == nil; i++ {
		c.Produce(t.Context(), &kgo.Record{Topic: topic, Partition: partitions[i%len(partitions)], Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.CompareAndSwap(nil, &err)
				return
			}
			taken.Add(int64(len(value)))
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := c.Flush(ctx); err != nil {
		t.Error(err)
	}
	if err := failed.Load(); err != nil {
		t.Errorf("produce was rejected: %v", *err)
	}
	t.Logf("%s: %d MiB produced", topic, taken.Load()>>20)
	return taken.Load()
}

// read reads a topic from its start to what was its end, while it is written.
func read(t *testing.T, n *node.Node, topic string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Error(err)
		return
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), loadDuration/2)
	defer cancel()
	records := 0
	for ctx.Err() == nil {
		f := c.PollFetches(ctx)
		f.EachError(func(_ string, _ int32, err error) {
			// Retention may have deleted the fetch offset; the consumer then resets.
			if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, kerr.OffsetOutOfRange) {
				t.Errorf("read: %v", err)
			}
		})
		records += f.NumRecords()
	}
	t.Logf("%d records read meanwhile", records)
}

// Under continuous load, produce never fails, and usage never exceeds the limit by more than two segments.
func TestUsageStaysNearLimitUnderLoad(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	dir := tmpfs(t)
	n, admin := start(t, []string{dir}, fmt.Sprint("log.retention.disk.percent=", percent))
	create(t, admin, "bulk", 4)
	create(t, admin, "quiet", 1)
	produceSome(t, n, "quiet")
	w := watchFS(t, dir)
	go read(t, n, "bulk")
	for taken := int64(0); taken < 2*fsSize && !t.Failed(); { // A busy machine needs several rounds to fill the disk twice.
		taken += produce(t, n, "bulk", []int32{0, 1, 2, 3}, time.Now().Add(loadDuration))
	}
	w.check(t)
	// The same holds after a restart with the disk at the limit.
	n.Kill()
	n.Again()
	produce(t, n, "bulk", []int32{0, 1, 2, 3}, time.Now().Add(loadDuration/3))
	w.check(t)
}

// produceSome writes a few records to a topic that then stays idle.
func produceSome(t *testing.T, n *node.Node, topic string) {
	t.Helper()
	c := client(t, n)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for range 10 {
		if err := c.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("some")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// starts are the first offsets of a topic's partitions.
func starts(t *testing.T, admin *kadm.Client, topic string) map[int32]int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	listed, err := admin.ListStartOffsets(ctx, topic)
	if err != nil {
		t.Fatal(err)
	}
	got := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) {
		if o.Err != nil {
			t.Fatal(o.Err)
		}
		got[o.Partition] = o.Offset
	})
	return got
}

// Each of two data directories is kept below the limit separately.
func TestLimitAppliesPerFileSystem(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	dirs := []string{tmpfs(t), tmpfs(t)}
	n, admin := start(t, dirs, fmt.Sprint("log.retention.disk.percent=", percent))
	create(t, admin, "x", 2) // One partition in each directory.
	where := map[int32]int{}
	for i, d := range dirs {
		for p := range int32(2) {
			if _, err := os.Stat(filepath.Join(d, "data", fmt.Sprint("x-", p))); err == nil {
				where[p] = i
			}
		}
	}
	if len(where) != 2 || where[0] == where[1] {
		t.Fatalf("partitions lie in %v", where)
	}
	watches := []*usageWatcher{watchFS(t, dirs[0]), watchFS(t, dirs[1])}
	produce(t, n, "x", []int32{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1}, time.Now().Add(loadDuration/2))
	watches[where[0]].check(t)
	if got := starts(t, admin, "x"); got[0] == 0 || got[1] != 0 && watches[where[1]].peak.Load() < fsSize*percent/100-segment {
		t.Errorf("the logs start at %v", got)
	}
	produce(t, n, "x", []int32{1}, time.Now().Add(loadDuration/2))
	for _, w := range watches {
		w.check(t)
	}
}

// A failed file system takes only its own partitions offline.
func TestFailedDirectoryTakesOnlyItsPartitionsOffline(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	f := func(what string, dir string, breakDisk func()) {
		t.Helper()
		n, admin := start(t, []string{tmpfs(t), dir})
		create(t, admin, "x", 2)
		good, bad := int32(0), int32(1)
		if _, err := os.Stat(filepath.Join(dir, "data", "x-0")); err == nil {
			good, bad = bad, good
		}
		c := client(t, n, kgo.RecordRetries(0), kgo.DisableIdempotentWrite())
		put := func(p int32) error {
			ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
			defer cancel()
			return c.ProduceSync(ctx, &kgo.Record{Topic: "x", Partition: p, Value: make([]byte, 10_000)}).FirstErr()
		}
		for _, p := range []int32{good, bad} {
			if err := put(p); err != nil {
				t.Fatal(err)
			}
		}
		breakDisk()
		until := time.Now().Add(testTimeout)
		for put(bad) == nil && time.Now().Before(until) { // It may take until the next checkpoint.
			time.Sleep(100 * time.Millisecond)
		}
		awaitLeaderless(t, admin, what, bad)
		for range 20 {
			if err := put(good); err != nil {
				t.Errorf("%s: the good directory: %v", what, err)
			}
		}
		n.Stop()
	}
	dir := tmpfs(t)
	f("read-only", dir, func() {
		// Mount an empty read-only file system over the directory.
		if err := syscall.Mount("tmpfs", filepath.Join(dir, "data"), "tmpfs", syscall.MS_RDONLY, ""); err != nil {
			t.Fatal(err)
		}
	})
	disk := node.MountDisk(t, t.TempDir(), "ext4", "64M")
	f("input and output errors", disk.Dir, disk.Unplug)
}

// awaitLeaderless waits until metadata shows that exactly the given partition has no leader.
func awaitLeaderless(t *testing.T, admin *kadm.Client, what string, bad int32) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for {
		m, err := admin.Metadata(ctx, "x")
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		ok := true
		for _, p := range m.Topics["x"].Partitions {
			ok = ok && (p.Leader < 0) == (p.Partition == bad) && (len(p.OfflineReplicas) > 0) == (p.Partition == bad)
		}
		if ok {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}
