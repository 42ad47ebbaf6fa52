package partition

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
)

func TestTimestampLimitsAllowEveryPossibleTime(t *testing.T) {
	now, cfg := time.Unix(1_800_000_000, 0), &config.Topic{TimestampBefore: time.Hour, TimestampAfter: time.Hour}
	f := func(local, expiry, latest, wantBefore, wantAfter time.Duration) {
		t.Helper()
		times := clustertime.Times{Expiry: now.Add(expiry), Now: now, Latest: now.Add(latest)}
		p := &Partition{clock: func() clustertime.Times { return times }}
		o := p.checkOptions(cfg, now.Add(local))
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
