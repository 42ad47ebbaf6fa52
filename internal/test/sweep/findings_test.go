package sweep

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/wire"
)

// Each test in this file is a fault that the sweep has found.

// filesOf returns a node's files of one kind, in order.
func (s snapshot) filesOf(node int, kind string) []file {
	return slices.DeleteFunc(s.files(), func(f file) bool { return f.node != node || kindOf(f.path) != kind })
}

func (c *cluster) newest(node int, kind string) file {
	files := c.current().filesOf(node, kind)
	return files[len(files)-1]
}

// dropLastBatch shortens a segment as a power failure during a write would.
func (c *cluster) dropLastBatch(segment file) {
	content, _ := c.current().read(segment)
	c.overwrite(segment, content[:slices.Max(batchPositions(content))])
}

// startAndName fails unless the node with a damaged file names it and stays down, and the others serve everything.
func (c *cluster) startAndName(f file) error {
	damaged := c.snapshot()
	c.start(allNodes...)
	result, err := c.judge(f, damaged)
	if err == nil && result != named {
		return fmt.Errorf("the damage in %v went unnoticed", f)
	}
	return err
}

func TestDirectoryDeletedUnderLeader(t *testing.T) {
	slowtest.SkipIfShort(t)
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		c.start(allNodes...)
		if err := inOrder(c.awaitISR, func() error { return c.lead(0) }); err != nil {
			return err
		}
		time.Sleep(2 * time.Minute) // The idle files are closed.
		c.remove(file{0, dataDir + "/plain-0/"})
		return c.mustHeal()
	})
}

// Each of these files is still well-formed after the damage.
func TestWrongValueInIdentityFile(t *testing.T) {
	slowtest.SkipIfShort(t)
	for _, x := range []struct{ name, before string }{
		{datadir.MetaFile, "cluster.id="},
		{datadir.MetaFile, "directory.id="},
		{datadir.MetadataLog + "/quorum-state", `"leaderEpoch":`},
		{"barnabas-cluster.key", `"key":"`},
	} {
		example(t, standardLoads.get(t, 0, secured), kill, func(c *cluster) error {
			f := file{1, path.Join(dataDir, x.name)}
			c.edit(f, func(content []byte) {
				_, value, _ := bytes.Cut(content, []byte(x.before))
				if value[0] == '9' {
					value[0] = '8'
				} else {
					value[0] = '9'
				}
			})
			return c.startAndName(f)
		})
	}
}

func TestMetaPropertiesGainsChecksum(t *testing.T) {
	slowtest.SkipIfShort(t)
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		f := file{0, path.Join(dataDir, datadir.MetaFile)}
		want, _ := c.current().read(f)
		c.overwrite(f, want[bytes.IndexByte(want, '\n')+1:])
		err := c.startAndHeal()
		if got, _ := c.current().read(f); !bytes.Equal(got, want) {
			return fmt.Errorf("%v holds %q", f, got)
		}
		return err
	})
}

func TestClusterKeyDeleted(t *testing.T) {
	slowtest.SkipIfShort(t)
	example(t, standardLoads.get(t, 0, secured), kill, func(c *cluster) error {
		f := c.newest(1, "barnabas-cluster.key")
		c.remove(f)
		return c.startAndName(f)
	})
}

func TestOwnerObjectDeleted(t *testing.T) {
	slowtest.SkipIfShort(t)
	example(t, standardLoads.get(t, 0, inSync), kill, func(c *cluster) error {
		c.remove(c.newest(inBucket, "bucket/owners/owner"))
		c.start(allNodes...)
		time.Sleep(time.Minute)
		return c.mustHeal()
	})
}

