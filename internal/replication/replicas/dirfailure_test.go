package replicas

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// withController registers the node with a controller that responds synchronously.
func (w *fixture) withController() {
	w.optionHooks = append(w.optionHooks, func(o *Options) {
		b := wire.NewRegisterBrokerRecord()
		b.BrokerID, b.BrokerEpoch, b.Fenced = 1, 7, false
		for _, d := range o.Dirs {
			b.LogDirs = append(b.LogDirs, d.Meta().Directory)
		}
		w.apply(metadata.Record{Message: b, Version: metadata.RegisterBrokerVersion})
		o.BrokerEpoch = func() int64 { return b.BrokerEpoch }
		o.SendToController = func(_ context.Context, q wire.Request) (resp wire.Response, err error) {
			w.proposing.Lock()
			defer w.proposing.Unlock()
			var records []metadata.Record
			switch image, rules := w.tracker.Image(), (controller.Rules{Config: o.Config}); q := q.(type) {
			case *wire.AssignReplicasToDirsRequest:
				records, resp = rules.AssignReplicasToDirs(image, q)
			case *wire.BrokerHeartbeatRequest:
				records, resp = controller.NewLiveness(rules).Heartbeat(image, q, w.now)
			}
			if len(records) == 0 {
				return resp, nil
			}
			d, err := w.tracker.Apply(w.tracker.Image().End(), records)
			if err == nil {
				w.Publish(d, w.tracker.Image())
			}
			return resp, err
		}
	})
}

// dirFault fails operations in a directory once err is set.
type dirFault struct {
	kind vfs.OpKind
	dir  string
	err  error
}

func (b *dirFault) hook(o vfs.Op) error {
	if b.err != nil && (b.kind == "" || o.Kind == b.kind) && strings.HasPrefix(o.Path, b.dir) {
		return b.err
	}
	return nil
}

// Whatever the cause of a log directory failure, only that directory's partitions go offline, the controller is
// notified, and new partitions go to other directories.
func TestFailedLogDirTakesOnlyItsPartitionsOffline(t *testing.T) {
	f := func(what string, kind vfs.OpKind, err error, use func(w *fixture)) {
		t.Helper()
		b := &dirFault{kind: kind, dir: "/b"}
		w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), b.hook))
		w.paths = []string{"/a", "/b"}
		var fatal error
		w.optionHooks = append(w.optionHooks, func(o *Options) { o.Fatal, o.MetadataDir = func(err error) { fatal = err }, "/a" })
		w.withController()
		w.start()
		w.create("x", 4) // Partitions 1 and 3 are in /b.
		for i := range int32(4) {
			w.mustAppend("x", i, 100, 3)
		}
		w.flush()
		b.err = err
		use(w)
		for i := range int32(4) {
			err := w.append("x", i, 100)
			if offline := errors.Is(err, partition.ErrOffline); offline != (i%2 == 1) {
				t.Errorf("%s: x-%d: %v", what, i, err)
			}
		}
		w.reportFailedDirs(t.Context())
		for i, p := range w.tracker.Image().Topic("x").Partitions {
			if online := p.Leader == 1; online != (i%2 == 0) {
				t.Errorf("%s: x-%d is led by %d", what, i, p.Leader)
			}
		}
		if got := w.tracker.Image().Broker(1).Directories; !slices.Equal(got, []model.UUID{w.disks[0].id()}) {
			t.Errorf("%s: online are %v", what, got)
		}
		w.usePlacement = true
		w.create("new", 3)
		for i := range int32(3) {
			w.mustAppend("new", i, 100, 1)
		}
		w.flush()
		if got := w.highWatermark("x", 0); got != 4 || fatal != nil {
			t.Errorf("%s: committed %d, fatal %v", what, got, fatal)
		}
		dirs := w.LogDirs(nil)
		if dirs[0].Err != nil || len(dirs[0].Logs) != 5 || !errors.Is(dirs[1].Err, ErrDirFailed) || dirs[1].Logs != nil {
			t.Errorf("%s: %+v", what, dirs)
		}
		w.ok(w.Close(1))
		w.Replicas = nil
	}
	write := func(w *fixture) { _ = w.append("x", 1, 100) }
	flush := func(w *fixture) { w.mustAppend("x", 1, 100, 1); w.flush() }
	f("writing", vfs.OpWrite, syscall.EIO, write)
	f("read-only", vfs.OpWrite, syscall.EROFS, write)
	f("syncing", vfs.OpSync, syscall.EIO, flush)
	f("all of it", "", syscall.EIO, write)
	f("reading", vfs.OpRead, syscall.EIO, func(w *fixture) {
		r, err := w.mustPartition("x", 3).Read(partition.ReadRequest{From: 1, MaxBytes: 1, MinOneBatch: true, CurrentEpoch: model.NoEpoch, LastEpoch: model.NoEpoch})
		r.View.Close()
		if !errors.Is(err, commitlog.ErrDamaged) || w.disks[1].failure() != nil {
			t.Errorf("reading: one error is no evidence about the directory: %v, %v", err, w.disks[1].failure())
		}
		w.scrubber.VerifyAndRepair(t.Context(), model.Partition{Topic: "x", Index: 3}, 0) // It finds that nothing is readable.
	})
	f("a checkpoint", vfs.OpRename, syscall.EIO, func(w *fixture) {
		w.disks[1].runDue([]*maintenanceJob{{every: time.Second, do: w.disks[1].checkpoints.WriteHighWatermarks}})
	})
	f("taken away", "", syscall.ENOENT, func(w *fixture) {
		w.disks[1].runDue([]*maintenanceJob{{every: time.Second, do: w.disks[1].checkpoints.WriteHighWatermarks}})
	})
}

