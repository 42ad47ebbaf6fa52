package replicas

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// A clock that jumps by years and is corrected within an hour deletes no records. After that hour the new time
// applies.
func TestRetentionIgnoresClockJumpForAnHour(t *testing.T) {
	w := newFixture(t, vfs.NewMem(), "log.segment.bytes=1048576")
	w.start()
	w.create("time", 1, "retention.ms=86400000")
	w.mustAppend("time", 0, 500_000, 6)
	w.flush()
	d, right := w.disks[0], w.now
	f := func(now time.Time, deleted bool) {
		t.Helper()
		w.now = now
		d.runDue(nil)
		w.ok(d.retention.Check())
		if start := w.mustPartition("time", 0).Log().Start(); (start > 0) != deleted {
			t.Errorf("at %v the log starts at %d", now.Sub(right), start)
		}
	}
	f(right, false)
	wrong := right.AddDate(20, 0, 0)
	f(wrong, false)
	f(wrong.Add(59*time.Minute), false)
	f(right.Add(time.Hour), false)
	f(right.Add(time.Hour+time.Second), false)
	f(right.AddDate(-30, 0, 0), false) // A jump back and its correction delete nothing either.
	f(right.Add(time.Hour+2*time.Second), false)
	f(right.AddDate(5, 0, 0), false)
	for minutes := range 60 {
		f(right.AddDate(5, 0, 0).Add(time.Duration(minutes)*time.Minute), false)
	}
	f(right.AddDate(5, 0, 0).Add(61*time.Minute), true)
}
