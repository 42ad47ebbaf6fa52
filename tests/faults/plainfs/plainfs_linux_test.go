//go:build integration

// Package plainfs runs a broker on a file system like those of networks and containers: it has no fallocate, and
// syncfs succeeds without doing anything. Acknowledged records must still be synced.
package plainfs

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

const partitions = 24 // Enough that one syncfs would be cheaper than an fsync per file.

func TestPlainFileSystem(t *testing.T) {
	dir := t.TempDir()
	disk := mount(t, dir)
	n := node.Start(t, "log.dirs="+filepath.Join(dir, "data"), "num.partitions="+strconv.Itoa(partitions))
	c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const rounds = 40
	write := func(bytes int) {
		t.Helper()
		var records []*kgo.Record
		for p := range int32(partitions) {
			value := make([]byte, bytes)
			rand.Read(value)
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: value})
		}
		if err := c.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	write(300 << 10) // Too large for the journal.
	if dirty := disk.unsynced(); len(dirty) > 0 {
		t.Fatalf("acknowledged and not synced: %v", dirty)
	}
	for round := 1; round < rounds; round++ { // Whatever a segment has not synced must be in the journal.
		before := disk.journalSyncs.Load()
		write(1)
		if dirty := disk.unsynced(); len(dirty) > 0 && disk.journalSyncs.Load() == before {
			t.Fatalf("round %d: acknowledged, and neither synced nor in the journal: %v", round, dirty)
		}
	}
	n.Kill()
	n.Again()
	if dirty := disk.unsynced(); len(dirty) > 0 {
		t.Fatalf("not synced by the start, which removes the journal: %v", dirty)
	}
	reader, err := kgo.NewClient(kgo.SeedBrokers(n.Addr), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	for seen := 0; seen < partitions*rounds; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		seen += fetches.NumRecords()
	}
}

// disk is a FUSE view of a directory. It tracks which segments have unsynced writes.
type disk struct {
	mu    sync.Mutex
	dirty map[string]bool

	journalSyncs atomic.Int64
}

func (d *disk) unsynced() (names []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range d.dirty {
		names = append(names, name)
	}
	return names
}

func (d *disk) note(name string, dirty bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !dirty {
		if strings.HasPrefix(filepath.Base(name), "barnabas-journal") {
			d.journalSyncs.Add(1)
		}
		delete(d.dirty, name)
	} else if strings.HasSuffix(name, ".log") && strings.HasPrefix(filepath.Base(filepath.Dir(name)), "t-") {
		d.dirty[name] = true
	}
}

// mount puts such a file system on dir, until the test ends.
func mount(t *testing.T, dir string) *disk {
	if _, err := os.Stat("/dev/fuse"); err != nil {
		node.Missing(t, "/dev/fuse")
	}
	root, err := fs.NewLoopbackRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	d := &disk{dirty: map[string]bool{}}
	server, err := fs.Mount(dir, &inode{root.(*fs.LoopbackNode), d}, &fs.Options{MountOptions: fuse.MountOptions{DirectMount: true, FsName: "plain"}})
	if errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EACCES) {
		node.Missing(t, "the right to mount (root)")
	}
	if err != nil {
		t.Fatal(err)
	}
	node.KeepFuse(t)
	t.Cleanup(func() {
		if err := server.Unmount(); err != nil {
			t.Error(err)
		}
	})
	return d
}

type inode struct {
	*fs.LoopbackNode
	disk *disk
}

func (n *inode) WrapChild(_ context.Context, child fs.InodeEmbedder) fs.InodeEmbedder {
	return &inode{child.(*fs.LoopbackNode), n.disk}
}

func (n *inode) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	f, more, errno := n.LoopbackNode.Open(ctx, flags)
	return n.file(f, n.Path(nil)), more, errno
}

func (n *inode) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	child, f, more, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	return child, n.file(f, filepath.Join(n.Path(nil), name)), more, errno
}

func (n *inode) file(f fs.FileHandle, name string) fs.FileHandle {
	if f == nil {
		return nil
	}
	return &file{f.(*fs.LoopbackFile), n.disk, name}
}

type file struct {
	*fs.LoopbackFile
	disk *disk
	name string
}

func (f *file) PassthroughFd() (int, bool) { return 0, false }

func (f *file) Allocate(context.Context, uint64, uint64, uint32) syscall.Errno {
	return syscall.EOPNOTSUPP
}

func (f *file) Write(ctx context.Context, b []byte, off int64) (uint32, syscall.Errno) {
	f.disk.note(f.name, true)
	return f.LoopbackFile.Write(ctx, b, off)
}

func (f *file) Writev(ctx context.Context, b [][]byte, off int64) (uint32, syscall.Errno) {
	f.disk.note(f.name, true)
	return f.LoopbackFile.Writev(ctx, b, off)
}

func (f *file) Fsync(ctx context.Context, flags uint32) syscall.Errno {
	f.disk.note(f.name, false)
	return f.LoopbackFile.Fsync(ctx, flags)
}
