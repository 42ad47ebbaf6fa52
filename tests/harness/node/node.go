// Package node starts the brokers and clusters of all black-box tests as users do: the built binary in its own process,
// on a port of 127.0.0.1.
// With BARNABAS_TEST_PEER=kafka it runs Apache Kafka instead, which validates the tests themselves.
// BARNABAS_TEST_BINARY names a binary to run instead of the one built from the tree.
//
// The package must not depend on what the tests request from the broker.
package node

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// startStopTimeout is the timeout for a broker to start or stop on a busy machine.
const startStopTimeout = time.Minute

// Node is a broker that can be restarted.
type Node struct {
	Addr  string   // host:port, the same after each start.
	Addrs []string // All listeners, in order. Not set for Apache Kafka.
	Data  string   // Its data directory: one directory per partition in it.
	// Program is the binary that the next start runs; "" is the one under test.
	Program string
	// Config is a server.properties with the listeners and data directories, or "".
	Config string
	// Flags are further flags of "barnabas serve".
	Flags []string
	// Namespace, if not nil, is the network namespace in which the node starts.
	Namespace interface{ Do(func() error) error }
	// Wrap, if not nil, changes the command of each start, for example to run it in a cgroup.
	Wrap func(*exec.Cmd) *exec.Cmd
	// Timeout, if not 0, replaces the minute that the broker has to start or stop.
	Timeout time.Duration

	t       T
	dir     string
	options []string
	process process.Process
	running bool
	peer    *kafka.Broker
	java    []string // The command line that SetKafka has prepared.
}

// Peer reports whether Apache Kafka runs in place of Barnabas.
func Peer() bool { return os.Getenv("BARNABAS_TEST_PEER") == "kafka" }

// Start runs a broker with an empty data directory and settings (key=value),
// and stops it when the test ends.
func Start(t T, options ...string) *Node {
	t.Helper()
	n := New(t, options...)
	n.Again()
	return n
}

// New is like Start but does not start the broker. Call Again to start it.
func New(t T, options ...string) *Node {
	t.Helper()
	dir := t.TempDir()
	n := &Node{t: t, dir: dir, Data: filepath.Join(dir, "data"), options: options}
	t.Cleanup(func() {
		if t.Failed() && n.running {
			t.Logf("the broker's log ends with:\n%s", n.Log()) // The dump would displace it.
			n.process.Log.Reset()
			n.process.Dump()
			n.running = false
			t.Logf("the broker's goroutines:\n%s", n.Log())
			return
		}
		n.Stop()
		if t.Failed() {
			t.Logf("the broker's log ends with:\n%s", n.Log())
		}
	})
	return n
}

// Set replaces the broker's options, effective at its next start.
func (n *Node) Set(options ...string) { n.options = options }

// SetProperties replaces the broker's server.properties, effective at its next start. The text must have the listeners.
// The data directory is Data, unless the text sets log.dirs.
func (n *Node) SetProperties(text string) {
	n.t.Helper()
	if !strings.Contains("\n"+text, "\nlog.dirs") {
		text = "log.dirs=" + n.Data + "\n" + text
	}
	n.Config = filepath.Join(n.dir, "server.properties")
	must(n.t, os.WriteFile(n.Config, []byte(text), 0o600))
}

// SetKafka makes the node run Apache Kafka with a server.properties, in place of its program and options. It formats the
// data directory. The caller must set Addr.
func (n *Node) SetKafka(jvm kafka.JVM, properties string) {
	n.t.Helper()
	cmd, err := jvm.Prepare(n.dir, properties)
	must(n.t, err)
	n.java = cmd.Args
}

// Restart stops the broker if it is running, and starts it again.
func (n *Node) Restart() {
	n.t.Helper()
	n.Stop()
	n.Again()
}

// Again starts the broker on its old directory and port, after Stop or Kill.
func (n *Node) Again() {
	n.t.Helper()
	if Peer() {
		n.startPeer()
		return
	}
	StartAll(n)
}

