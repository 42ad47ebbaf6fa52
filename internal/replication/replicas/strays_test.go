package replicas

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/strays"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// withLeaderAt makes every other broker a leader on which each epoch ends at *end. It is unreachable if that is negative.
func (w *fixture) withLeaderAt(end *int64) {
	w.optionHooks = append(w.optionHooks, func(o *Options) {
		var epoch atomic.Int32
		o.SendToBroker = func(_ context.Context, _ model.NodeID, _ int, q wire.Request) (wire.Response, error) {
			if *end < 0 {
				return nil, errNetwork
			}
			if fetch, ok := q.(*wire.FetchRequest); ok {
				b, r := w.batch(1), wire.NewFetchResponse()
				b.SetBaseOffset(model.Offset(fetch.Topics[0].Partitions[0].FetchOffset))
				b.SetLeaderEpoch(model.Epoch(epoch.Load()))
				wire.Extend(&wire.Extend(&r.Responses).Partitions).Records = b
				return r, nil
			}
			in, r := q.(*wire.OffsetForLeaderEpochRequest).Topics[0], wire.NewOffsetForLeaderEpochResponse()
			epoch.Store(in.Partitions[0].LeaderEpoch)
			t := wire.Extend(&r.Topics)
			p := wire.Extend(&t.Partitions)
			t.Topic, p.LeaderEpoch, p.EndOffset = in.Topic, in.Partitions[0].LeaderEpoch, *end
			return r, nil
		}
	})
}

// tenRecordsFixture returns a node with ten committed records in x-0, which only the journal has synced.
func tenRecordsFixture(t *testing.T, leaderEnd *int64) (*fixture, *vfs.Mem) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.withLeaderAt(leaderEnd)
	w.start()
	w.create("x", 1)
	w.mustAppend("x", 0, 100, 10)
	w.flush()
	return w, mem
}

// assignTo makes a node the only replica of a topic's partition.
func (w *fixture) assignTo(topic string, node int32) {
	w.changePartition(topic, func(m *wire.PartitionChangeRecord) {
		m.Leader, m.Isr, m.Replicas, m.AddingReplicas, m.Directories = node, []int32{node}, []int32{node}, []int32{}, []model.UUID{{}}
	})
}

// startAdding starts to add this node to a partition that is on node 2.
func (w *fixture) startAdding(topic string) {
	w.changePartition(topic, func(m *wire.PartitionChangeRecord) {
		m.Replicas, m.AddingReplicas, m.Directories = []int32{2, 1}, []int32{1}, []model.UUID{{}, {}}
	})
}

// wantKept reviews the stray logs a minute later, and checks why each is kept.
func (w *fixture) wantKept(want ...string) {
	w.t.Helper()
	w.now = w.now.Add(time.Minute)
	w.strays.Review(w.t.Context())
	w.ok(w.disks[0].retention.RemoveNow(true))
	var reasons []string
	var bytes int64
	for _, s := range w.KeptStrays() {
		reasons, bytes = append(reasons, s.Reason), bytes+s.Bytes
	}
	dirs := slices.DeleteFunc(w.files("/a"), func(name string) bool { return !strings.HasPrefix(name, "x-0.") })
	if !slices.Equal(reasons, want) || len(dirs) != len(want) || bytes < int64(1000*len(want)) || w.DirStats()[0].StrayBytes != bytes {
		w.t.Errorf("%v with %d bytes are kept because %q, want %q", dirs, bytes, reasons, want)
	}
}

