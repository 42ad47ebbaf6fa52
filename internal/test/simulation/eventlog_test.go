package simulation

import (
	"regexp"
	"slices"
	"testing"
	"time"
)

func TestControllerLogsOfflinePartitionsAndRecovery(t *testing.T) {
	withMonitoredCluster(t, "isr", func(t *testing.T, c *Cluster, w *writer, log *capturedLog) {
		w.createAssigned(t, c.seeds[0], "single", 1, 3)
		time.Sleep(time.Second)
		expect := func(when string, want ...string) {
			t.Helper()
			text := log.take()
			got := regexp.MustCompile(`msg="(partitions are offline|partitions are back|broker is back|broker is in sync).*`).FindAllString(text, -1)
			if len(got) != len(want) || slices.ContainsFunc(want, func(w string) bool { return !regexp.MustCompile(w).MatchString(text) }) {
				t.Errorf("%s: want %q, got %q", when, want, got)
			}
		}
		expect("healthy")
		c.nodes[2].crash(kill, 0)
		time.Sleep(time.Minute)
		must(t, w.produceToEach())
		expect("node down", `WARN msg="partitions are offline.*count=1 partitions=single-0`)
		c.nodes[2].start(2)
		must(t, c.nodes[2].await())
		time.Sleep(time.Minute)
		expect("node back", `broker is back.*node=3`, `partitions are back.*partitions=single-0`, `broker is in sync.*node=3`)
	})
}
