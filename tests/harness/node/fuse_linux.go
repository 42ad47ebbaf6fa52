package node

import (
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// KeepFuse prevents child processes from inheriting the connections of FUSE file systems that a test serves.
// Otherwise the kernel would wait for responses after the test ends.
func KeepFuse(t *testing.T) {
	t.Helper()
	if err := HideFuseFromChildren(); err != nil {
		t.Fatal(err)
	}
}

// HideFuseFromChildren is KeepFuse for programs.
func HideFuseFromChildren() error {
	open, err := os.ReadDir("/proc/self/fd")
	for _, f := range open {
		if to, _ := os.Readlink("/proc/self/fd/" + f.Name()); to == "/dev/fuse" {
			fd, _ := strconv.Atoi(f.Name())
			unix.CloseOnExec(fd)
		}
	}
	return err
}