func TestStrayIsDeletedOnlyWithProof(t *testing.T) {
	f := func(name string, moveAway func(w *fixture, mem *vfs.Mem)) {
		t.Run(name, func(t *testing.T) {
			leaderEnd := int64(-1)
			w, mem := tenRecordsFixture(t, &leaderEnd)
			moveAway(w, mem)
			w.wantKept(strays.KeptForLeader)
			leaderEnd = 10
			w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader, m.Isr = -1, []int32{} })
			w.wantKept(strays.KeptForReplicas)
			leaderEnd = 9
			w.assignTo("x", 2)
			w.wantKept(strays.KeptUnique)
			leaderEnd = 10
			w.assignTo("x", 3)
			w.wantKept()
		})
	}
	f("while running", func(w *fixture, _ *vfs.Mem) { w.assignTo("x", 2) })
	f("on a full disk", func(w *fixture, mem *vfs.Mem) {
		u, err := mem.DiskUsage("/")
		w.ok(err)
		mem.SetCapacity(u.Used)
		w.assignTo("x", 2)
	})
	f("before a power failure", func(w *fixture, mem *vfs.Mem) {
		w.assignTo("x", 2)
		w.fs = mem.CrashClone(rand.New(rand.NewPCG(seeds.One(t), 1)))
		w.kill()
		w.start()
	})
	f("while down", func(w *fixture, _ *vfs.Mem) {
		w.stop()
		w.assignTo("x", 2)
		w.start()
	})
	f("without checkpoints", func(w *fixture, mem *vfs.Mem) {
		w.stop()
		w.assignTo("x", 2)
		w.ok(mem.Rename("/a/x-0", "/a/"+datadir.DirName(partitionX0(), datadir.Stray, model.UUID{1})))
		w.start()
	})
}

// The stray log has two records above its high watermark, which the leader lacks. The new replica may have committed
// them, but can have lost them only in a restart.
func TestStrayTailIsKeptIfTheLeaderMayHaveLostIt(t *testing.T) {
	f := func(restarts bool, leaderEnd int64, want ...string) {
		t.Helper()
		w, _ := tenRecordsFixture(t, &leaderEnd)
		w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Replicas, m.Isr = []int32{1, 2}, []int32{1, 2} })
		w.mustAppend("x", 0, 100, 2)
		w.flush()
		if w.assignTo("x", 2); restarts {
			w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader = -1 })
			w.assignTo("x", 2)
		}
		w.wantKept(want...)
	}
	f(false, 10)
	f(true, 10, strays.KeptUnique)
	f(true, 12)
}

// The leader may have lost the stray log's last records in a restart, and given their offsets to others. If those were
// compacted before the partition moved again, the new leader's epochs do not show that. Only its batches do.
func TestCompactionDoesNotHideALossFromAStray(t *testing.T) {
	policy := "compact,delete"
	f := func(name string, restarts bool, leaderEnd int64, fetched func(*fixture, *wire.FetchResponsePartitionData), want ...string) {
		t.Run(name, func(t *testing.T) {
			w, _ := tenRecordsFixture(t, &leaderEnd)
			send := w.opts.SendToBroker
			w.opts.SendBulk = func(ctx context.Context, to model.NodeID, lane int, q wire.Request) (wire.Response, error) {
				if _, isFetch := q.(*wire.FetchRequest); !isFetch {
					return send(ctx, to, lane, q)
				}
				r := wire.NewFetchResponse()
				fetched(w, wire.Extend(&wire.Extend(&r.Responses).Partitions))
				return r, nil
			}
			w.strays = w.newStrayTable()
			topic := metadata.Resource{Type: metadata.ResourceTopic, Name: "x"}
			w.apply(metadata.Record{Message: metadata.ConfigRecord(topic, "cleanup.policy", new(policy))})
			w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Replicas, m.Isr = []int32{1, 2}, []int32{1, 2} })
			if w.assignTo("x", 2); restarts {
				w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader = -1 })
				w.assignTo("x", 2)
			}
			w.wantKept(want...)
		})
	}
	batchAt := func(offset model.Offset, epoch model.Epoch) func(*fixture, *wire.FetchResponsePartitionData) {
		return func(w *fixture, p *wire.FetchResponsePartitionData) {
			b := w.batch(1)
			b.SetBaseOffset(offset)
			b.SetLeaderEpoch(epoch)
			p.Records = b
		}
	}
	startsAt := func(start int64) func(*fixture, *wire.FetchResponsePartitionData) {
		return func(_ *fixture, p *wire.FetchResponsePartitionData) {
			p.ErrorCode, p.LogStartOffset = int16(wire.OffsetOutOfRange), start
		}
	}
	f("a gap without a restart", false, 15, batchAt(15, 1))
	f("a gap", true, 15, batchAt(15, 3), strays.KeptUnique)
	f("a gap that ends with the log", true, 10, batchAt(10, 3), strays.KeptUnique)
	f("the last batch", true, 10, batchAt(9, 0))
	f("a later batch of the same epoch", true, 15, batchAt(12, 0))
	f("deleted by retention", true, 15, startsAt(10))
	f("truncated meanwhile", true, 15, startsAt(0), strays.KeptForLeader)
	policy = "delete"
	f("a gap from an earlier policy", true, 15, batchAt(15, 3), strays.KeptUnique)
}

