package replicas

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/retention"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// segmentCountingFS counts how often segment files are opened and closed.
type segmentCountingFS struct {
	vfs.FS
	opened, closed atomic.Int32
}

type countedSegment struct {
	vfs.File
	fs *segmentCountingFS
}

func (c *segmentCountingFS) Create(name string) (vfs.File, error) { return c.count(name, c.FS.Create) }

func (c *segmentCountingFS) OpenWrite(name string) (vfs.File, error) {
	return c.count(name, c.FS.OpenWrite)
}

func (c *segmentCountingFS) count(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f, err := open(name)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	c.opened.Add(1)
	return countedSegment{f, c}, nil
}

func (f countedSegment) Close() error {
	f.fs.closed.Add(1)
	return f.File.Close()
}

func TestWrittenPartitionClosesReplayedSegments(t *testing.T) {
	const segments = 5
	fs := &segmentCountingFS{FS: vfs.NewMem()}
	w := newFixture(t, fs, "durability=os")
	w.start()
	w.create("t", 1, "segment.bytes=1048576")
	w.mustAppend("t", 0, 600_000, segments)
	log := w.mustPartition("t", 0).Log()
	for offset := range log.End() {
		v, err := log.Read(offset, log.End(), 1, true)
		w.ok(err)
		v.Close()
	}
	opened := fs.opened.Load()
	for round, want := range []int32{segments, 1, 1} {
		w.now = w.now.Add(retention.IdleAfter)
		w.mustAppend("t", 0, 100, 1)
		w.ok(w.disks[0].closeIdleFiles())
		if open := fs.opened.Load() - fs.closed.Load(); open != want || fs.opened.Load() != opened {
			t.Errorf("round %d: %d segments are open, want %d; %d were reopened", round, open, want, fs.opened.Load()-opened)
		}
	}
}
