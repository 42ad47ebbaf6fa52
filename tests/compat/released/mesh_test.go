//go:build integration

package released

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// mesh is a tower and a store, with the files of a durable producer and a consumer: DIR/store, DIR/producer and
// DIR/positions.
type mesh struct {
	t     *testing.T
	dir   string
	flags []string
	ctx   context.Context
	// program runs the commands. It is empty for the binary under test.
	program string
}

func newMesh(t *testing.T, dir string) *mesh {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	ports := node.FreePorts(t, 2)
	m := &mesh{t: t, dir: dir, ctx: ctx}
	m.flags = []string{"--pub", fmt.Sprintf("tcp://127.0.0.1:%d", ports[0]), "--sub", fmt.Sprintf("tcp://127.0.0.1:%d", ports[1])}
	m.start("tower")
	m.adoptProducer()
	return m
}

// adoptProducer makes an unpacked producer directory pass for the original, because a copy would take a random address. It also
// forgets its stores: the unpacked one has another ID, and after a reboot the producer would wait for the original.
func (m *mesh) adoptProducer() {
	name := filepath.Join(m.dir, "producer", "producer.json")
	if text, err := os.ReadFile(name); err == nil {
		if err := os.WriteFile(name, regexp.MustCompile(`,"birth":\d+|,"stores":\[.*?\]`).ReplaceAll(text, nil), 0o644); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *mesh) binary() string {
	if m.program != "" {
		return m.program
	}
	return node.Binary(m.t)
}

func (m *mesh) args(own []string) []string { return slices.Concat([]string{"dafka"}, own, m.flags) }

func (m *mesh) command(args ...string) *exec.Cmd {
	return exec.CommandContext(m.ctx, m.binary(), m.args(args)...)
}

// start starts a tower or a store, and returns what stops it.
func (m *mesh) start(args ...string) (stop func()) {
	m.t.Helper()
	server := node.StartCommand(m.t, exec.Command(m.binary(), m.args(args)...))
	server.AwaitReady(m.t)
	return server.Interrupt
}

func (m *mesh) startStore() (stop func()) {
	return m.start("store", "--data-dir", filepath.Join(m.dir, "store"))
}

// produce publishes as the existing durable producer, which also resends its unacknowledged records.
func (m *mesh) produce(topic, lines string, more ...string) error {
	cmd := m.command(append([]string{"produce", topic, "-o", "producer/dir=" + filepath.Join(m.dir, "producer")}, more...)...)
	cmd.Stdin = strings.NewReader(lines)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (m *mesh) consume(args ...string) string {
	m.t.Helper()
	out, err := m.command(append([]string{"consume", "letters"}, args...)...).Output()
	if err != nil {
		m.t.Fatalf("consume %v: %v: %s", args, err, out)
	}
	return string(out)
}

func (m *mesh) positions() string { return "--positions=" + filepath.Join(m.dir, "positions") }

func fillMesh(t *testing.T, dir string) {
	m := newMesh(t, dir)
	stop := m.startStore()
	if err := m.produce("letters", "one\ntwo\n\nfour\nfive\nsix\n"); err != nil {
		t.Fatal(err)
	}
	m.consume(m.positions(), "--from-beginning", "-n", "4")
	stop()
	if m.produce("letters", "seven\neight\n", "--timeout", "1s") == nil {
		t.Fatal("who has stored these?")
	}
}

func describeMesh(t *testing.T, dir string) string {
	m := newMesh(t, dir)
	m.startStore()
	if err := m.produce("letters", "nine\n"); err != nil {
		t.Fatal(err)
	}
	return "from the position:\n" + m.consume(m.positions(), "-n", "5") + "from the beginning:\n" + m.consume("--from-beginning", "--json", "-n", "9")
}
