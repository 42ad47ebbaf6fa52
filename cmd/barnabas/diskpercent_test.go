package main

import (
	"os/exec"
	"strings"
	"testing"
)

func TestDiskPercentEffect(t *testing.T) {
	d := dirStatus{DiskBytes: 100 << 30, DiskFreeBytes: 10 << 30, Bytes: 30 << 30}
	for limit, want := range map[int64]string{95: "", 90: "", 80: "deletes about 10", 50: "deletes ALL records"} {
		if got := diskPercentEffect(d, limit); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("limit %d: %q, want %q", limit, got, want)
		}
	}
}

// A script that lowers the limit gets a warning and is not asked. Raising it prints none.
func TestDiskPercentWarning(t *testing.T) {
	t.Parallel()
	address := runBroker(t, t.Cleanup, t.TempDir())
	f := func(value string, want ...string) {
		t.Helper()
		out, err := exec.Command("barnabas", "config", "set", "broker", "--default", diskPercentKey+"="+value, "--brokers", address).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "altered") || strings.Count(string(out), "warning:") != len(want) {
			t.Fatalf("%s: %s, %v", value, out, err)
		}
		for _, text := range want {
			if !strings.Contains(string(out), text) {
				t.Errorf("%s: no %q in %s", value, text, out)
			}
		}
	}
	f("1", "from -1 to 1 deletes the oldest records", "this immediately deletes ALL records")
	f("2")
	f("-1")
}