// A missing file takes only its own partition offline, and a full disk takes none offline.
func TestFileErrorDoesNotFailLogDir(t *testing.T) {
	b := &dirFault{dir: "/b/x-1/"}
	w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), b.hook))
	w.paths = []string{"/a", "/b"}
	w.start()
	w.create("x", 4)
	b.err = syscall.ENOSPC
	if err := w.append("x", 1, 100); !errors.Is(err, partition.ErrDiskFull) {
		t.Error(err)
	}
	b.err = nil
	w.mustAppend("x", 1, 100, 1)
	b.err = syscall.ENOENT
	w.mustPartition("x", 1).Fail(syscall.ENOENT)
	b.err = nil
	if err := w.append("x", 1, 100); !errors.Is(err, partition.ErrOffline) {
		t.Error(err)
	}
	w.mustAppend("x", 3, 100, 1)
	if err := w.disks[1].failure(); err != nil {
		t.Error(err)
	}
}

// The node stops if the directory of the metadata log fails, or the last usable directory.
func TestNodeStopsIfMetadataOrLastLogDirFails(t *testing.T) {
	f := func(metadata string, fail []int, want string) {
		t.Helper()
		w := newFixture(t, vfs.NewMem())
		w.paths = []string{"/a", "/b"}
		fatal := []string{}
		w.optionHooks = append(w.optionHooks, func(o *Options) {
			o.Fatal, o.MetadataDir = func(err error) { fatal = append(fatal, err.Error()) }, metadata
		})
		w.start()
		w.create("x", 2)
		for _, i := range fail {
			w.disks[i].fail(syscall.EIO)
			w.disks[i].fail(syscall.EIO) // A second failure is not reported.
		}
		if got := strings.Join(fatal, "; "); !strings.Contains(got, want) || want == "" && got != "" || len(fatal) > 1 {
			t.Errorf("metadata in %s, %v fail: %q", metadata, fail, got)
		}
	}
	f("/a", []int{1}, "")
	f("/a", []int{0}, "/a: input/output error; it holds the metadata log")
	f("/elsewhere", []int{0}, "")
	f("/elsewhere", []int{0, 1}, "all data directories have failed")
	f("/elsewhere", []int{1, 0}, "all data directories have failed")
}

