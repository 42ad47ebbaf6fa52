//go:build integration

package alerts

import (
	"os/exec"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// promtool evaluates the shipped rules, with their real durations, on series that each file describes.
func TestRulesInVirtualTime(t *testing.T) {
	for _, name := range []string{"event-counters", "kafka-values", "job-names", "connectors"} {
		t.Run(name, func(t *testing.T) {
			out, err := exec.Command(node.Tool(t, "promtool"), "test", "rules", "testdata/"+name+".yml").CombinedOutput()
			if err != nil {
				t.Errorf("promtool: %v\n%s", err, out)
			}
		})
	}
}
