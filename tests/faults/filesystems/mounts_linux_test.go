//go:build integration

package filesystems

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// volume is a mounted file system.
type volume struct {
	t   *testing.T
	dir string
	// image is the file behind the loop device, and device is that device's directory in sysfs. Both are "" for tmpfs.
	image, device string
	mountArgs     []string
}

// newVolume mounts a new file system until the test ends. The layers of an overlay are on ext4.
func newVolume(t *testing.T, kind string) *volume {
	v := &volume{t: t, dir: t.TempDir()}
	switch kind {
	case "tmpfs":
		v.mountArgs = []string{"-t", "tmpfs", "-o", "size=512m", "tmpfs"}
	case "overlay":
		below := newVolume(t, "ext4")
		layers := []any{below.path("lower"), below.path("upper"), below.path("work")}
		for _, dir := range layers {
			must(t, os.Mkdir(dir.(string), 0o755))
		}
		v.image, v.device = below.image, below.device
		v.mountArgs = []string{"-t", "overlay", "-o", fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", layers...), "overlay"}
	default:
		v.image = filepath.Join(t.TempDir(), "image")
		node.RunTool(t, "truncate", "--size=512M", v.image)
		node.RunTool(t, "mkfs."+kind, "-q", v.image)
		v.mountArgs = []string{"-o", "loop", v.image}
	}
	v.mount()
	node.UnmountAfterTest(t, v.dir)
	return v
}

func (v *volume) mount() {
	node.RunTool(v.t, "mount", append(v.mountArgs, v.dir)...)
	if source := strings.TrimSpace(node.RunTool(v.t, "findmnt", "-n", "-o", "SOURCE", v.dir)); strings.HasPrefix(source, "/dev/") {
		v.device = filepath.Join("/sys/block", filepath.Base(source))
	}
}

func (v *volume) path(name string) string { return filepath.Join(v.dir, name) }

// written returns how many bytes the device has been given.
func (v *volume) written() int64 {
	if v.device == "" {
		return 0
	}
	const sectorsWrittenField, sectorBytes = 6, 512
	stat, err := os.ReadFile(filepath.Join(v.device, "stat"))
	must(v.t, err)
	sectors, err := strconv.ParseInt(strings.Fields(string(stat))[sectorsWrittenField], 10, 64)
	must(v.t, err)
	return sectors * sectorBytes
}

// flipBit changes the stored form of some synced bytes behind the file system's back, wherever the device has them.
func (v *volume) flipBit(in []byte) {
	f, err := os.OpenFile(v.image, os.O_RDWR, 0)
	must(v.t, err)
	defer f.Close()
	flipped, buf := false, make([]byte, 1<<20)
	for at := int64(0); ; at += int64(len(buf) - len(in)) {
		if at, err = f.Seek(at, unix.SEEK_DATA); err != nil { // Only holes follow.
			break
		}
		n, _ := f.ReadAt(buf, at)
		for i := bytes.Index(buf[:n], in); i >= 0; i = bytes.Index(buf[:n], in) {
			buf[i] ^= 1
			_, err := f.WriteAt(buf[i:i+1], at+int64(i))
			must(v.t, err)
			flipped = true
		}
	}
	if !flipped {
		v.t.Fatalf("the device does not hold %q", in)
	}
}

// evictSegments drops the records of a data directory from the page cache.
func evictSegments(t *testing.T, data string) {
	segments, err := filepath.Glob(filepath.Join(data, "*", "*.log"))
	must(t, err)
	for _, name := range segments {
		f, err := os.Open(name)
		must(t, err)
		must(t, f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
	}
}
