//go:build integration

package filesystems

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) {
	execUnderFilter()
	node.Main(m)
}

func TestEachFileSystem(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	for _, kind := range []string{"ext4", "xfs", "btrfs", "tmpfs", "overlay"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			v := newVolume(t, kind)
			checkCapabilities(t, v, kind)
			n := node.New(t)
			n.Data = v.path("data")
			exercise(t, n)
		})
	}
}

// checkCapabilities compares what vfs reports with what reaches the device.
func checkCapabilities(t *testing.T, v *volume, kind string) {
	const size = 8 << 20
	fs := vfs.OS{}
	c := fs.Capabilities(v.dir)
	if c.FileSystem != kind || !c.SeesCache {
		t.Fatalf("capabilities: %v", c)
	}
	f, err := fs.Create(v.path("probe"))
	must(t, err)
	writes := func(flush func() error) bool {
		before := v.written()
		_, err := f.WriteAt(bytes.Repeat([]byte{1}, size), 0)
		must(t, err, flush())
		return v.written()-before >= size
	}
	// Another test's sync could write the pages too, so a missing capability cannot be checked.
	if c.WritesRanges && !writes(func() error { return f.WriteOut(0, size, true) }) {
		t.Error("sync_file_range has not written the file")
	}
	if c.SyncsFS && !writes(func() error { return fs.SyncFS(v.dir) }) {
		t.Error("syncfs has not written the file")
	}
	must(t, f.Sync())
	f.Evict(size/2, size/2)
	if cached, _ := f.Cached(0, size); cached > size/2 && v.device != "" {
		t.Errorf("%d bytes count as cached after an eviction", cached)
	}
	must(t, f.Close())

	// A volume is rolled back to a snapshot while it is not mounted.
	node.RunTool(t, "umount", v.dir)
	v.mount()
	if id := fs.Capabilities(v.dir).PageCache; id != 0 && id == c.PageCache {
		t.Error("the page cache has kept its identity across a remount")
	}
}

// Btrfs can replace a directory with its snapshot without a remount.
func TestBtrfsSnapshotHasAnotherPageCache(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	v := newVolume(t, "btrfs")
	data, snapshot := v.path("data"), v.path("snapshot")
	node.RunTool(t, "btrfs", "subvolume", "create", data)
	before := vfs.OS{}.Capabilities(data).PageCache
	node.RunTool(t, "btrfs", "subvolume", "snapshot", data, snapshot)
	node.RunTool(t, "btrfs", "subvolume", "delete", data)
	must(t, os.Rename(snapshot, data))
	if after := (vfs.OS{}).Capabilities(data).PageCache; after != 0 && after == before {
		t.Error("the rollback goes unnoticed")
	}
}

// Btrfs answers a flipped bit with EIO, and the others return the wrong byte. Each node has its own bit flipped in every partition.
func TestFlippedBitIsRepairedFromAReplica(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	volumes := []*volume{newVolume(t, "btrfs"), newVolume(t, "ext4"), newVolume(t, "xfs"), newVolume(t, "overlay")}
	nodes := node.Cluster{
		Size: len(volumes), Options: []string{"log.scrub.bytes.per.second=0", "node.health.enable=false"}, // Only fetches find the damage.
		OptionsOf: func(id int) []string { return []string{"log.dirs=" + volumes[id-1].path("data")} },
	}.Start(t)
	x := newTopic(t, nodes[len(nodes)-1], "t", int32(len(nodes)), int16(len(nodes))) // Each node leads one partition.
	x.produce(largeRecord, largeRecord, largeRecord, largeRecord)
	x.check(0)
	for i, v := range volumes {
		evictSegments(t, v.path("data"))
		for _, values := range x.values {
			v.flipBit(values[i][largeRecord/2:][:16])
		}
		evictSegments(t, v.path("data"))
	}
	x.check(0)
	for _, n := range nodes {
		awaitLog(t, n, "damaged log repaired")
	}
}

// The only replica keeps its unreadable records, serves the others, and takes new ones.
func TestFlippedBitInTheOnlyReplicaOnBtrfs(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	v, n := newVolume(t, "btrfs"), node.New(t, "log.scrub.bytes.per.second=0")
	n.Data = v.path("data")
	n.Again()
	x := newTopic(t, n, "t", 1, 1)
	x.produce(largeRecord, largeRecord)
	segment := filepath.Join(n.Data, "t-0", "00000000000000000000.log")
	before, err := os.Stat(segment)
	must(t, err)
	evictSegments(t, n.Data)
	v.flipBit(x.values[0][1][largeRecord-16:]) // This is in the page that the next append would continue.
	x.produce(largeRecord)
	awaitLog(t, n, "there is no other replica")
	x.check(2)
	n.Stop()
	n.Again()
	x.produce(smallRecord)
	x.check(2)
	if after, err := os.Stat(segment); err != nil || after.Size() != before.Size() {
		t.Errorf("the segment had %d bytes, and is now %v (%v)", before.Size(), after, err)
	}
}

// The simulations rely on vfs.Mem to treat writes to an unreadable page as Btrfs does.
func TestWriteToAnUnreadablePage(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	v, mem := newVolume(t, "btrfs"), vfs.NewMem()
	for i, tc := range []struct {
		size, damaged, from, to int64
		fails                   bool
	}{
		{9000, 4096, 4096, 8192, false},
		{9000, 4096, 4096, 4100, true},
		{9000, 4096, 4000, 4200, true},
		{9000, 8192, 9000, 9100, true},
		{3000, 0, 0, 3100, true},
	} {
		dir, content, mark := v.path(fmt.Sprint(i)), make([]byte, tc.size), fmt.Append(nil, "the damaged page of case ", i)
		name, systems := filepath.Join(dir, "t-0", "0.log"), []vfs.FS{vfs.OS{}, mem}
		copy(content[tc.damaged:], mark)
		for _, fs := range systems {
			must(t, fs.MkdirAll(filepath.Dir(name)), vfs.WriteFile(fs, name, content))
		}
		evictSegments(t, dir)
		v.flipBit(mark)
		must(t, mem.SetUnreadable(name, tc.damaged))
		for _, fs := range systems {
			f, err := fs.OpenWrite(name)
			must(t, err)
			if _, err := f.WriteAt(make([]byte, tc.to-tc.from), tc.from); tc.fails && !vfs.IsUnreadable(err) || !tc.fails && err != nil {
				t.Errorf("%T, %+v: %v", fs, tc, err)
			}
			must(t, f.Close())
		}
	}
}
