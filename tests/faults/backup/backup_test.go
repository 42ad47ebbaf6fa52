//go:build integration

package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

const (
	partitions  = 4
	keys        = 200                   // Distinct keys in the compacted topic.
	pace        = 20 * time.Millisecond // Pause between a writer's batches. The test needs a few segments, not gigabytes.
	testTimeout = 90 * time.Second
)

// A copy of a live data directory holds every record that was acknowledged before the copy began. Topics with the
// delete policy keep their order and offsets; topics that are compacted during the copy keep their keys.
func TestCopyOfLiveDirectoryKeepsAckedRecords(t *testing.T) {
	t.Parallel()
	f := func(name, durability string, copy func(t *testing.T, from, to string)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for range max(1, node.Rounds(t, 1)/50) { // BARNABAS_ROUNDS is sized for rounds that take milliseconds.
				copyOnce(t, durability, copy)
			}
		})
	}
	f("cp", "fsync", copyFast)
	f("cp from the page cache", "os", copyFast)
	f("slowly", "fsync", copySlowly)
}

func copyOnce(t *testing.T, durability string, copy func(t *testing.T, from, to string)) {
	t.Helper()
	n := node.Start(t, "durability="+durability, "log.cleaner.backoff.ms=100")
	w := newWorkload(t, n)
	w.run(t, n)
	before := w.acknowledged()
	copied := filepath.Join(t.TempDir(), "copy")
	copy(t, n.Data, copied)
	after := w.acknowledged()
	w.stop()
	if after.plain[0] == before.plain[0] && after.keyed[0] == before.keyed[0] {
		t.Log("nothing was written during the copy")
	}
	n.Kill()
	restore(t, n, copied)
	w.check(t, n, before)
	n.Stop()
}

// retryCopy repeats the copy until no file disappears during it, as docs/operating/backup.md instructs.
func retryCopy(t *testing.T, to string, copy func() error) {
	t.Helper()
	for attempt := 1; ; attempt++ {
		err := copy()
		if err == nil {
			return
		}
		t.Logf("attempt %d: %v", attempt, err)
		if attempt == 50 || !strings.Contains(err.Error(), "No such file") && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		if err := os.RemoveAll(to); err != nil {
			t.Fatal(err)
		}
	}
}

