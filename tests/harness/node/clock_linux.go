package node

import (
	"debug/buildinfo"
	byteorder "encoding/binary"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

// BuildWithShiftedClock returns the binary under test with two more files, which shift every reading of a clock. Go reads
// the clock without the C library, so libfaketime has no effect, and a time namespace leaves out the wall clock.
func BuildWithShiftedClock(t *testing.T) (program string) {
	t.Helper()
	root, err := repositoryRoot()
	must(t, err)
	tested, err := buildinfo.ReadFile(Binary(t))
	must(t, err)
	var tags string // The same tags as the binary under test leave only package main to compile.
	for _, setting := range tested.Settings {
		if setting.Key == "-tags" {
			tags = setting.Value
		}
	}
	return BuildOnce(t, "shifted-"+tags, func(file string) { buildWithShiftedClock(t, root, root, "-tags="+tags, file) })
}

// ReleasedWithShiftedClock is [BuildWithShiftedClock] for a commit.
func ReleasedWithShiftedClock(t *testing.T, commit string) (program string) {
	t.Helper()
	root, err := repositoryRoot()
	must(t, err)
	return BuildOnce(t, "shifted-"+commit, func(file string) { buildWithShiftedClock(t, root, checkOut(t, root, commit), unoptimized, file) })
}

func buildWithShiftedClock(t *testing.T, root, source, flag, program string) {
	t.Helper()
	added := map[string]string{}
	for _, name := range []string{"shiftedclock.go", "shiftedclock_" + runtime.GOARCH + ".s"} {
		added[filepath.Join(source, "cmd/barnabas", name)] = filepath.Join(root, "tests/harness/node/testdata", name)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": added})
	must(t, err)
	must(t, os.WriteFile(program+".json", overlay, 0o600))
	RunTool(t, "env", "GOWORK=off", "go", "build", "-C", source, "-buildvcs=false", flag, "-overlay", program+".json",
		"-ldflags=-w -checklinkname=0", "-o", program, "./cmd/barnabas")
}

// Clock is the clock of one node. Changes apply at once, and outlast restarts. Files keep their true modification times.
type Clock struct {
	t              *testing.T
	file           *os.File
	ahead, skipped time.Duration
}

// NewClock lets a node run a program from [BuildWithShiftedClock], from its next start. The clock is right at first.
func NewClock(t *testing.T, n *Node, program string) *Clock {
	t.Helper()
	n.Program = filepath.Join(t.TempDir(), "barnabas")
	must(t, os.Symlink(program, n.Program))
	file, err := os.Create(n.Program + ".clock")
	must(t, err)
	t.Cleanup(func() { must(t, file.Close()) })
	c := &Clock{t: t, file: file}
	c.Set(0)
	return c
}

// Set steps the wall clock to the given error, in whole seconds.
func (c *Clock) Set(ahead time.Duration) {
	c.t.Helper()
	c.ahead = ahead
	shifts, err := byteorder.Append(nil, byteorder.NativeEndian, []int64{int64((ahead + c.skipped).Seconds()), int64(c.skipped.Seconds())})
	must(c.t, err)
	_, err = c.file.WriteAt(shifts, 0)
	must(c.t, err)
}

// Skip lets time pass at once, also on the monotonic clock.
func (c *Clock) Skip(d time.Duration) {
	c.t.Helper()
	c.skipped += d
	c.Set(c.ahead)
}
