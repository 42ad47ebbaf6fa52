package machine

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The process writes until the moment at which it leaves the network, and also afterwards.
func TestWhatSurvivesACrash(t *testing.T) {
	const seeds = 20
	survivals := func(how Failure, name string) (n int) {
		for seed := range uint64(seeds) {
			var run *Run
			create := func(name string) {
				if _, err := run.FS(nil).Create(name); err != nil {
					t.Fatal(err)
				}
			}
			run = Start(vfs.NewMem(), seed, func(Failure) { create("/unsynced") })
			disk := run.Crash(how, 0)
			create("/late")
			if _, err := disk.Stat(name); err == nil {
				n++
			}
		}
		return n
	}
	killed, late, withoutPower := survivals(Kill, "/unsynced"), survivals(Kill, "/late"), survivals(PowerFailure, "/unsynced")
	if killed != seeds || late != 0 || withoutPower == seeds {
		t.Errorf("an unsynced file survived %d kills and %d power failures, and a late one %d kills", killed, withoutPower, late)
	}
}
