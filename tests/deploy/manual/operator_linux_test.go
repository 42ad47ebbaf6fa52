//go:build integration

package manual

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// commandTimeout ends a command that hangs.
const commandTimeout = 3 * time.Minute

// operator is a shell session on a machine that reaches all nodes.
type operator struct {
	t       *testing.T
	dir     string
	env     []string
	nodes   map[int]*node.Node
	started []*os.Process
}

// steps replaces or surrounds the commands that contain a key, for what a page leaves to the reader or to systemd.
type steps map[string]func(c command)

// newOperator returns nil in the outer process, after the test has run in its own namespaces.
func newOperator(t *testing.T) *operator {
	t.Parallel()
	if !node.OwnNetwork(t) {
		return nil
	}
	o := &operator{t: t, dir: t.TempDir(), nodes: map[int]*node.Node{}}
	hosts := "127.0.0.1 localhost\n"
	for _, id := range []int{1, 2, 3, 4, 5, 6, 12, 13, 14} {
		node.AddLoopbackAddresses(t, fmt.Sprint("10.0.0.", id))
		hosts += fmt.Sprintf("10.0.0.%d kafka-%[1]d.example.com\n", id)
	}
	node.ReplaceFile(t, "/etc/hosts", hosts)
	must(t, os.Symlink(node.Binary(t), filepath.Join(o.dir, "barnabas")))
	o.env = []string{"PATH=" + o.dir + ":" + os.Getenv("PATH"), "HOME=" + o.dir, "TMPDIR=" + o.dir}
	for _, variable := range os.Environ() { // With tools/later, openssl needs the same date as the nodes.
		if strings.HasPrefix(variable, "LD_PRELOAD=") || strings.HasPrefix(variable, "FAKETIME") {
			o.env = append(o.env, variable)
		}
	}
	return o
}

// follow runs the commands of a section in order.
func (o *operator) follow(page, heading string, special steps) {
	o.t.Helper()
	used := map[string]bool{}
	for _, c := range o.section(page, heading).commands {
		step := o.run
		for key, replacement := range special {
			if strings.Contains(c.line, key) {
				step, used[key] = replacement, true
			}
		}
		step(c)
	}
	if len(used) != len(special) {
		o.t.Fatalf("%s, %s: only these steps matched a command: %v", page, heading, used)
	}
}

func (o *operator) section(page, heading string) *section {
	o.t.Helper()
	s := readPage(o.t, page)[heading]
	if s == nil {
		o.t.Fatalf("%s has no section %q", page, heading)
	}
	return s
}

// run runs a command. It must succeed, unless the page shows an error.
func (o *operator) run(c command) {
	o.t.Helper()
	if variable, ok := strings.CutPrefix(c.line, "export "); ok {
		o.env = append(o.env, variable)
		return
	}
	if mask, ok := strings.CutPrefix(c.line, "umask "); ok { // The test has its own process, from which the shells inherit it.
		bits, err := strconv.ParseInt(mask, 8, 0)
		must(o.t, err)
		syscall.Umask(int(bits))
		return
	}
	if strings.HasPrefix(c.line, "sudo ") {
		o.t.Fatalf("%s: the test needs a step in its place", c.line)
	}
	out, err := o.output(c.line)
	if err != nil && strings.Contains(out, "add --yes to confirm") { // The reader has a terminal, and answers the question.
		line, _, _ := strings.Cut(c.line, " #")
		out, err = o.output(line + " --yes")
	}
	if (err != nil) != strings.HasPrefix(c.output, "barnabas: ") && !findsOnlyAFullHostDisk(out) {
		o.t.Fatalf("%s: %v\n%s", c.line, err, out)
	}
	for _, pattern := range expectedOutput(c.output) {
		if !pattern.MatchString(out) {
			o.t.Fatalf("%s printed\n%s\nbut the page shows\n%s", c.line, out, c.output)
		}
	}
}

// findsOnlyAFullHostDisk reports whether out is from a doctor command that failed only because the host's disk is nearly full.
func findsOnlyAFullHostDisk(out string) bool {
	full := regexp.MustCompile(`(?m)^CHANGE +(disk space |.*the disk of .* is \d+% full)`).FindAllString(out, -1)
	return len(full) > 0 && len(full) == strings.Count(out, "CHANGE ")
}

// sh runs a command that is not on a page.
func (o *operator) sh(line string) {
	o.t.Helper()
	o.run(command{line: line})
}

func (o *operator) output(line string) (string, error) {
	ctx, cancel := context.WithTimeout(o.t.Context(), commandTimeout)
	defer cancel()
	began := time.Now()
	out, err := o.shell(ctx, line).CombinedOutput()
	o.t.Logf("%5.1fs %s", time.Since(began).Seconds(), line)
	return string(out), err
}

func (o *operator) shell(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", line)
	cmd.Dir, cmd.Env, cmd.WaitDelay = o.dir, o.env, time.Second
	return cmd
}

// await repeats a command until its output contains want, whatever its exit code.
func (o *operator) await(line, want string) {
	o.t.Helper()
	for end := time.Now().Add(commandTimeout); ; time.Sleep(200 * time.Millisecond) {
		out, _ := o.output(line)
		if strings.Contains(out, want) {
			return
		}
		if time.Now().After(end) {
			o.t.Fatalf("%s never printed %q:\n%s", line, want, out)
		}
	}
}

// start runs a command that does not end by itself, until it has printed want. It returns the output so far, and a
// function that interrupts the command.
func (o *operator) start(line, want string) (printed string, stop func()) {
	o.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cmd := o.shell(ctx, "exec "+line+" 2>&1")
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, time.Minute
	out, err := cmd.StdoutPipe()
	must(o.t, err)
	must(o.t, cmd.Start())
	o.started = append(o.started, cmd.Process)
	stop = func() { cancel(); _ = cmd.Wait() } // The error only reports the interrupt.
	o.t.Cleanup(stop)
	defer time.AfterFunc(commandTimeout, cancel).Stop()
	for lines := bufio.NewScanner(out); !strings.Contains(printed, want); printed += lines.Text() + "\n" {
		if !lines.Scan() {
			o.t.Fatalf("%s ended without printing %q:\n%s", line, want, printed)
		}
	}
	go func() { _, _ = io.Copy(io.Discard, out) }()
	return printed, stop
}

// settings returns a node's settings in the cluster without security, followed by further ones that are written for node 1.
func (o *operator) settings(id int, ofNode1 ...string) (adapted []string) {
	keystore := fmt.Sprintf("%s/node%d.pem", o.dir, id)
	for _, s := range slices.Concat(o.section("deploy.md", "Deploy without security").settings, ofNode1) {
		adapted = append(adapted, forNode(id, strings.Replace(s, "/etc/barnabas/broker.pem", keystore, 1)))
	}
	return adapted
}

// forNode adapts the settings that a page gives for node 1 to another node. All nodes share one network stack, so
// each listens on its own address instead of 0.0.0.0.
func forNode(id int, ofNode1 string) string {
	own := strings.NewReplacer("node.id=1", fmt.Sprint("node.id=", id), "broker.rack=a", fmt.Sprintf("broker.rack=%c", 'a'+id-1),
		"0.0.0.0", fmt.Sprint("10.0.0.", id), "://10.0.0.1:", fmt.Sprintf("://10.0.0.%d:", id), "kafka-1", fmt.Sprint("kafka-", id))
	return own.Replace(ofNode1)
}

// inDataDir returns a command that uses a node's directory in place of the packaged one.
func inDataDir(c command, n *node.Node) command {
	return command{strings.ReplaceAll(c.line, "/var/lib/barnabas", n.Data), c.output}
}
