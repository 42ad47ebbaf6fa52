package background

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/quota/ratelimit"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

func TestBackgroundPassYieldsToProducersWithoutFsync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		var policy iosched.Policy
		required := int64(5000)
		pause := func(worked time.Duration, debt iosched.Debt) time.Duration { return policy.Pause(worked, debt) }
		limiter := &ratelimit.Limiter{Rate: func() int64 { return 1e12 }, Burst: MaxBurst}
		p := Pass{Limiter: limiter, Pause: pause, Required: func() int64 { return required }}
		expect := func(what string, work, want time.Duration) {
			t.Helper()
			began := time.Now()
			for range 10 {
				time.Sleep(work)
				if err := p.Pace(t.Context(), 1000); err != nil {
					t.Fatal(err)
				}
			}
			if got := time.Since(began); got != want {
				t.Errorf("%s: ten pieces took %v, want %v", what, got, want)
			}
		}
		p.Begin()
		expect("alone", ms, 10*ms)
		policy.Advance(time.Now(), time.Now())
		expect("beside producers", ms, 40*ms)
		expect("after waiting for the disk", 100*ms, 1500*ms)
		required += 8500
		expect("behind the producers for eight pieces", ms, 16*ms)
		required += 1e6
		p.Begin()
		expect("in a new pass", ms, 40*ms)
	})
}
