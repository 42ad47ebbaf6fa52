package quorum

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A snapshot is written once the interval has passed, however small the log, if anything has changed.
func TestSnapshotIsWrittenAfterInterval(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	n := mustStart(t, vfs.NewMem(), func(o *Options) {
		o.Now, o.SnapshotInterval = func() time.Time { return at }, time.Hour
	})
	f := func(after time.Duration, want int) {
		t.Helper()
		at = at.Add(after)
		n.mustCreate(t, fmt.Sprint("t", at.Unix()), 1)
		files, err := n.Quorum.snapshots()
		if err != nil {
			t.Fatal(err)
		}
		created := 0
		if len(files) > 0 {
			created = 1
		}
		if created != want {
			t.Errorf("after %v: snapshots %v", after, files)
		}
	}
	f(0, 0)
	f(59*time.Minute, 0)
	f(time.Minute, 1)
	end := n.snapshotted
	f(59*time.Minute, 1)
	if n.snapshotted != end {
		t.Error("a second snapshot was written within the hour")
	}
	f(time.Minute, 1)
	if n.snapshotted == end {
		t.Error("no second snapshot after an hour")
	}
}

// The metadata log rolls its segments at the configured size and age.
func TestSegmentsOfMetadataLog(t *testing.T) {
	f := func(what string, set option, wait time.Duration) {
		t.Helper()
		mem, at := vfs.NewMem(), time.Unix(1_700_000_000, 0)
		n := mustStart(t, mem, func(o *Options) { o.Now = func() time.Time { return at } }, set)
		for i := range 20 {
			n.mustCreate(t, fmt.Sprintf("topic-%d", i), 1)
			at = at.Add(wait)
		}
		infos, err := mem.ReadDir("/data/__cluster_metadata-0")
		if err != nil {
			t.Fatal(err)
		}
		logs := 0
		for _, i := range infos {
			if strings.HasSuffix(i.Name, ".log") {
				logs++
			}
		}
		if logs < 4 {
			t.Errorf("%s: %d segments", what, logs)
		}
	}
	f("size", func(o *Options) { o.SegmentBytes = 1000 }, 0)
	f("age", func(o *Options) { o.SegmentAge = time.Hour }, 20*time.Minute)
}

// No snapshot is written while a partition's log is still to be created, so that its creation offset is not lost.
func TestNoSnapshotBeforeAllLogsCreated(t *testing.T) {
	allCreated := false
	mem := vfs.NewMem()
	set := func(o *Options) { o.SnapshotBytes, o.AllLogsCreated = 1, func() bool { return allCreated } }
	n := mustStart(t, mem, set)
	n.mustCreate(t, "unmade", 1)
	n.stop()
	n = mustStart(t, mem, set)
	n.mustCreate(t, "other", 1)
	if at := n.Image().Topic("unmade").Partitions[0].Created; at == model.NoOffset || n.snapshotted != 0 {
		t.Errorf("created at %d, snapshot at %d", at, n.snapshotted)
	}
	allCreated = true
	n.mustCreate(t, "more", 1)
	if n.snapshotted != n.Image().End() {
		t.Errorf("all logs are created, but the snapshot is at %d", n.snapshotted)
	}
}

// An idle node that starts with a long log writes a snapshot too. Otherwise each start would have more to read than
// the last.
func TestIdleNodeSnapshotsLongLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		var ready atomic.Bool
		set := func(o *Options) { o.AllLogsCreated = ready.Load }
		n := mustStart(t, mem, set)
		n.mustCreate(t, "t", 1)
		n.stop()
		n = mustStart(t, mem, set, func(o *Options) { o.SnapshotBytes = 1 })
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- n.Run(ctx) }()
		f := func(want int) {
			t.Helper()
			time.Sleep(2 * snapshotCheckInterval)
			synctest.Wait()
			if files, err := n.Quorum.snapshots(); err != nil || len(files) != want {
				t.Errorf("snapshots %v, want %d: %v", files, want, err)
			}
		}
		f(0)
		ready.Store(true)
		f(1)
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
