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
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range open {
		if to, _ := os.Readlink("/proc/self/fd/" + f.Name()); to == "/dev/fuse" {
			fd, _ := strconv.Atoi(f.Name())
			unix.CloseOnExec(fd)
		}
	}
}