// The damaged voter and the lagging one are a majority, which must not overrule the intact voter.
func TestMetadataTailDamagedWhileVoterLags(t *testing.T) {
	l := load(t, 1, func(c *cluster, _ *loaded) error {
		write := func() error { return c.write(1) }
		return inOrder(
			func() error { return c.create(replicated("events", false, 1)) }, write,
			func() error { c.end(stop, 2); return nil }, write, write, c.check,
		)
	})
	example(t, l, kill, func(c *cluster) error {
		for _, f := range slices.Backward(c.current().filesOf(0, datadir.MetadataLog+"/N.log")) {
			if content, _ := c.current().read(f); len(content) > 0 {
				c.dropLastBatch(f)
				break
			}
		}
		c.start(0, 2)
		time.Sleep(lateBy)
		c.start(1)
		_, err := c.recover()
		return err
	})
}

// A whole node is rolled back, so nothing on it reveals the loss. With min.insync.replicas=1 it leads after a
// short wait. As nothing is written meanwhile, it gives way to the intact replica when that returns.
func TestUndetectedTailLossWithLateReplica(t *testing.T) {
	l := load(t, 1, func(c *cluster, l *loaded) error {
		events := &topic{name: "events", replicas: []int32{1, 2}, settings: []string{"min.insync.replicas=1"}}
		return inOrder(
			func() error { return c.create(events) }, func() error { return c.write(3) },
			func() error { l.older = append(l.older, c.snapshot()); return c.produce(events, c.rng, 3) },
		)
	})
	l.killed.disks[0] = l.older[0].disks[0]
	example(t, l, powerCut, func(c *cluster) error {
		c.start(0, 2)
		if err := c.awaitISR(); err != nil {
			return fmt.Errorf("without the intact replica: %w", err)
		}
		c.start(1)
		return inOrder(c.awaitISR, c.mustHeal)
	})
}

// Recovery cannot see that the damaged batch begins a leader epoch, so its replacement does not seem to fit.
func TestDamageHidesStartOfEpoch(t *testing.T) {
	example(t, loadEvents(t, 1, 2, 3), stop, func(c *cluster) error {
		c.flipInBatch(eventsSegment(0), 5, inRecords, 1)
		c.remove(eventsFile(0, commitlog.EpochFile))
		return c.startAndHeal()
	})
}

// The aborted transaction begins in the bucket, and its marker is in a local segment.
func TestAbortedTransactionBeginsInBucket(t *testing.T) {
	slowtest.SkipIfShort(t)
	l := load(t, 1, func(c *cluster, _ *loaded) error {
		events := replicated("events", true, 1, tier, "local.retention.bytes=1")
		add := func(value string) func() error {
			return func() error { return c.append(events, []acknowledged{{key: "key", value: value}}) }
		}
		return inOrder(
			func() error { return c.create(events) }, func() error { return c.initProducer(events) },
			add(strings.Repeat("<remote>", 235)), add("<local>"), func() error { return c.endTransaction(events, false) },
			add("<committed>"), func() error { return c.endTransaction(events, true) }, func() error { return c.write(1) },
			func() error { time.Sleep(2 * time.Minute); return nil },
		)
	})
	for _, suffixes := range [][]string{{".txnindex"}, {".txnindex", ".snapshot"}, {".log"}, {".log", ".snapshot"}} {
		example(t, l, stop, func(c *cluster) error {
			if _, exists := c.current().read(eventsSegment(0)); exists {
				return errors.New("the first segment was not evicted")
			}
			for _, suffix := range suffixes {
				c.remove(c.current().filesOf(0, "events-0/N"+suffix)[0])
			}
			return c.startAndHeal()
		})
	}
}

// Without its state, a compacted log cannot tell a lost segment from a gap.
func TestStateLostWithSegment(t *testing.T) {
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		c.remove(c.newest(0, "compacted-0/"+commitlog.StateFile))
		c.remove(c.current().filesOf(0, "compacted-0/N.log")[1])
		return c.startAndHeal()
	})
}

