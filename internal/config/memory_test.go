package config

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestMemoryHighIsTheLowestOfTheCgroupAndItsAncestors(t *testing.T) {
	f := func(want uint64, cgroup, mountedGroup string, limits map[string]string) {
		t.Helper()
		root := fstest.MapFS{
			"proc/self/cgroup":    {Data: []byte(cgroup + "\n")},
			"proc/self/mountinfo": {Data: []byte("24 1 8:1 / / rw - ext4 /dev/sda1 rw\n35 24 0:30 " + mountedGroup + " /cg rw shared:9 - cgroup2 cgroup2 rw\n")},
		}
		for dir, limit := range limits {
			root[dir+"/memory.high"] = &fstest.MapFile{Data: []byte(limit + "\n")}
		}
		if got := memoryHigh(root); got != want {
			t.Errorf("%q with %s mounted and limits %v: %d, want %d", cgroup, mountedGroup, limits, got, want)
		}
	}
	const none = math.MaxUint64
	f(5, "0::/", "/", map[string]string{"cg": "5"})
	f(5, "1:cpu:/c\n0::/a/b", "/", map[string]string{"cg/a/b": "5", "cg/a": "max", "cg/c": "1"})
	f(5, "0::/a/b", "/", map[string]string{"cg/a/b": "7", "cg/a": "5"})
	f(5, `0::/a\x2d/b`, `/a\134x2d`, map[string]string{"cg/b": "5"})
	f(5, "0::/a", "/a", map[string]string{"cg": "5", "cg/a": "1"})
	f(none, "0::/ab", "/a", map[string]string{"cg": "5"})
	f(none, "0::/../a", "/", map[string]string{"cg": "5"})
	f(none, "0::/a", "/", map[string]string{"cg/a": "max"})
	f(none, "9:memory:/a", "/", map[string]string{"cg": "5"})
}
