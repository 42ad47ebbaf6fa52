package replicas

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// strayFixture returns a node with logs on two disks; one log has compaction gaps. It also returns the node's own
// metadata (right), and metadata that knows none of the logs (wrong).
func strayFixture(t *testing.T, mem *vfs.Mem) (w *fixture, check func(*fixture), right, wrong *metadata.Tracker) {
	w = newFixture(t, mem)
	w.paths = []string{"/a", "/b"}
	w.start()
	w.create("x", 4)
	w.create("compacted", 1, compacted...)
	for i := range int32(4) {
		w.mustAppend("x", i, 100, int(i)+1)
	}
	w.fill("compacted", 100, 5)
	w.flush()
	if w.compact() == 0 {
		t.Fatal("not compacted")
	}
	kept := w.keys("compacted")
	w.kill()
	return w, func(w *fixture) {
		t.Helper()
		for i := range int32(4) {
			if got := w.highWatermark("x", i); got != model.Offset(i+1) {
				t.Errorf("x-%d has %d records", i, got)
			}
		}
		if d := cmp.Diff(kept, w.keys("compacted")); d != "" {
			t.Errorf("compacted-0: %s", d)
		}
	}, w.tracker, metadata.NewTracker(metadata.Empty())
}

// A metadata log that knows almost none of the logs is the wrong one, so startup fails without renaming anything.
func TestStartupFailsIfNearlyAllLogsAreStray(t *testing.T) {
	w, check, right, wrong := strayFixture(t, vfs.NewMem())
	logs := func() (names []string) {
		for _, name := range append(w.files("/a"), w.files("/b")...) {
			if _, ok := datadir.ParseLogDir(name); ok {
				names = append(names, name)
			}
		}
		return names
	}
	before := logs()
	w.tracker = wrong
	if err := w.tryStart(); !errors.Is(err, errStrays) || !strings.Contains(err.Error(), "5 of 5 logs") {
		t.Fatal(err)
	}
	if d := cmp.Diff(before, logs()); d != "" {
		t.Error(d)
	}
	w.tracker = right
	w.start()
	check(w)
}

// Logs that were renamed to -stray under the wrong metadata log are restored by a startup with the right one. That
// holds even if a power failure interrupts the startup at any point.
func TestStrayLogsAreRestored(t *testing.T) {
	mem := vfs.NewMem()
	w, check, right, wrong := strayFixture(t, mem)
	w.tracker = wrong
	w.optionHooks = []func(*Options){func(o *Options) { o.RenameStrays = true }}
	w.start()
	w.ok(w.Close(1))
	w.Replicas = nil
	if _, err := mem.Stat("/a/x-0"); err == nil {
		t.Fatal("not renamed to -stray")
	}
	w.tracker, w.optionHooks = right, nil
	// An earlier release created an empty log in place of one of them.
	w.ok(mem.MkdirAll("/a/x-2"))
	w.ok(vfs.WriteFile(mem, "/a/x-2/"+datadir.PartitionMetaFile, datadir.FormatTopicID(w.id("x"))))

	r := rand.New(rand.NewPCG(seeds.One(t), 1))
	var cuts []*vfs.Mem
	w.fs = vfs.NewFaulty(mem, func(op vfs.Op) error {
		if op.Kind == vfs.OpRename {
			cuts = append(cuts, mem.CrashClone(r))
		}
		return nil
	})
	w.start()
	check(w)
	w.kill()
	for i, cut := range append(cuts, mem.CrashClone(r)) {
		w.fs = cut
		w.start()
		check(w)
		w.kill()
		if t.Failed() {
			t.Fatalf("cut %d of %d", i, len(cuts))
		}
	}
}

// Logs of partitions that were reassigned while the broker was down get one warning with advice, and are not
// reported as belonging to no topic.
func TestReassignedLogsAreReportedOnce(t *testing.T) {
	var logged strings.Builder
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("x", 6)
	w.create("gone", 1)
	for i := range int32(6) {
		w.mustAppend("x", i, 100, 1)
	}
	w.flush()
	w.kill()
	for i := range int32(5) {
		m := wire.NewPartitionChangeRecord()
		m.TopicID, m.PartitionID, m.Leader = w.id("x"), i, 2
		m.Replicas, m.Isr = []int32{2, 3}, []int32{2, 3}
		w.apply(metadata.Record{Message: m})
	}
	w.remove("gone")
	w.optionHooks = []func(*Options){func(o *Options) { o.Log = slog.New(slog.NewTextHandler(&logged, nil)) }}
	w.start()
	log := logged.String()
	if strings.Count(log, "partitions were reassigned") != 1 || !strings.Contains(log, "logs=5") || strings.Count(log, "belongs to no topic") != 1 {
		t.Error(log)
	}
	if got := w.highWatermark("x", 5); got != 1 {
		t.Errorf("of the partition that stays there are %d records", got)
	}
}
