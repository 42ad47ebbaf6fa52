package phrase

import (
	"testing"
	"time"
)

func TestDurationIsCompact(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "1s", 3 * time.Second: "3s", 59 * time.Second: "59s", time.Minute - time.Millisecond: "1m", 100 * time.Second: "2m",
		10 * time.Minute: "10m", time.Hour: "1h", 90 * time.Minute: "1h30m",
	} {
		if got := Duration(d); got != want {
			t.Errorf("%v: got %q, want %q", d, got, want)
		}
	}
}