// A segment that compaction has merged into its predecessor is restored from a backup.
func TestMergedSegmentReturns(t *testing.T) {
	l := load(t, 1, func(c *cluster, l *loaded) error {
		events := replicated("events", false, 1, "min.cleanable.dirty.ratio=0.01")
		return inOrder(
			func() error { return c.create(events) }, func() error { return c.write(30) },
			func() error {
				l.older, events.settings = append(l.older, c.snapshot()), []string{compact}
				return c.configure("events", "internal.segment.bytes", "100000")
			},
			func() error { return c.configure("events", "cleanup.policy", "compact") },
			func() error { time.Sleep(time.Minute); return nil },
		)
	})
	example(t, l, stop, func(c *cluster) error {
		f := l.older[0].filesOf(0, "events-0/N.log")[1]
		if _, exists := c.current().read(f); exists {
			return errors.New("compaction has merged no segments")
		}
		c.putBack(f, l.older[0], nil, false)
		err := c.startAndHeal()
		if err == nil && strings.Contains(c.log.String(), "corrupt records") {
			return fmt.Errorf("%v made an intact segment look corrupt", f)
		}
		return err
	})
}

// Compaction has left .deleted files, as retention does.
func TestFirstCompactedSegmentDeleted(t *testing.T) {
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		first := c.current().filesOf(0, "compacted-0/N.log")[0]
		c.remove(first)
		c.overwrite(file{0, first.path + ".deleted"}, nil)
		return c.startAndHeal()
	})
}

// The old files hold aborted and deleted records, whose markers and tombstones compaction has removed since.
func TestCompactedFilesPutBack(t *testing.T) {
	slowtest.SkipIfShort(t)
	l := standardLoads.get(t, 2, inSync)
	for _, name := range []string{"/ledger-0/00000000000000000000.log", "/ledger-0/"} {
		for _, running := range []bool{false, true} {
			example(t, l, stop, func(c *cluster) error {
				if running {
					c.start(allNodes...)
					if err := inOrder(c.awaitISR, func() error { return c.lead(0) }, c.check); err != nil {
						return err
					}
				}
				if c.putBack(file{0, dataDir + name}, l.older[0], nil, false); running {
					if err := inOrder(c.check, func() error { return c.write(2) }); err != nil {
						return err
					}
					c.end(stop, allNodes...)
				}
				return c.startAndHeal()
			})
		}
	}
}

// The segment of the recovery point looks as if compaction had removed all its records.
func TestRecentSegmentEmptied(t *testing.T) {
	l := load(t, 1, func(c *cluster, _ *loaded) error {
		return inOrder(
			func() error { return c.create(replicated("events", false, 1)) }, func() error { return c.write(2) },
			func() error { c.end(stop, allNodes...); c.start(allNodes...); return c.awaitISR() }, func() error { return c.write(12) },
		)
	})
	example(t, l, kill, func(c *cluster) error {
		c.overwrite(eventsSegment(0), nil)
		return c.startAndHeal()
	})
}

// The replica is the only complete one, and its newest records are only in the journal, under its topic id.
func TestTopicIDOfOnlyReplicaDamaged(t *testing.T) {
	l, f := loadEvents(t, 1), eventsFile(0, datadir.PartitionMetaFile)
	for _, damage := range []func(*cluster){
		func(c *cluster) { c.remove(f) },
		func(c *cluster) { c.overwrite(f, []byte("version: 0\nto")) },
		func(c *cluster) { c.edit(f, func(content []byte) { content[30] ^= 1 }) },
	} {
		example(t, l, kill, func(c *cluster) error {
			damage(c)
			c.dropLastBatch(eventsSegment(0))
			return c.startAndHeal()
		})
	}
}

// The log start offset lies inside the only batch of an aborted transaction.
func TestAbortedBatchAtLogStart(t *testing.T) {
	l := load(t, 1, func(c *cluster, _ *loaded) error {
		events := replicated("events", true, 1)
		return inOrder(
			func() error { return c.create(events) }, func() error { return c.initProducer(events) },
			func() error {
				return c.append(events, []acknowledged{{key: "a", value: "<deleted>"}, {key: "b", value: "<aborted>"}})
			},
			func() error { return c.endTransaction(events, false) }, func() error { return c.write(15) },
			func() error { return c.deleteRecords(events, 1) },
		)
	})
	example(t, l, stop, func(c *cluster) error {
		const inLastOffset = 21
		c.edit(eventsFile(0, "00000000000000000000.txnindex"), func(content []byte) { content[inLastOffset] ^= 8 })
		return c.startAndHeal()
	})
}

