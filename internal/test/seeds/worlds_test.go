package seeds

import "testing"

func TestCount(t *testing.T) {
	count := func(times string, n, want int) {
		t.Helper()
		t.Setenv("BARNABAS_WORLDS", times)
		if got := Count(n); got != want {
			t.Errorf("Count(%d) with BARNABAS_WORLDS=%q: %d, want %d", n, times, got, want)
		}
	}
	count("", 1000, 1000/share)
	count("100", 1000, 100_000/share)
	count("0", 1000, 1000/share)
	count("many", 1000, 1000/share)
	count("", 1, 1)
	count("", 0, 0)
}
