package commitlog

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

// doubtingLog returns a log whose cluster time is uncertain by a day, and a local time that is a year ahead. The file
// system's clock shows 1970.
func doubtingLog(t *testing.T) (_ *Log, _ *clustertime.Times, local time.Time) {
	times := &clustertime.Times{Expiry: testNow, Now: testNow, Latest: testNow.Add(24 * time.Hour)}
	return mustOpen(t, vfs.NewMem(), Options{Clock: func() clustertime.Times { return *times }}), times, testNow.AddDate(1, 0, 0)
}

func TestRecordsWithoutTimestampsExpireByClusterTime(t *testing.T) {
	l, times, local := doubtingLog(t)
	mustAppend(t, l, makeBatch(1, 20, record.NoTimestamp, 1), 1)
	r := Retention{Age: time.Hour, Limit: l.End()}
	for want := range 2 {
		*times = times.Add(24 * time.Hour)
		rollErr := l.RollExpired(local, r)
		if n, err := l.Retain(local, r); n != want || err != nil || rollErr != nil {
			t.Errorf("on day %d, %d segments expire: %v, %v", want+1, n, rollErr, err)
		}
	}
}

func TestTombstonesExpireByClusterTime(t *testing.T) {
	l, times, local := doubtingLog(t)
	put(t, l, "deleted", "other=v")
	for day, isKept := range []bool{true, true, false} {
		if mustClean(t, l, at(local)); strings.Contains(contents(t, l), "deleted") != isKept {
			t.Errorf("on day %d, the log has %s", day, contents(t, l))
		}
		*times = times.Add(24 * time.Hour)
	}
}
