//go:build integration

package alerts

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestDafkaAlertsFireOnRealFaults(t *testing.T) {
	node.Tool(t, "prometheus")
	if !node.OwnNetwork(t) {
		return
	}
	p := startPrometheus(t, "alerts-dafka.yml", "dafka", []string{metricsAddress(1), metricsAddress(2), metricsAddress(3)})
	start := func(id int, args ...string) *node.Command {
		c := node.StartCommand(t, exec.Command(node.Binary(t), append(append([]string{"dafka"}, args...), "--http", metricsAddress(id))...))
		c.AwaitReady(t)
		return c
	}
	large, small := t.TempDir(), t.TempDir()
	node.MountTmpfs(t, small, "20m")
	start(1, "tower")
	second, third := start(2, "store", "--data-dir", large), start(3, "store", "--data-dir", small)
	node.NewCLI(t).WithInput("one\n").Run("dafka produce letters --min-acks 2")
	p.expectQuiet()

	p.expectFiring(func() {
		node.NewCLI(t).WithInput(strings.Repeat(strings.Repeat("x", 1000)+"\n", 25_000)).Run("dafka produce parcels")
	}, at(3, "DafkaStoreRefuses"), at(3, "DafkaLag"))
	p.expectFiring(func() {
		// A clean stop writes the indexes, for which the failed append may have left no room.
		must(t, syscall.Mount("", small, "", syscall.MS_REMOUNT, "size=200m"))
		third.Interrupt()
		second.Interrupt()
		segment := large + "/letters-0/00000000000000000000.log"
		data, err := os.ReadFile(segment)
		must(t, err)
		must(t, os.WriteFile(segment, bytes.Replace(data, []byte("one"), []byte("two"), 1), 0o644))
		start(2, "store", "--data-dir", large)
	}, at(3, "DafkaNodeDown"), at(2, "DafkaDamage"), at(2, "DafkaCopiesMissing"))
	p.expectAllFired()
}
