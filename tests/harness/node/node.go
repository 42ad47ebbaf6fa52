// Package node starts the brokers and clusters of all black-box tests as users do: the built binary in its own process,
// on a port of 127.0.0.1.
// With BARNABAS_TEST_PEER=kafka it runs Apache Kafka instead, which validates the tests themselves.
// BARNABAS_TEST_BINARY names a binary to run instead of the one built from the tree.
//
// The package must not depend on what the tests request from the broker.
package node

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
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

	t       *testing.T
	dir     string
	options []string
	process *exec.Cmd
	log     *log
	peer    *kafka.Broker
}

// Peer reports whether Apache Kafka runs in place of Barnabas.
func Peer() bool { return os.Getenv("BARNABAS_TEST_PEER") == "kafka" }

// Start runs a broker with an empty data directory and settings (key=value),
// and stops it when the test ends.
func Start(t *testing.T, options ...string) *Node {
	t.Helper()
	n := New(t, options...)
	n.Again()
	return n
}

// New is like Start but does not start the broker. Call Again to start it.
func New(t *testing.T, options ...string) *Node {
	t.Helper()
	dir := t.TempDir()
	n := &Node{t: t, dir: dir, Data: filepath.Join(dir, "data"), options: options, log: &log{}}
	t.Cleanup(func() {
		if t.Failed() && n.process != nil {
			t.Logf("the broker's log ends with:\n%s", n.log.tail()) // The dump would displace it.
			n.log.reset()
			_ = n.process.Process.Signal(syscall.SIGQUIT)
			_ = n.process.Wait()
			n.process = nil
			t.Logf("the broker's goroutines:\n%s", n.log.tail())
			return
		}
		n.Stop()
		if t.Failed() {
			t.Logf("the broker's log ends with:\n%s", n.log.tail())
		}
	})
	return n
}

// Set replaces the broker's options, effective at its next start.
func (n *Node) Set(options ...string) { n.options = options }

// Again starts the broker on its old directory and port, after Stop or Kill.
func (n *Node) Again() {
	n.t.Helper()
	if Peer() {
		n.startPeer()
		return
	}
	n.awaitReady(n.launch())
}

// StartAll starts nodes that need each other for a quorum, and waits until all are ready.
func StartAll(nodes ...*Node) {
	outputs := make([]io.Reader, len(nodes))
	for i, n := range nodes {
		n.t.Helper()
		outputs[i] = n.launch()
	}
	for i, n := range nodes {
		n.awaitReady(outputs[i])
	}
}

// launch starts the process and returns its standard output.
func (n *Node) launch() io.Reader {
	n.t.Helper()
	file := n.Program
	if file == "" {
		file = Binary(n.t)
	}
	listen := n.Addr
	if listen == "" {
		listen = "127.0.0.1:0"
	}
	args := []string{"serve"}
	sets := func(key string) bool {
		return slices.ContainsFunc(n.options, func(o string) bool { return strings.HasPrefix(o, key+"=") })
	}
	if n.Config != "" {
		args = append(args, "--config", n.Config)
	}
	if n.Config == "" && !sets("listeners") {
		args = append(args, "--listen", listen)
	}
	if n.Config == "" && !sets("log.dirs") {
		args = append(args, "--data-dir", n.Data)
	}
	if !sets("http.listen") {
		args = append(args, "--http", "off")
	}
	for _, o := range n.options {
		args = append(args, "-o", o)
	}
	n.process = exec.Command(file, args...)
	n.process.Stderr = n.log
	out, err := n.process.StdoutPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	if err := n.process.Start(); err != nil {
		n.t.Fatal(err)
	}
	return out
}

// ready matches the line that serve prints once it accepts connections.
var ready = regexp.MustCompile(`ready on (\S+:\d+)`)

func (n *Node) awaitReady(out io.Reader) {
	n.t.Helper()
	addr := make(chan string, 1)
	go func() {
		defer close(addr)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			if m := ready.FindStringSubmatch(lines.Text()); m != nil {
				addr <- m[1]
			}
		}
	}()
	select {
	case a := <-addr:
		if a == "" {
			n.t.Fatalf("the broker ended: %v\n%s", n.process.Wait(), n.log.tail())
		}
		n.Addrs = strings.Split(a, ",")
		n.Addr = n.Addrs[0]
	case <-time.After(startStopTimeout):
		n.Kill()
		n.t.Fatalf("the broker is not ready after %v\n%s", startStopTimeout, n.log.tail())
	}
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

// Log returns the last 64 KiB of the broker's log.
func (n *Node) Log() string { return n.log.tail() }

// PID is the broker's process id, or 0 where Apache Kafka runs.
func (n *Node) PID() int {
	if n.process == nil {
		return 0
	}
	return n.process.Process.Pid
}

// CPU is the processor time that the broker has used since it was started.
func (n *Node) CPU() time.Duration {
	n.t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", n.PID()))
	if err != nil {
		n.t.Error(err)
		return 0
	}
	_, rest, _ := strings.Cut(string(stat), ") ") // The process name may contain any character.
	f := strings.Fields(rest)
	user, _ := strconv.ParseInt(f[11], 10, 64)
	system, _ := strconv.ParseInt(f[12], 10, 64)
	const tick = time.Second / 100 // USER_HZ, regardless of the kernel's tick rate.
	return time.Duration(user+system) * tick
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
	case n.process != nil:
		_ = n.process.Process.Signal(syscall.SIGTERM)
		late := time.AfterFunc(startStopTimeout, func() {
			n.t.Errorf("the broker did not stop within %v of SIGTERM", startStopTimeout)
			_ = n.process.Process.Signal(syscall.SIGQUIT) // Dump its goroutines.
		})
		if err := n.process.Wait(); err != nil {
			n.t.Errorf("the broker ended badly: %v", err)
		}
		late.Stop()
		n.process = nil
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
	case n.process != nil:
		_ = n.process.Process.Kill()
		_ = n.process.Wait() // The error only reports the kill.
		n.process = nil
	}
}

// log keeps the tail of a broker's output.
type log struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

const keptLog = 64 << 10

func (l *log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf.Write(b)
	if extra := l.buf.Len() - keptLog; extra > keptLog {
		l.buf.Next(extra)
	}
	return len(b), nil
}

func (l *log) reset() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.buf.Reset()
}

func (l *log) tail() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := l.buf.Bytes()
	return string(b[max(0, len(b)-keptLog):])
}