// StartAll starts nodes that need each other for a quorum, and waits until all are ready.
func StartAll(nodes ...*Node) {
	for _, n := range nodes {
		n.t.Helper()
		n.Launch()
	}
	for _, n := range nodes {
		n.awaitReady()
	}
}

func (n *Node) command() *exec.Cmd {
	n.t.Helper()
	if n.java != nil {
		return exec.Command(n.java[0], n.java[1:]...)
	}
	file := n.Program
	if file == "" {
		file = Binary(n.t)
	}
	serve := Serve{Addr: n.Addr, Data: n.Data, Config: n.Config, Options: n.options}
	if serve.Addr == "" && serve.usesAddr() { // Another test could get an ephemeral port while this node is down.
		serve.Addr = FreeAddr(n.t)
	}
	return exec.Command(file, append(serve.Args(), n.Flags...)...)
}

// Launch starts the broker without waiting until it is ready.
func (n *Node) Launch() {
	n.t.Helper()
	cmd := n.command()
	if n.Wrap != nil {
		cmd = n.Wrap(cmd)
	}
	start := func() error { return n.process.Start(cmd) }
	if n.Namespace != nil {
		must(n.t, n.Namespace.Do(start))
	} else {
		must(n.t, start())
	}
	n.running = true
}

func (n *Node) awaitReady() {
	n.t.Helper()
	if n.java != nil {
		must(n.t, n.process.AwaitListener(n.Addr, n.timeout()))
		return
	}
	addrs, err := n.process.AwaitReady(n.timeout())
	if err != nil {
		n.running = false
		n.t.Fatal(err)
	}
	n.Addr, n.Addrs = addrs[0], addrs
}

func (n *Node) startPeer() {
	n.t.Helper()
	ports := FreePorts(n.t, 2)
	if n.Addr != "" {
		fmt.Sscanf(n.Addr, "127.0.0.1:%d", &ports[0])
	}
	var err error
	if n.peer, err = kafka.Start(n.dir, ports[0], kafka.Properties(n.dir, ports[0], ports[1], n.options...)); err != nil {
		n.t.Fatal(err)
	}
	n.Addr = n.peer.Addr
}

func (n *Node) timeout() time.Duration { return cmp.Or(n.Timeout, startStopTimeout) }

func (n *Node) isRunning() bool { return n.running || n.peer != nil }

// Log returns the last 64 KiB of the broker's log.
func (n *Node) Log() string { return n.process.Log.String() }

// PID is the broker's process id, or 0 if it is down or [Peer] is true.
func (n *Node) PID() int {
	if !n.running {
		return 0
	}
	return n.process.PID()
}

// Signal sends a signal to the broker, and does not wait for its effect.
func (n *Node) Signal(s os.Signal) { n.process.Signal(s) }

// Pause returns when the broker has stopped running, until it gets SIGCONT.
func (n *Node) Pause() {
	n.t.Helper()
	must(n.t, n.process.Pause(time.Minute))
}

// CPU is the processor time that the broker has used since it was started.
func (n *Node) CPU() time.Duration {
	n.t.Helper()
	stat, err := process.ReadStat(n.PID())
	if err != nil {
		n.t.Error(err)
	}
	return stat.CPU()
}

// Stop asks the broker to end, with SIGTERM, and waits for it.
func (n *Node) Stop() {
	n.t.Helper()
	switch {
	case n.peer != nil:
		if err := n.peer.Stop(); err != nil {
			n.t.Error(err)
		}
		n.peer = nil
	case n.running:
		if err := n.process.Stop(n.timeout()); err != nil && n.java == nil { // Java exits with a nonzero status after SIGTERM.
			n.t.Errorf("the broker ended badly: %v", err)
		}
		n.running = false
	}
}

// Kill ends the broker at once, as kill -9 does.
func (n *Node) Kill() {
	n.t.Helper()
	switch {
	case n.peer != nil:
		if err := n.peer.Kill(); err != nil {
			n.t.Error(err)
		}
		n.peer = nil
	case n.running:
		_ = n.process.Kill() // A fault that the test has injected may have ended it.
		n.running = false
	}
}
