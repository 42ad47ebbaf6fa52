//go:build integration

package dafka

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// A rehearsal that runs with production's settings must neither publish under its addresses nor acknowledge its records.
func TestRehearsalOfARestoreStaysOutOfTheMesh(t *testing.T) {
	t.Parallel()
	m, url := newProcessMesh(t, 0), "file://"+t.TempDir()
	options := []string{"remote.storage.url=" + url, "remote.storage.backup.interval.ms=1000"}
	b := m.withBroker(options...)
	topic := b.publishTopic("")
	topic.write(0, 0, 5)
	b.node.CLI().Run("topic create tiered -c remote.storage.enable=true")
	rehearsal := node.New(t, append(options, "dafka.enable=true", "dafka.config="+m.configFile())...)
	m.await("the backup is restored", func() bool {
		_, err := node.NewCLI(t).Try("cluster restore --read-only --from", url, "--data-dir", rehearsal.Data)
		return err == nil
	})
	b.node.Stop()
	rehearsal.Again()
	rehearsal.CLI().WithInput("rehearsed\n").Run("produce t")
	p := m.producer("sensors")
	m.publish(p, 0, 10)
	m.expectUnacked(p, 10)
	if log := rehearsal.Log(); !strings.Contains(log, "ignoring dafka.enable") {
		t.Errorf("the rehearsal logs %s", log)
	}
	rehearsal.Stop()

	b.node.Again()
	topic.write(5, 5, 10)
	b.flush(p)
	b.expectInKafka(p, 0, 10)
}