// The controller has committed a term but not written it, and the object of the term before is lost.
func TestLatestTermObjectDeleted(t *testing.T) {
	slowtest.SkipIfShort(t)
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		terms := func() []string {
			keys := slices.DeleteFunc(c.bucket.Keys("owners/"), func(key string) bool { return kindOf(key) != "bucket/owners/term" })
			return slices.Sorted(slices.Values(keys))
		}
		oldest := terms()[0]
		c.start(allNodes...)
		for began := time.Now(); terms()[0] == oldest; time.Sleep(10 * time.Second) {
			if err := c.write(4); err != nil || time.Since(began) > 5*time.Minute {
				return errors.Join(errors.New("no term has begun"), err)
			}
		}
		for _, key := range terms() {
			c.remove(file{inBucket, key})
		}
		c.overwrite(file{inBucket, oldest}, nil)
		return inOrder(func() error { return c.write(8) }, func() error { time.Sleep(2 * time.Minute); return c.mustHeal() })
	})
}

// The second batch of a leader epoch has the previous epoch, so the first one seems to be wrong.
func TestEpochOfSecondBatchDamaged(t *testing.T) {
	example(t, loadEvents(t, 1, 2, 3), stop, func(c *cluster) error {
		c.edit(eventsSegment(0), func(content []byte) {
			at := batchPositions(content)
			copy(content[at[6]+inLeaderEpoch:][:4], content[at[4]+inLeaderEpoch:])
		})
		c.remove(eventsFile(0, commitlog.EpochFile))
		return c.startAndHeal()
	})
}

func TestEpochOfDeletedBatchDamaged(t *testing.T) {
	example(t, loadEvents(t, 1, 2, 3), stop, func(c *cluster) error {
		c.start(allNodes...)
		err := inOrder(c.awaitISR, func() error { return c.deleteRecords(c.topics[0], 20) })
		c.flipInBatch(eventsSegment(0), 1, inLeaderEpoch, 4)
		return errors.Join(err, c.mustHeal())
	})
}

// The damaged batch seems to lie above the last stable offset, so no fetch would return it.
func TestDamageMovesBatchPastReadLimit(t *testing.T) {
	l := load(t, 1, func(c *cluster, _ *loaded) error {
		events := replicated("events", true, 1)
		records := slices.Repeat([]acknowledged{{key: "key", value: "<value>"}}, 8)
		return inOrder(
			func() error { return c.create(events) }, func() error { return c.initProducer(events) },
			func() error { return c.append(events, records[:1]) }, func() error { return c.endTransaction(events, true) },
			func() error { return c.append(events, records) },
		)
	})
	const lowBaseOffset, lowLastOffsetDelta = 7, 26
	for _, at := range []int{lowBaseOffset, lowLastOffsetDelta} {
		example(t, l, stop, func(c *cluster) error {
			c.start(allNodes...)
			err := inOrder(c.awaitISR, func() error { return c.lead(0) })
			time.Sleep(20 * time.Second) // The scrubber's first pass is over.
			c.flipInBatch(eventsSegment(0), 0, at, 4)
			return errors.Join(err, c.consume(c.topics[0]))
		})
	}
}

// A copy's recovery points are not trusted, but its log start offsets must not rise for that reason.
func TestCopyWithoutFirstSegment(t *testing.T) {
	//test:quick
	for _, how := range []ending{stop, kill} {
		example(t, standardLoads.get(t, 0, inSync), how, func(c *cluster) error {
			c.machines.Disk(0).MarkAsCopy()
			if err := c.verify(0); err != nil {
				return fmt.Errorf("a complete copy: %w", err)
			}
			c.remove(c.current().filesOf(0, "_schemas-0/N.log")[0])
			c.remove(c.current().filesOf(0, "recent-0/N.log")[0])
			if err := c.verify(0); err == nil || !strings.Contains(err.Error(), "missing before the first segment") {
				return fmt.Errorf("log verify reports %v", err)
			}
			return c.startAndHeal()
		})
	}
}

