package quota

import (
	"testing"
	"time"
)

func TestPace(t *testing.T) {
	var p Pacer
	now := time.Unix(1e9, 0)
	f := func(what string, rate int64, want time.Duration) {
		t.Helper()
		if got := p.Wait(rate, now); got != want {
			t.Errorf("%s: %v, want %v", what, got, want)
		}
	}
	f("at first", 100, 0)
	p.Spend(50, now)
	f("half a second's work", 100, time.Second/2)
	p.Spend(500, now)
	f("far ahead", 100, time.Second)
	now = now.Add(5*time.Second + time.Second/4)
	f("nearly due", 100, time.Second/4)
	f("another rate", 200, 0)
	f("none at all", 0, time.Second)
	now = now.Add(time.Hour)
	f("still none", 0, time.Second)
	f("again", 100, 0)
	p.Spend(10, now)
	f("rest is not saved up", 100, time.Second/10)
}