// A slow disk holds up only those later changes that concern the removed replica.
func TestPublishDoesNotWaitForARemovedReplica(t *testing.T) {
	f := func(next func(*fixture), want ...string) {
		synctest.Test(t, func(t *testing.T) {
			proceed := make(chan struct{})
			w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), func(op vfs.Op) error {
				if op.Kind == vfs.OpCreate && strings.Contains(op.Path, datadir.StrayFile) {
					<-proceed
				}
				return nil
			}))
			w.releasesLate = true
			w.start()
			w.create("x", 1)
			w.mustAppend("x", 0, 100, 10)
			w.flush()
			w.assignTo("x", 2)
			w.create("other", 1)
			time.AfterFunc(time.Second, func() { close(proceed) })
			next(w)
			if w.strays.Bytes(w.disks[0]) == 0 {
				t.Error("the next change did not wait for the stray log")
			}
			w.wantKept(want...)
		})
	}
	f(func(w *fixture) { w.startAdding("x") }, strays.KeptForLeader)
	f(func(w *fixture) { w.remove("x") })
}

func TestHungDiskDoesNotHoldUpTheReleasesOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		defer close(proceed)
		w := newFixture(t, vfs.NewFaulty(vfs.NewMem(), func(op vfs.Op) error {
			if op.Kind == vfs.OpCreate && strings.HasPrefix(op.Path, "/a/x-0/"+datadir.StrayFile) {
				<-proceed
			}
			return nil
		}))
		w.paths, w.releasesLate = []string{"/a", "/b"}, true
		w.start()
		w.create("x", 1)
		w.usePlacement = true
		w.create("y", 1)
		w.assignTo("x", 2)
		w.assignTo("y", 2)
		synctest.Wait()
		if a, b := w.strays.Bytes(w.disks[0]), w.strays.Bytes(w.disks[1]); a > 0 || b == 0 {
			t.Errorf("the stray logs have %d and %d bytes, want only the one in /b", a, b)
		}
	})
}

// The journal restores no records to a stray log, so a log that cannot be synced must keep its name.
func TestRemovedReplicaOnAFailingDiskKeepsItsJournaledRecords(t *testing.T) {
	mem, fault := vfs.NewMem(), &dirFault{kind: vfs.OpSync, dir: "/a/x-0/0"}
	w := newFixture(t, vfs.NewFaulty(mem, fault.hook))
	w.withLeaderAt(new(int64(9)))
	w.start()
	w.create("x", 1)
	w.mustAppend("x", 0, 100, 10)
	w.flush()
	fault.err = syscall.EIO
	if w.assignTo("x", 2); w.disks[0].failure() == nil {
		t.Error("the directory is online after a failed sync")
	}
	w.fs = mem.DurableClone(func(string) bool { return true })
	w.kill()
	w.start()
	w.wantKept(strays.KeptUnique)
}

func TestStrayOutlastsTheCopyingOfItsSuccessor(t *testing.T) {
	w, _ := tenRecordsFixture(t, new(int64(10)))
	var batches []byte
	w.ok(w.mustPartition("x", 0).Log().Scan(0, func(b record.Batch) error {
		batches = append(batches, b...)
		return nil
	}))
	w.assignTo("x", 2)
	w.startAdding("x")
	w.wantKept(strays.KeptForReplicas)
	p := w.mustPartition("x", 0)
	at, err := p.Position()
	w.ok(err)
	w.ok(p.Replicate(at, batches, partition.LeaderProgress{HighWatermark: 10}, w.now))
	w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Isr, m.AddingReplicas = []int32{2, 1}, []int32{} })
	w.wantKept(strays.KeptForReplicas)
	w.flush()
	w.wantKept()
}

