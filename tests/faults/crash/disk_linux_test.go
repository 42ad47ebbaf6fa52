//go:build integration

package crash

import (
	"context"
	"errors"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	blockSize = 4096
	diskSize  = 1 << 30 // Only written blocks use memory.
)

// block identifies a block on one of the disks.
type block struct {
	disk   int
	number int64
}

// event is a block write or, if data is nil, a disk flush.
type event struct {
	block
	data []byte
}

// disks are block devices that record their writes in order. Each is a FUSE file behind a loop device, with a real
// file system on it.
type disks struct {
	count  int
	mu     sync.Mutex
	blocks map[block][]byte // The current contents. The byte slices are immutable.
	// events holds all writes and flushes since the disks were created.
	events []event
}

func newDisks(count int) *disks { return &disks{count: count, blocks: map[block][]byte{}} }

// moment returns the number of events so far, which serves as a logical clock.
func (d *disks) moment() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.events)
}

// cut returns the disks as a power loss at the given moment could leave them. All writes before the last flush
// survive; of the later ones, all, none or a random subset do.
func (d *disks) cut(moment int, r *rand.Rand) *disks {
	d.mu.Lock()
	defer d.mu.Unlock()
	flushed := make([]int, d.count)
	for i, e := range d.events[:moment] {
		if e.data == nil {
			flushed[e.disk] = i
		}
	}
	c, survival := newDisks(d.count), r.IntN(3)
	for i, e := range d.events[:moment] {
		if e.data != nil && (i < flushed[e.disk] || r.IntN(2) < survival) {
			c.blocks[e.block] = e.data
		}
	}
	// The new disks' events begin with their initial contents, so that they can be cut too.
	for at, data := range c.blocks {
		c.events = append(c.events, event{at, data})
	}
	for i := range d.count {
		c.events = append(c.events, event{block: block{disk: i}})
	}
	return c
}

// mount mounts the disks on dirs and returns a function that unmounts them. Only other processes may do I/O on the
// disks: this process serves them, and if it were killed while waiting for itself, the kernel would wait forever.
func (d *disks) mount(t *testing.T, dirs []string, format bool) (unmount func()) {
	t.Helper()
	files := t.TempDir()
	// fs.Mount would open a file on the new mount from this process.
	server, err := fuse.NewServer(fs.NewNodeFS(&fuseRoot{disks: d}, nil), files, &fuse.MountOptions{DirectMount: true, FsName: "disks", MaxWrite: 1 << 20})
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.ENOENT) {
		node.Missing(t, "/dev/fuse")
	}
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve()
	node.KeepFuse(t)
	run := func(name string, args ...string) {
		t.Helper()
		if out, err := exec.Command(node.Tool(t, name), args...).CombinedOutput(); err != nil {
			t.Errorf("%s %q: %v\n%s", name, args, err, out)
		}
	}
	var mounted []string
	unmount = sync.OnceFunc(func() {
		for _, dir := range mounted {
			run("umount", dir)
		}
		if err := server.Unmount(); err != nil {
			t.Errorf("unmount %s: %v", files, err)
		}
	})
	for i, dir := range dirs {
		file := filepath.Join(files, strconv.Itoa(i))
		if format {
			run("mkfs.ext4", "-q", "-F", "-b", strconv.Itoa(blockSize), "-E", "nodiscard,lazy_itable_init=1,lazy_journal_init=1", file)
		}
		run("mount", "-t", "ext4", "-o", "loop,noinit_itable", file, dir)
		if t.Failed() {
			unmount()
			t.FailNow()
		}
		mounted = append(mounted, dir)
	}
	return unmount
}

// fuseRoot is a directory with one file per disk.
type fuseRoot struct {
	fs.Inode
	disks *disks
}

func (r *fuseRoot) OnAdd(ctx context.Context) {
	for i := range r.disks.count {
		r.AddChild(strconv.Itoa(i), r.NewPersistentInode(ctx, &device{disks: r.disks, disk: i}, fs.StableAttr{Mode: syscall.S_IFREG}), false)
	}
}

// device is one disk as a file.
type device struct {
	fs.Inode
	disks *disks
	disk  int
}

func (f *device) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = syscall.S_IFREG|0o600, diskSize
	return 0
}

func (f *device) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (f *device) Read(_ context.Context, _ fs.FileHandle, to []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	f.disks.mu.Lock()
	defer f.disks.mu.Unlock()
	for n := 0; n < len(to); {
		at := off + int64(n)
		part := to[n:min(len(to), n+blockSize-int(at%blockSize))]
		if data := f.disks.blocks[block{f.disk, at / blockSize}]; data != nil {
			copy(part, data[at%blockSize:])
		} else {
			clear(part)
		}
		n += len(part)
	}
	return fuse.ReadResultData(to), 0
}

func (f *device) Write(_ context.Context, _ fs.FileHandle, from []byte, off int64) (uint32, syscall.Errno) {
	f.disks.mu.Lock()
	defer f.disks.mu.Unlock()
	for n := 0; n < len(from); {
		at := off + int64(n)
		e := event{block{f.disk, at / blockSize}, make([]byte, blockSize)}
		copy(e.data, f.disks.blocks[e.block])
		n += copy(e.data[at%blockSize:], from[n:])
		f.disks.blocks[e.block] = e.data
		f.disks.events = append(f.disks.events, e)
	}
	return uint32(len(from)), 0
}

func (f *device) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	f.disks.mu.Lock()
	defer f.disks.mu.Unlock()
	f.disks.events = append(f.disks.events, event{block: block{disk: f.disk}})
	return 0
}
