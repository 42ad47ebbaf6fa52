package sweep

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Topic settings.
const (
	compact       = "cleanup.policy=compact"
	tier          = "remote.storage.enable=true"
	smallSegments = "internal.segment.bytes=2000"
	denseIndex    = "index.interval.bytes=300"
)

func replicated(name string, transactional bool, first int32, more ...string) *topic {
	return &topic{
		name: name, transactional: transactional, replicas: []int32{first, first%3 + 1, (first+1)%3 + 1},
		settings: append([]string{smallSegments, denseIndex, "min.insync.replicas=2"}, more...),
	}
}

func standardTopics() []*topic {
	eager := []string{compact, "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=20000"}
	return []*topic{
		replicated("plain", false, 1),
		replicated("compacted", false, 2, eager...),
		replicated("transactions", true, 3),
		replicated("ledger", true, 1, eager...),
		replicated("tiered", true, 2, tier, "local.retention.bytes=1"),
		replicated(metadata.SchemasTopic, false, 3, compact),
		replicated("doomed", false, 1),
	}
}

// variant is a property of a loaded cluster.
type variant string

const (
	inSync variant = "in sync"
	// lagging means that one node was down during the last writes, so only two nodes have them.
	lagging variant = "one node lagging"
	secured variant = "secured"
	// paired adds a topic with two replicas and min.insync.replicas=1. Only files that hold its records or state are damaged.
	paired variant = "two replicas"
	// mirroring adds two mirror topics. Only files that hold their records or state are damaged.
	mirroring variant = "mirroring"
	// replacing is like lagging, but that node was killed while it replaced a missing log. Only files of that partition are damaged.
	replacing variant = "one log being replaced"
)

// snapshot is the files of a cluster at one moment. Nothing may change them.
type snapshot struct {
	disks  []*vfs.Mem
	bucket map[string][]byte
}

func (c *cluster) snapshot() snapshot {
	synctest.Wait()
	s := snapshot{bucket: objectsOf(c.bucket)}
	for i := range nodeCount {
		s.disks = append(s.disks, c.machines.Disk(i).KillClone())
	}
	return s
}

// loaded is a cluster that was loaded once, and from which many cases start.
type loaded struct {
	*history
	// older are snapshots from during the load. At its end, the nodes were either killed or stopped.
	older           []snapshot
	killed, stopped snapshot
	endedAt         time.Time
	// leaders maps the directory of each log to the node that led it last.
	leaders map[string]int
	// written has the kind of every file that a node has created.
	written sync.Map
	source  *loaded
}

// load runs a workload on a new cluster.
func load(t *testing.T, seed uint64, workload func(*cluster, *loaded) error) *loaded {
	t.Helper()
	l := &loaded{history: &history{}}
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(seed, []*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}, faultystore.New(seed), l.history)
		defer c.close()
		for i := range nodeCount {
			c.machines.SetFault(i, func(op vfs.Op) error {
				if op.Kind == vfs.OpCreate || op.Kind == vfs.OpRename {
					l.written.Store(kindOf(op.Path), true)
				}
				return nil
			})
		}
		c.start(allNodes...)
		err := inOrder(
			func() error { return retry(c.checkHealthy) },
			func() error { return workload(c, l) },
			func() (err error) { l.leaders, err = c.leaders(); return err },
		)
		if err != nil {
			t.Fatalf("loading cluster %d: %v\n%s", seed, err, c.log.String())
		}
		l.killed = c.snapshot()
		c.end(stop, allNodes...)
		if c.source != nil {
			c.source.end(stop, allNodes...)
			l.source = &loaded{history: c.source.history, stopped: c.source.snapshot()}
		}
		l.stopped, l.endedAt = c.snapshot(), time.Now()
	})
	return l
}