// The power fails before the first sector is written, so recovery sets aside all that follows it.
func TestStrayThatWasNeverSyncedIsNotKeptForGood(t *testing.T) {
	mem := vfs.NewMem()
	w := newFixture(t, mem)
	w.withLeaderAt(new(int64(10)))
	w.start()
	w.create("x", 1, "durability=os")
	w.mustAppend("x", 0, 100, 10)
	w.assignTo("x", 2)
	segment := "/a/" + slices.Max(w.files("/a")) + "/00000000000000000000.log"
	w.kill()
	batches, err := vfs.ReadFile(mem, segment, 1<<20)
	w.ok(err)
	clear(batches[:512])
	w.ok(vfs.WriteFile(mem, segment, batches))
	w.changePartition("x", func(m *wire.PartitionChangeRecord) { m.Leader = -1 })
	w.start()
	w.wantKept(strays.KeptForReplicas)
	w.assignTo("x", 2)
	w.wantKept()
}

// A node is killed before a new replica has its topic id, and the partition moves away. Any other file keeps the directory.
func TestUnfinishedDirectoryDoesNotBecomeAStray(t *testing.T) {
	for file, want := range map[string][]string{datadir.PartitionMetaFile + ".tmp": nil, "notes": {strays.KeptUnknown}} {
		w, mem := tenRecordsFixture(t, new(int64(10)))
		w.create("other", 1) // A single node does not start if all its logs are unknown.
		w.stop()
		w.assignTo("x", 2)
		w.ok(errors.Join(mem.RemoveAll("/a/x-0"), mem.MkdirAll("/a/x-0"), vfs.WriteFile(mem, "/a/x-0/"+file, make([]byte, 1000))))
		w.start()
		w.wantKept(want...)
	}
}

func TestUnreadableStrayIsKeptUntilItsTopicIsDeleted(t *testing.T) {
	w, mem := tenRecordsFixture(t, new(int64(10)))
	w.assignTo("x", 2)
	w.stop()
	w.fs = vfs.NewFaulty(mem, func(op vfs.Op) error {
		if op.Kind != vfs.OpStat && op.Matches("", "*.log") {
			return syscall.EACCES
		}
		return nil
	})
	w.start()
	w.wantKept(strays.KeptUnreadable)
	w.remove("x")
	w.wantKept()
}

// The partition moves back and gets other records. If their directory is lost, the old log must not pass for them.
func TestSupersededStrayIsNotRestored(t *testing.T) {
	w, mem := tenRecordsFixture(t, new(int64(-1)))
	w.assignTo("x", 2)
	w.stop()
	w.startAdding("x")
	w.start()
	w.assignTo("x", 1)
	w.mustAppend("x", 0, 100, 20)
	w.flush()
	w.wantKept(strays.KeptUnique)
	w.stop()
	w.ok(mem.RemoveAll("/a/x-0"))
	w.start()
	if _, err := w.Partition(partitionX0()); !errors.Is(err, ErrMissing) {
		t.Errorf("got %v, want %v", err, ErrMissing)
	}
	w.wantKept(strays.KeptForLeader)
	w.ok(mem.RemoveAll("/a/" + w.KeptStrays()[0].Name))
	w.wantKept()
}

func TestUnreadableStrayHasNoSize(t *testing.T) {
	w, mem := tenRecordsFixture(t, new(int64(-1)))
	w.assignTo("x", 2)
	w.stop()
	w.fs = vfs.NewFaulty(mem, func(o vfs.Op) error {
		if strings.Contains(o.Path, "-stray") {
			return fs.ErrPermission
		}
		return nil
	})
	w.start()
	w.strays.Review(t.Context())
	if kept := w.KeptStrays(); len(kept) != 1 || !kept[0].SizeUnknown || kept[0].Reason != strays.KeptUnreadable {
		t.Errorf("%+v", kept)
	}
}
