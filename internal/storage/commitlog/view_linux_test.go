package commitlog

import (
	"bytes"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// unsendable is a file that sendfile rejects, because its descriptor is that of a directory.
type unsendable struct {
	vfs.File
	fd uintptr
}

func (f unsendable) Fd() (uintptr, bool) { return f.fd, true }

// If sendfile rejects a file, the view is copied instead.
func TestViewIsCopiedIfSendfileFails(t *testing.T) {
	l := mustOpen(t, vfs.NewMem(), Options{})
	if _, _, err := l.Append(makeBatch(10, 2*sendfileMin, 1, 1), 1, time.Now()); err != nil {
		t.Fatal(err)
	}
	v, err := l.Read(0, l.End(), 1<<20, true)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	want, err := v.Bytes(nil)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	v.file = l.newHandle(unsendable{v.file.File, dir.Fd()})
	ours, theirs := socketPair(t)
	go func() {
		defer ours.Close()
		if n, err := v.WriteTo(ours); err != nil || n != int64(len(want)) {
			t.Errorf("%d of %d bytes, %v", n, len(want), err)
		}
	}()
	if got, err := io.ReadAll(theirs); err != nil || !bytes.Equal(got, want) {
		t.Errorf("received %d bytes, %v, want the view's %d", len(got), err, len(want))
	}
}

// socketPair returns the two ends of a Unix socket connection.
func socketPair(t *testing.T) (a, b net.Conn) {
	t.Helper()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	end := func(fd int) net.Conn {
		f := os.NewFile(uintptr(fd), "socket")
		defer f.Close()
		c, err := net.FileConn(f)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	return end(fds[0]), end(fds[1])
}
