package partition

import (
	"math"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/record"
)

func TestTimestampLimitsAllowEveryPossibleTime(t *testing.T) {
	now, cfg := time.Unix(1_800_000_000, 0), &config.Topic{TimestampBefore: time.Hour, TimestampAfter: time.Hour}
	f := func(local, expiry, latest, wantBefore, wantAfter time.Duration) {
		t.Helper()
		times := clustertime.Times{Expiry: now.Add(expiry), Now: now, Latest: now.Add(latest)}
		p := &Partition{clock: func() clustertime.Times { return times }}
		o := p.checkOptions(nil, cfg, now.Add(local))
		if o.Now != now.UnixMilli() || o.TimestampBefore != wantBefore.Milliseconds() || o.TimestampAfter != wantAfter.Milliseconds() {
			t.Errorf("got %+v", o)
		}
	}
	const h = time.Hour
	f(time.Millisecond, 0, 0, h, h)
	f(-9*h, 0, 0, 10*h, h)
	f(9*h, 0, 0, h, 10*h)
	f(0, -2*h, 3*h, 3*h, 4*h)
}

func TestClusterTimeIsReadOnlyIfTheLocalClockRejectsABatch(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	cfg := &config.Topic{TimestampBefore: math.MaxInt64, TimestampAfter: time.Hour, MaxMessageBytes: 1000}
	f := func(local, stamped time.Duration, wantRead, wantValid bool) {
		t.Helper()
		builder, isRead := record.NewBuilder(record.BuilderOptions{}), false
		if err := builder.Add(record.Record{Timestamp: now.Add(stamped).UnixMilli()}); err != nil {
			t.Fatal(err)
		}
		_, b, err := builder.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		p := &Partition{clock: func() clustertime.Times { isRead = true; return clustertime.Times{Expiry: now, Now: now, Latest: now} }}
		if _, err := record.Check(b, p.checkOptions(b, cfg, now.Add(local))); isRead != wantRead || (err == nil) != wantValid {
			t.Errorf("cluster time read: %t, error: %v", isRead, err)
		}
	}
	f(0, time.Hour, false, true)
	f(0, time.Hour+time.Millisecond, true, false)
	f(-9*time.Hour, 0, true, true)
	f(9*time.Hour, 0, false, true)
}