func (c *cluster) removeWithIndexes(segment file) {
	for _, name := range walk(c.machines.Disk(segment.node), path.Dir(segment.path)) {
		if strings.HasPrefix(name, strings.TrimSuffix(segment.path, "log")) {
			c.remove(file{segment.node, name})
		}
	}
}

// Only the state tells a missing segment of a compacted log from a gap that compaction left.
func TestCopyWithoutStateAndSegment(t *testing.T) {
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		c.machines.Disk(0).MarkAsCopy()
		c.remove(c.newest(0, "compacted-0/"+commitlog.StateFile))
		c.removeWithIndexes(c.current().filesOf(0, "compacted-0/N.log")[1])
		if err := c.verify(0); err == nil || !strings.Contains(err.Error(), commitlog.StateFile+" was missing") {
			return fmt.Errorf("log verify reports %v", err)
		}
		return c.startAndHeal()
	})
}

func TestCopyWithoutProducerSnapshotsOfTieredLog(t *testing.T) {
	for _, how := range []ending{stop, kill} {
		example(t, standardLoads.get(t, 0, inSync), how, func(c *cluster) error {
			c.machines.Disk(0).MarkAsCopy()
			for _, f := range c.current().filesOf(0, "tiered-0/N.snapshot") {
				c.remove(f)
			}
			if err := c.verify(0); err == nil || !strings.Contains(err.Error(), "producer snapshot") {
				return fmt.Errorf("log verify reports %v", err)
			}
			return nil
		})
	}
}

// This is the procedure of docs/operating/nodes.md#replace-a-node-or-its-disk for a node whose metadata is damaged.
func TestSoleReplicaIsCopiedToRejoinedNode(t *testing.T) {
	example(t, loadEvents(t, 3), stop, func(c *cluster) error {
		old := c.snapshot()
		c.remove(file{2, dataDir + "/"})
		c.start(allNodes...)
		time.Sleep(time.Minute)
		c.end(stop, 2)
		if !c.putBack(file{2, path.Join(dataDir, "events-0") + "/"}, old, nil, false) {
			return errors.New("the node had no replica")
		}
		c.start(2)
		return inOrder(c.awaitISR, c.check)
	})
}

// The node must not join as a new one first: the controller would wait for its start, and take its directory for lost.
func TestNodeWithoutMetaPropertiesFailsAtOnce(t *testing.T) {
	example(t, standardLoads.get(t, 0, inSync), stop, func(c *cluster) error {
		c.remove(c.newest(2, datadir.MetaFile))
		c.start(2)
		time.Sleep(time.Second)
		if _, err := c.machines.State(2); err == nil || !strings.Contains(err.Error(), "no "+datadir.MetaFile) {
			return fmt.Errorf("the node reports %v", err)
		}
		return nil
	})
}

// The workload's producers share their connections. An InitProducerId that timed out behind a slow request would be handled
// after its retry, and fence the producer.
func TestProducerStartsBesideSlowRequest(t *testing.T) {
	load(t, 1, func(c *cluster, _ *loaded) error {
		events := replicated("events", true, 1)
		initProducer := func() error { return c.initProducer(events) }
		// The first request creates the coordinator's topic, and the second waits until node 1 has loaded it.
		if err := inOrder(func() error { return c.create(events) }, initProducer, func() error { return c.lead(0) }, initProducer); err != nil {
			return err
		}
		slow, fetched := (&consumer{topic: events}).request().(*wire.FetchRequest), make(chan error, 1)
		slow.MaxWaitMs = int32((requestTimeout + time.Second).Milliseconds())
		c.turn = 0 // The coordinator is looked up at node 2, whose connection is idle.
		go func() {
			_, err := c.conns[0].Do(context.Background(), slow)
			fetched <- err
		}()
		time.Sleep(time.Millisecond)
		return errors.Join(initProducer(), <-fetched, c.write(2))
	})
}