func copyFast(t *testing.T, from, to string) {
	t.Helper()
	retryCopy(t, to, func() error {
		out, err := exec.CommandContext(t.Context(), "cp", "-a", from, to).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// restore replaces a broker's data directory with a copy and starts the broker.
func restore(t *testing.T, n *node.Node, copied string) {
	t.Helper()
	if err := os.RemoveAll(n.Data); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(copied, n.Data); err != nil {
		t.Fatal(err)
	}
	n.Again()
}

// workload produces to a broker and tracks what was acknowledged.
type workload struct {
	client  *kgo.Client
	cancel  context.CancelFunc
	running sync.WaitGroup
	plain   [partitions]atomic.Int64 // Per partition, the offset below which all records are acknowledged.
	keyed   [keys]atomic.Int64       // Per key, the last acknowledged value.
}

// ackedState is a snapshot of what was acknowledged.
type ackedState struct {
	plain [partitions]int64
	keyed [keys]int64
}

func newWorkload(t *testing.T, n *node.Node) *workload {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	create := func(topic string, partitions int32, configs ...string) {
		t.Helper()
		set := map[string]*string{"segment.bytes": new("1048576")}
		for _, c := range configs {
			key, value, _ := strings.Cut(c, "=")
			set[key] = &value
		}
		if _, err := admin.CreateTopic(t.Context(), partitions, 1, set, topic); err != nil {
			t.Fatal(err)
		}
	}
	create("plain", partitions)
	create("keyed", 1, "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01", "min.compaction.lag.ms=0", "file.delete.delay.ms=0")
	return &workload{client: client}
}

// run starts the producers, and returns once there is data to copy and compaction is replacing files.
func (w *workload) run(t *testing.T, n *node.Node) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w.cancel = cancel
	for p := range partitions {
		w.running.Go(func() { w.writePlain(ctx, p) })
	}
	w.running.Go(func() { w.writeKeyed(ctx) })
	for end := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if s := w.acknowledged(); s.plain[0] > 3000 && compacted(n) {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("too little was written: %v", w.acknowledged())
		}
	}
}

// compacted reports whether the cleaner has rewritten the first segment of the compacted topic.
func compacted(n *node.Node) bool {
	info, err := os.Stat(filepath.Join(n.Data, "keyed-0", "00000000000000000000.log"))
	return err == nil && info.Size() < 500_000
}

// writePlain writes records whose value is their offset.
func (w *workload) writePlain(ctx context.Context, partition int) {
	pad := strings.Repeat(".", 500)
	for next := int64(0); ctx.Err() == nil; time.Sleep(pace) {
		var batch []*kgo.Record
		for range 50 {
			batch = append(batch, &kgo.Record{Topic: "plain", Partition: int32(partition), Value: fmt.Appendf(nil, "%d%s", next, pad)})
			next++
		}
		if w.client.ProduceSync(ctx, batch...).FirstErr() == nil {
			w.plain[partition].Store(next)
		}
	}
}

// writeKeyed repeatedly overwrites every key with an increasing value.
func (w *workload) writeKeyed(ctx context.Context) {
	pad := strings.Repeat(".", 500)
	for value := int64(1); ctx.Err() == nil; time.Sleep(pace) {
		var batch []*kgo.Record
		for k := range keys {
			batch = append(batch, &kgo.Record{Topic: "keyed", Key: fmt.Append(nil, k), Value: fmt.Appendf(nil, "%d%s", value, pad)})
		}
		if w.client.ProduceSync(ctx, batch...).FirstErr() != nil {
			continue
		}
		for k := range keys {
			w.keyed[k].Store(value)
		}
		value++
	}
}

func (w *workload) acknowledged() (s ackedState) {
	for p := range s.plain {
		s.plain[p] = w.plain[p].Load()
	}
	for k := range s.keyed {
		s.keyed[k] = w.keyed[k].Load()
	}
	return s
}

func (w *workload) stop() {
	w.cancel()
	w.running.Wait()
	w.client.Close()
}

// check reads all records of the restored copy and compares them with what was acknowledged before the copy began.
func (w *workload) check(t *testing.T, n *node.Node, before ackedState) {
	t.Helper()
	var plain [partitions]int64
	readAll(t, n, "plain", func(r *kgo.Record) {
		if r.Offset != plain[r.Partition] || parseNumber(r.Value) != r.Offset {
			t.Fatalf("plain-%d: offset %d has %.20s, want offset %d", r.Partition, r.Offset, r.Value, plain[r.Partition])
		}
		plain[r.Partition]++
	})
	for p, end := range plain {
		if end < before.plain[p] {
			t.Errorf("plain-%d ends at %d, %d were acknowledged before the copy", p, end, before.plain[p])
		}
	}
	var keyed [keys]int64
	readAll(t, n, "keyed", func(r *kgo.Record) {
		keyed[parseNumber(r.Key)] = parseNumber(r.Value)
	})
	for k, value := range keyed {
		if value < before.keyed[k] {
			t.Errorf("key %d has %d, %d was acknowledged before the copy", k, value, before.keyed[k])
		}
	}
}

// readAll reads a topic from its beginning to its end.
func readAll(t *testing.T, n *node.Node, topic string, each func(*kgo.Record)) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	ends, err := kadm.NewClient(c).ListEndOffsets(ctx, topic)
	if err != nil || ends.Error() != nil {
		t.Fatal(errors.Join(err, ends.Error()))
	}
	left := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) { left[o.Partition] = o.Offset })
	for len(left) > 0 {
		fetches := c.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s: left %v: %v", topic, left, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			each(r)
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		})
		for p, end := range left {
			if end == 0 {
				delete(left, p)
			}
		}
	}
}

func parseNumber(b []byte) int64 {
	n, err := strconv.ParseInt(strings.TrimRight(string(b), "."), 10, 64)
	if err != nil {
		return -1
	}
	return n
}