// A node that cannot report a failed log directory in time stops, because clients would keep being sent to offline
// replicas.
func TestUnreportedLogDirFailureStopsNode(t *testing.T) {
	w := newFixture(t, vfs.NewMem(), "log.dir.failure.timeout.ms=1")
	w.paths = []string{"/a", "/b"}
	var fatal error
	w.optionHooks = append(w.optionHooks, func(o *Options) {
		o.Fatal = func(err error) { fatal = err }
		o.SendToController = func(ctx context.Context, _ wire.Request) (wire.Response, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
	})
	w.start()
	w.disks[1].fail(syscall.EIO)
	w.reportFailedDirs(t.Context())
	if !errors.Is(fatal, errFailureNotReported) {
		t.Error(fatal)
	}
}

// A log directory that cannot be read at startup takes only its own partitions offline, and they return with their
// records.
func TestLogDirUnreadableAtStartup(t *testing.T) {
	b := &dirFault{kind: vfs.OpReadDir, dir: "/b"}
	w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), b.hook))
	w.paths = []string{"/a", "/b"}
	w.start()
	w.create("x", 2)
	w.mustAppend("x", 0, 10, 1)
	w.mustAppend("x", 1, 10, 1)
	w.flush()
	w.kill()
	b.err = syscall.EIO
	w.start()
	w.mustAppend("x", 0, 10, 1)
	if _, err := w.Partition(model.Partition{Topic: "x", Index: 1}); err == nil {
		t.Error("served from a directory that cannot be read")
	}
	w.kill()
	b.err = nil
	w.start()
	w.mustAppend("x", 1, 10, 1)
	w.flush()
	if got := w.highWatermark("x", 1); got != 2 {
		t.Error(got)
	}
}

// The partitions of a log directory that could not be opened are not re-created elsewhere.
func TestUnusableLogDirPreventsRecreation(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a", "/b"}
	w.start()
	w.create("x", 2)
	w.mustAppend("x", 1, 10, 1)
	w.kill()
	w.paths = []string{"/a"}
	w.optionHooks = []func(*Options){func(o *Options) { o.Unusable = []UnusableDir{{"/b", syscall.EIO}} }}
	w.start()
	if _, err := w.Partition(model.Partition{Topic: "x", Index: 1}); !errors.Is(err, ErrMissing) {
		t.Error(err)
	}
	dirs := w.LogDirs(nil)
	if len(dirs) != 2 || dirs[1].Path != "/b" || !errors.Is(dirs[1].Err, ErrDirFailed) {
		t.Errorf("%+v", dirs)
	}
	if err := w.Move(model.Partition{Topic: "x"}, "/b"); !errors.Is(err, ErrDirFailed) {
		t.Error(err)
	}
	w.usePlacement = true
	w.create("y", 2)
	w.mustAppend("y", 1, 10, 1)
}

