package main

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// process is a command that runs beside the test.
type process struct {
	*exec.Cmd
	out, errs *bufio.Reader
	closeOut  func() error
}

func (p *process) wait(t *testing.T) (rest string) {
	t.Helper()
	out, err := io.ReadAll(p.out)
	if err != nil {
		t.Error(err)
	}
	_ = p.Wait()
	return string(out)
}

// start runs a command of ours at a broker.
func start(t *testing.T, address string, args ...string) *process {
	t.Helper()
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	p := &process{Cmd: exec.CommandContext(t.Context(), path, append(args, "-b", address)...)}
	out, err := p.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	errs, err := p.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.out, p.errs, p.closeOut = bufio.NewReader(out), bufio.NewReader(errs), out.Close
	return p
}

func firstLine(t *testing.T, r *bufio.Reader) string {
	t.Helper()
	s, err := r.ReadString('\n')
	if err != nil {
		t.Fatalf("%q, %v", s, err)
	}
	return strings.TrimSuffix(s, "\n")
}

func write(t *testing.T, address, topic, text string) {
	t.Helper()
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, "produce", topic, "-b", address)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// TestGroupWaits: a member without partitions says so and waits. One whose reader
// goes away leaves the group at once, and what nobody read is the next one's.
func TestGroupWaits(t *testing.T) {
	address := runBroker(t, t.Cleanup, t.TempDir())
	write(t, address, "letters", "one\ntwo\n")
	first := start(t, address, "consume", "letters", "--group", "readers", "--from-beginning", "--follow")
	if a, b := firstLine(t, first.out), firstLine(t, first.out); a != "one" || b != "two" {
		t.Fatalf("%q, %q", a, b)
	}
	second := start(t, address, "consume", "letters", "--group", "readers", "--from-beginning")
	if said := firstLine(t, second.errs); !strings.Contains(said, "all partitions are assigned to other members of group readers") {
		t.Errorf("said %q", said)
	}
	if err := first.closeOut(); err != nil {
		t.Fatal(err)
	}
	write(t, address, "letters", "three\n")
	if got := second.wait(t); got != "three\n" || second.ProcessState.ExitCode() != 0 {
		t.Errorf("%q, %v", got, second.ProcessState)
	}
	_ = first.Wait()
	if s, ok := first.ProcessState.Sys().(syscall.WaitStatus); !ok || s.Signal() != syscall.SIGPIPE {
		t.Errorf("the first ended with %v", first.ProcessState)
	}
}

// TestGroupShares: two members share the partitions, by either protocol, and each
// record is read once.
func TestGroupShares(t *testing.T) {
	f := func(flags ...string) {
		t.Helper()
		address := runBroker(t, t.Cleanup, t.TempDir(), append(flags, "-o", "num.partitions=2")...)
		write(t, address, "letters", "0\n")
		member := func() *process {
			return start(t, address, "consume", "letters", "--group", "readers", "--from-beginning", "--follow")
		}
		first := member()
		seen := []string{firstLine(t, first.out)}
		second := member()
		came := make(chan string)
		go func() {
			s, _ := second.out.ReadString('\n')
			came <- strings.TrimSpace(s)
		}()
		want := []string{"0"}
		for shared := false; !shared; {
			// Each goes to one of the partitions; the second gets one at last.
			n := strconv.Itoa(len(want))
			write(t, address, "letters", n+"\n")
			want = append(want, n)
			select {
			case s := <-came:
				seen, shared = append(seen, s), true
			default:
			}
		}
		for _, p := range []*process{second, first} { // The first takes over what is left.
			if err := p.Process.Signal(os.Interrupt); err != nil {
				t.Error(err)
			}
			seen = append(seen, strings.Fields(p.wait(t))...)
		}
		last := start(t, address, "consume", "letters", "--group", "readers", "--from-beginning")
		seen = append(seen, strings.Fields(last.wait(t))...)
		slices.Sort(want)
		if slices.Sort(seen); !slices.Equal(seen, want) {
			t.Errorf("%q: read %q of %q", flags, seen, want)
		}
	}
	f()
	f("-o", "group.coordinator.rebalance.protocols=classic")
}

// TestAwaitTopic: who waits for new records waits for their topic, too, and gets
// the first of them.
func TestAwaitTopic(t *testing.T) {
	address := runBroker(t, t.Cleanup, t.TempDir())
	p := start(t, address, "consume", "letters", "-n", "1")
	if said := firstLine(t, p.errs); !strings.Contains(said, "topic letters does not exist yet: waiting for it") {
		t.Errorf("said %q", said)
	}
	write(t, address, "letters", "one\ntwo\n")
	if got := p.wait(t); got != "one\n" || p.ProcessState.ExitCode() != 0 {
		t.Errorf("%q, %v", got, p.ProcessState)
	}
}

// TestTopicGoes: who follows a topic that is deleted ends, and not as if nothing more were
// written.
func TestTopicGoes(t *testing.T) {
	address := runBroker(t, t.Cleanup, t.TempDir())
	write(t, address, "letters", "one\n")
	p := start(t, address, "consume", "letters", "--from-beginning", "--follow")
	if got := firstLine(t, p.out); got != "one" {
		t.Fatalf("%q", got)
	}
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(path, "topic", "delete", "letters", "--yes", "-b", address).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if said := firstLine(t, p.errs); !strings.Contains(said, "deleted while it was read") {
		t.Errorf("said %q", said)
	}
	if p.wait(t); p.ProcessState.ExitCode() != exitFailure {
		t.Errorf("ended with %v", p.ProcessState)
	}
}
