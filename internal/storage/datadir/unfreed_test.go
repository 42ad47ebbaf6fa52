package datadir

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Each file system starts 10 MiB above its limit and takes 1 MiB of appends a second, for five minutes.
func TestUnfreedStopsOnlyIfSpaceNeverComes(t *testing.T) {
	const mib, seconds = 1 << 20, 300
	for _, c := range []struct {
		name string
		// free applies the removal of files to the usage, every delay seconds or, if that is 0, at once.
		free  func(u *vfs.Usage, bytes int64)
		delay int
		stops bool
	}{
		{name: "ext4", free: func(u *vfs.Usage, n int64) { u.Used -= n }},
		{name: "compression", free: func(u *vfs.Usage, n int64) { u.Used -= n / 10 }},
		{name: "Btrfs", free: func(u *vfs.Usage, n int64) { u.Used -= n }, delay: 30},
		{name: "hard links", free: func(*vfs.Usage, int64) {}, stops: true},
		{name: "ZFS snapshot", free: func(u *vfs.Usage, n int64) { u.Used, u.Total = u.Used-n, u.Total-n }, delay: 5, stops: true},
	} {
		var f Unfreed
		u, now := vfs.Usage{Used: 80_000 * mib, Total: 100_000 * mib}, time.Unix(1, 0)
		wantUnused := unused(u) + 10*mib
		var deleted, removed int64
		var pause, overdue bool
		for second := 1; second <= seconds; second++ {
			if now, u.Used = now.Add(time.Second), u.Used+mib; c.delay > 0 && second%c.delay == 0 {
				c.free(&u, removed)
				removed = 0
			}
			for f.Observe(u); unused(u) < wantUnused; deleted += mib {
				if pause, overdue = f.Check(wantUnused-unused(u), u, now); pause {
					break
				}
				before := u
				if removed += mib; c.delay == 0 {
					c.free(&u, mib)
				}
				f.Deleted(mib, 0, before, u)
			}
			if overdue && !c.stops {
				t.Fatalf("%s: stopped after %d s", c.name, second)
			}
		}
		if limit := (10 + int64(FreeingTimeout.Seconds()) + 1) * mib; c.stops && (!overdue || deleted > limit) {
			t.Errorf("%s: deleted %d MiB, overdue=%v", c.name, deleted/mib, overdue)
		}
		if c.name == "Btrfs" && deleted > (10+seconds+2)*mib {
			t.Errorf("%s: deleted %d MiB, more than was written", c.name, deleted/mib)
		}
	}
}