// New partitions go to the log directories with the fewest partitions, even within one request, and never to a
// cordoned one.
func TestPartitionPlacement(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a", "/b", "/c"}
	w.usePlacement = true
	count := func() (n [3]int) {
		for i, d := range w.LogDirs(nil) {
			n[i] = len(d.Logs)
		}
		return n
	}
	f := func(want [3]int) {
		t.Helper()
		if got := count(); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
	w.start()
	w.create("x", 7)
	f([3]int{3, 2, 2})
	w.create("y", 2)
	f([3]int{3, 3, 3})
	w.remove("y")
	f([3]int{3, 2, 2})
	// Placements of partitions that are never created expire.
	for i := range int32(5) {
		w.Place(model.Partition{Topic: "never", Index: i})
	}
	w.now = w.now.Add(placementTTL)
	w.apply(metadata.Record{Message: wire.NewNoOpRecord()})
	w.create("z", 2)
	f([3]int{3, 3, 3})
	w.kill()
	w.options = []string{"cordoned.log.dirs=/a,/c"}
	w.start()
	w.create("cordoned", 4)
	f([3]int{3, 7, 3})
	if w.Cordoned() {
		t.Error("cordoned although one log directory is not")
	}
	w.kill()
	w.options = []string{"cordoned.log.dirs=*"}
	w.start()
	if !w.Cordoned() || !w.Place(model.Partition{Topic: "nowhere"}).IsZero() {
		t.Error("not cordoned although all log directories are")
	}
	if !w.LogDirs(nil)[1].Cordoned {
		t.Error("not described as cordoned")
	}
}

// Partitions that could not be opened on a full disk come online once there is space, without a restart.
func TestPartitionsOpenWhenSpaceIsFreed(t *testing.T) {
	var full bool
	mem := vfs.NewMem()
	w := newFixture(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		inLog := strings.HasPrefix(o.Path, "/a/x-") && (o.Kind == vfs.OpCreate || o.Kind == vfs.OpWrite || o.Kind == vfs.OpMkdir)
		if full && (inLog || strings.HasSuffix(o.Path, datadir.ReserveFile)) {
			return syscall.ENOSPC
		}
		return nil
	}))
	w.start()
	w.create("x", 3)
	for i := range int32(3) {
		w.mustAppend("x", i, 1000, 5)
	}
	w.flush()
	w.kill()
	// Without its index, a log has to write when it is opened.
	w.ok(mem.Remove("/a/x-1/00000000000000000000.index"))
	full = true
	w.start()
	w.create("x-later", 1)
	if _, err := w.Partition(model.Partition{Topic: "x", Index: 1}); !errors.Is(err, ErrDiskFull) {
		t.Fatal(err)
	}
	if _, err := w.Partition(model.Partition{Topic: "x-later"}); !errors.Is(err, ErrDiskFull) {
		t.Fatal(err)
	}
	w.ok(w.disks[0].recoverFromFullDisk())
	if _, err := w.Partition(model.Partition{Topic: "x", Index: 1}); err == nil {
		t.Fatal("opened without space")
	}
	full = false
	w.ok(w.disks[0].recoverFromFullDisk())
	w.ok(w.disks[0].recoverFromFullDisk())
	w.mustAppend("x", 1, 10, 1)
	w.mustAppend("x-later", 0, 10, 1)
	w.flush()
	if got := w.highWatermark("x", 1); got != 6 {
		t.Errorf("committed %d", got)
	}
	w.ok(w.Close(1))
	w.Replicas = nil
	w.start()
	if got := w.highWatermark("x", 1); got != 6 {
		t.Errorf("committed %d after a restart", got)
	}
}

// Startup finishes a topic deletion that a crash interrupted. Logs that the metadata log does not know are renamed
// to -stray and kept.
func TestStartupFinishesDeletionsAndKeepsStrays(t *testing.T) {
	kinds := func(w *fixture) map[string]datadir.DirKind {
		got := map[string]datadir.DirKind{}
		for _, name := range w.files("/a") {
			if l, ok := datadir.ParseLogDir(name); ok {
				got[l.Partition.Topic] = l.Kind
			}
		}
		return got
	}
	w := newFixture(t, vfs.NewMem())
	w.start()
	for _, topic := range []string{"deleted", "unknown", "again"} {
		w.create(topic, 1)
		w.mustAppend(topic, 0, 10, 1)
	}
	r := w.Replicas
	w.Replicas = nil // The replica manager misses the following changes.
	w.removed = map[model.TopicID]struct{}{w.id("deleted"): {}, w.id("again"): {}}
	for _, topic := range []string{"deleted", "unknown", "again"} {
		w.remove(topic)
	}
	w.create("again", 1)
	w.Replicas = r
	w.kill()
	w.start()
	want := map[string]datadir.DirKind{"deleted": datadir.Deleted, "unknown": datadir.Stray, "again": datadir.Live}
	got := kinds(w)
	got["again"] = datadir.Live // Both directories exist.
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
	if end := w.mustPartition("again", 0).Log().End(); end != 0 {
		t.Error("an old log serves a new topic")
	}
	w.now = w.now.Add(time.Minute)
	w.ok(w.disks[0].retention.Remove())
	if d := cmp.Diff(map[string]datadir.DirKind{"unknown": datadir.Stray, "again": datadir.Live}, kinds(w)); d != "" {
		t.Error(d)
	}
	// A later startup learns that the stray log's topic was deleted.
	w.kill()
	w.removed[w.id("unknown")] = struct{}{}
	w.start()
	w.strays.Review(t.Context())
	w.now = w.now.Add(time.Minute)
	w.ok(w.disks[0].retention.Remove())
	if d := cmp.Diff(map[string]datadir.DirKind{"again": datadir.Live}, kinds(w)); d != "" {
		t.Error(d)
	}
}