// standardWorkload leaves logs that have several leader epochs, and were compacted, trimmed and uploaded. Its last
// records and metadata changes are above the recovery points.
func standardWorkload(v variant) func(*cluster, *loaded) error {
	return func(c *cluster, l *loaded) error {
		var steps []func() error
		if v == secured {
			steps = append(steps, c.secure)
		}
		for _, t := range standardTopics() {
			steps = append(steps, func() error { return c.create(t) })
		}
		if v == mirroring {
			steps = append(steps, c.mirrorTopics)
		}
		if v == paired {
			pair := &topic{name: "pair", replicas: []int32{1, 2}, settings: []string{smallSegments, denseIndex, "min.insync.replicas=1"}}
			steps = append(steps, func() error { return c.create(pair) })
		}
		write := func(batches int) func() error { return func() error { return c.write(batches) } }
		remember := func(after time.Duration) func() error {
			return func() error { time.Sleep(after); l.older = append(l.older, c.snapshot()); return nil }
		}
		return inOrder(append(steps,
			write(6), c.shrinkInternalSegments, remember(6*time.Second),
			func() error { return c.lead(c.rng.IntN(nodeCount)) }, write(6), c.trim,
			func() error {
				c.end(stop, allNodes...)
				l.older = append(l.older, c.snapshot())
				c.start(allNodes...)
				return c.awaitISR()
			},
			write(6), remember(65*time.Second), write(4), remember(6*time.Second),
			func() error {
				switch v {
				case lagging:
					c.end(stop, c.rng.IntN(nodeCount))
				case replacing:
					return c.interruptReplacement(c.rng.IntN(nodeCount))
				}
				return nil
			},
			func() error { return c.deleteTopic("doomed") },
			func() error { return c.create(replicated("recent", false, 2)) },
			write(2), remember(0), c.trim, write(3), c.check,
		)...)
	}
}

const replacementMark = "plain-0/barnabas-replacement"

// interruptReplacement deletes a node's log, and kills the node once it has begun to replace the log.
func (c *cluster) interruptReplacement(node int) error {
	c.end(stop, node)
	c.remove(file{node, dataDir + "/plain-0/"})
	c.start(node)
	for deadline := time.Now().Add(recoveryTimeout); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		synctest.Wait()
		if _, err := c.machines.Disk(node).Stat(path.Join(dataDir, replacementMark)); err == nil {
			c.end(kill, node)
			return nil
		}
	}
	return fmt.Errorf("node %d has no %s", node+1, replacementMark)
}

func (c *cluster) shrinkInternalSegments() error {
	key, value, _ := strings.Cut(smallSegments, "=")
	for _, name := range []string{metadata.OffsetsTopic, metadata.TransactionsTopic, metadata.ShareStateTopic} {
		if err := c.configure(name, key, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// trim deletes a few of the oldest records of the topics that are not compacted.
func (c *cluster) trim() error {
	return c.eachTopic(func(t *topic, rng *rand.Rand) error {
		if t.isCompacted() || c.isMirrored(t) || t.end() < 12 {
			return nil
		}
		return c.deleteRecords(t, t.start+model.Offset(1+rng.IntN(10)))
	})
}

// leaders maps the directory of each log to the node that leads it.
func (c *cluster) leaders() (map[string]int, error) {
	h, err := c.status()
	if err != nil {
		return nil, err
	}
	leaders := map[string]int{datadir.MetadataLog: int(h.Controller - 1)}
	all, err := c.partitions()
	for name, p := range all {
		leaders[name+"-0"] = int(p.LeaderID - 1)
	}
	return leaders, err
}

// resume returns a copy of the loaded cluster, whose nodes went down in the given way. It must be called in a bubble.
func (l *loaded) resume(seed uint64, how ending, settings ...string) *cluster {
	time.Sleep(time.Until(l.endedAt.Add(time.Second)))
	from, rng := l.killed, rand.New(rand.NewPCG(seed, 3))
	if how == stop {
		from = l.stopped
	}
	var disks []*vfs.Mem
	for _, disk := range from.disks {
		if how == powerCut {
			disks = append(disks, disk.CrashClone(rng))
		} else {
			disks = append(disks, disk.KillClone())
		}
	}
	bucket := faultystore.New(seed)
	for key, content := range from.bucket {
		putObject(bucket, key, content)
	}
	c := newCluster(seed, disks, bucket, l.history.clone(), settings...)
	if l.source != nil {
		disks := l.source.stopped.disks
		c.startSource([]*vfs.Mem{disks[0].KillClone(), disks[1].KillClone(), disks[2].KillClone()}, l.source.history.clone())
	}
	return c
}