// A change of the broker's dynamic configuration applies to topics at once.
func TestTopicsFollowBrokerDefaults(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.start()
	w.create("follows", 1)
	w.create("own", 1, "retention.ms=5000")
	if a, b := w.mustPartition("follows", 0).Config(), &w.config.Load().Topic; a != b {
		t.Error("topics without a configuration do not share one")
	}
	b, err := w.config.Load().WithDynamic(nil, map[string]string{
		"log.retention.ms": "1000", "log.segment.bytes": "2097152", "log.retention.disk.percent": "80", "producer.id.expiration.ms": "7000",
	})
	w.ok(err)
	w.Reconfigure(b)
	f := func(topic string, retention time.Duration) {
		t.Helper()
		c := w.mustPartition(topic, 0).Config()
		if c.Retention != retention || c.SegmentBytes != 2<<20 {
			t.Errorf("%s: %v %d", topic, c.Retention, c.SegmentBytes)
		}
	}
	f("follows", time.Second)
	f("own", 5*time.Second)
	if w.disks[0].trimmer.Percent() != 80 {
		t.Error("the disk usage limit has not changed")
	}
	w.create("later", 1)
	f("later", time.Second)
	value := "9000"
	w.apply(metadata.Record{Message: metadata.ConfigRecord(metadata.Resource{Type: metadata.ResourceTopic, Name: "follows"}, "retention.ms", &value)})
	f("follows", 9*time.Second)
	// Retention uses the new setting at its next check.
	w.mustAppend("later", 0, 100, 1)
	w.flush()
	w.now = w.now.Add(2 * time.Second)
	w.ok(w.disks[0].retention.Check())
	if l := w.mustPartition("later", 0).Log(); l.Start() != 1 {
		t.Errorf("starts at %d", l.Start())
	}
}

// A log that is offline at the shutdown is in doubt at the next start. The other logs of its disk are not.
func TestOfflineLogDoesNotWithholdCleanShutdown(t *testing.T) {
	w := newFixture(t, vfs.NewMem())
	w.paths = []string{"/a"}
	w.start()
	w.create("x", 2)
	w.mustAppend("x", 0, 10, 1)
	w.flush()
	w.mustPartition("x", 0).Fail(errors.New("unreadable"))
	w.ok(w.Close(1))
	w.Replicas = nil
	if !slices.Contains(w.files("/a"), datadir.CleanFile) {
		t.Error("no clean shutdown marker:", w.files("/a"))
	}
	for name, want := range map[string]bool{"/a/x-0": true, "/a/x-1": false} {
		l, err := commitlog.Open(w.fs, name, commitlog.Options{})
		w.ok(err)
		if got := l.Doubt() != ""; got != want {
			t.Errorf("%s has the doubt %q", name, l.Doubt())
		}
		w.ok(l.Close())
	}
}

// After a failed sync the node exits without closing its logs, which must not pass for a kill.
func TestFailedSyncIsNoKill(t *testing.T) {
	for _, fails := range []bool{false, true} {
		mem, broken := vfs.NewMem(), false
		w := newFixture(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
			if broken && (o.Kind == vfs.OpSync || o.Kind == vfs.OpSyncFS || o.Kind == vfs.OpSyncDir) {
				return syscall.EIO
			}
			return nil
		}))
		w.paths = []string{"/a"}
		w.start()
		w.create("x", 1)
		w.ok(w.disks[0].dir.RecordOwner(7, true))
		broken = fails
		w.mustAppend("x", 0, 10, 1)
		w.flush()
		next, err := datadir.OpenAsIs(mem.KillClone(), "/a")
		w.ok(err)
		if isTrusted := next.KilledEpoch() == 7; isTrusted == fails {
			t.Errorf("with a failed sync %v, the next start trusts the logs: %v", fails, isTrusted)
		}
	}
}
