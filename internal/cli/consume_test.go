package cli_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/cli/recordcmd"
)

// runningCommand is a command that runs concurrently with the test.
type runningCommand struct {
	*exec.Cmd
	out, errs *bufio.Reader
	closeOut  func() error
}

func (p *runningCommand) wait(t *testing.T) (rest string) {
	t.Helper()
	out, err := io.ReadAll(p.out)
	if err != nil {
		t.Error(err)
	}
	_ = p.Wait()
	return string(out)
}

// startCommand starts a barnabas command against a broker.
func startCommand(t *testing.T, address string, args ...string) *runningCommand {
	t.Helper()
	path, err := exec.LookPath("barnabas")
	if err != nil {
		t.Fatal(err)
	}
	p := &runningCommand{Cmd: exec.CommandContext(t.Context(), path, append(args, "-b", address)...)}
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

func produceLines(t *testing.T, address, topic, text string) {
	t.Helper()
	if out, err := inProcess(t, "produce", topic, "-b", address).withInput(text).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// frequentHeartbeats make the members of a consumer group notice a new assignment quickly.
var frequentHeartbeats = []string{"-o", "group.consumer.min.heartbeat.interval.ms=200", "-o", "group.consumer.heartbeat.interval.ms=200"}

// A member without partitions reports that and waits. A member whose output pipe closes leaves the group at once, and the
// next member gets the unprinted records.
func TestGroupMemberWaitsForPartitions(t *testing.T) {
	t.Parallel()
	address := serveProcess(t, t.Cleanup, t.TempDir(), frequentHeartbeats...)
	produceLines(t, address, "letters", "one\ntwo\n")
	first := startCommand(t, address, "consume", "letters", "--group", "readers", "--from-beginning", "--follow")
	if a, b := firstLine(t, first.out), firstLine(t, first.out); a != "one" || b != "two" {
		t.Fatalf("%q, %q", a, b)
	}
	second := startCommand(t, address, "consume", "letters", "--group", "readers", "--from-beginning")
	if reported := firstLine(t, second.errs); !strings.Contains(reported, "all partitions are assigned to other members of group readers") {
		t.Errorf("said %q", reported)
	}
	if err := first.closeOut(); err != nil {
		t.Fatal(err)
	}
	produceLines(t, address, "letters", "three\n")
	if got := second.wait(t); got != "three\n" || second.ProcessState.ExitCode() != 0 {
		t.Errorf("%q, %v", got, second.ProcessState)
	}
	_ = first.Wait()
	if s, ok := first.ProcessState.Sys().(syscall.WaitStatus); !ok || s.Signal() != syscall.SIGPIPE {
		t.Errorf("the first ended with %v", first.ProcessState)
	}
}

// Two members share the partitions under both group protocols, and each record is printed once.
func TestGroupMembersSharePartitions(t *testing.T) {
	//test:race
	t.Parallel()
	check := func(t *testing.T, flags ...string) {
		t.Parallel()
		address := serveProcess(t, t.Cleanup, t.TempDir(), append([]string{"-o", "num.partitions=2"}, flags...)...)
		produceLines(t, address, "letters", "0\n")
		member := func() *runningCommand {
			return startCommand(t, address, "consume", "letters", "--group", "readers", "--from-beginning", "--follow")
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
			// Each record goes to a random partition, so the second member eventually gets one.
			n := strconv.Itoa(len(want))
			produceLines(t, address, "letters", n+"\n")
			want = append(want, n)
			select {
			case s := <-came:
				seen, shared = append(seen, s), true
			case <-time.After(200 * time.Millisecond):
			}
		}
		for _, p := range []*runningCommand{second, first} { // Stop the second member first, so that the first takes over the remaining partitions.
			if err := p.Process.Signal(os.Interrupt); err != nil {
				t.Error(err)
			}
			seen = append(seen, strings.Fields(p.wait(t))...)
		}
		last := startCommand(t, address, "consume", "letters", "--group", "readers", "--from-beginning")
		seen = append(seen, strings.Fields(last.wait(t))...)
		slices.Sort(want)
		if slices.Sort(seen); !slices.Equal(seen, want) {
			t.Errorf("%q: read %q of %q", flags, seen, want)
		}
	}
	t.Run("consumer", func(t *testing.T) { check(t, frequentHeartbeats...) })
	t.Run("classic", func(t *testing.T) {
		check(t, "-o", "group.coordinator.rebalance.protocols=classic", "-o", "group.initial.rebalance.delay.ms=0")
	})
}

// interruptingWriter cancels a command when the command writes.
type interruptingWriter struct {
	io.Writer
	interrupt func()
}

func (w interruptingWriter) Write(p []byte) (int, error) {
	w.interrupt()
	return w.Writer.Write(p)
}

// The interrupt arrives after the member has printed a record, and before it has committed it.
func TestInterruptedMemberCommitsWhatItPrinted(t *testing.T) {
	//test:race
	t.Parallel()
	address := serveProcess(t, t.Cleanup, t.TempDir(), frequentHeartbeats...)
	var printed strings.Builder
	for i, limit := range []string{"0", "1", "0"} {
		produceLines(t, address, "letters", strconv.Itoa(i)+"\n")
		ctx, interrupt := context.WithCancel(t.Context())
		cmd := recordcmd.NewConsume()
		cmd.SetOut(interruptingWriter{&printed, interrupt})
		cmd.SilenceErrors, cmd.SilenceUsage = true, true
		cmd.SetArgs([]string{"letters", "-b", address, "--group", "readers", "--from-beginning", "--follow", "-n", limit})
		err := cmd.ExecuteContext(ctx)
		if interrupt(); err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	if got := printed.String(); got != "0\n1\n2\n" {
		t.Errorf("three members in turn printed %q", got)
	}
}

// A consumer of new records waits for its topic to be created, and gets the first record.
func TestConsumeWaitsForTopic(t *testing.T) {
	t.Parallel()
	address := serveProcess(t, t.Cleanup, t.TempDir())
	p := startCommand(t, address, "consume", "letters", "-n", "1")
	if reported := firstLine(t, p.errs); !strings.Contains(reported, "topic letters does not exist yet: waiting for it") {
		t.Errorf("said %q", reported)
	}
	produceLines(t, address, "letters", "one\ntwo\n")
	if got := p.wait(t); got != "one\n" || p.ProcessState.ExitCode() != 0 {
		t.Errorf("%q, %v", got, p.ProcessState)
	}
}

// A consumer that follows a deleted topic fails instead of waiting forever.
func TestConsumeFailsIfTopicIsDeleted(t *testing.T) {
	t.Parallel()
	address := serveProcess(t, t.Cleanup, t.TempDir())
	produceLines(t, address, "letters", "one\n")
	p := startCommand(t, address, "consume", "letters", "--from-beginning", "--follow")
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
	if reported := firstLine(t, p.errs); !strings.Contains(reported, "deleted while it was read") {
		t.Errorf("said %q", reported)
	}
	if p.wait(t); p.ProcessState.ExitCode() != cli.ExitFailure {
		t.Errorf("ended with %v", p.ProcessState)
	}
}

// Records in a partition that is added while the command runs are printed, even those that precede its discovery.
func TestConsumeReadsNewPartitionsFromTheirStart(t *testing.T) {
	//test:race
	t.Parallel()
	address := serveProcess(t, t.Cleanup, t.TempDir(), frequentHeartbeats...)
	for topic, line := range map[string]string{
		"plain": "consume plain --offset -1 --follow", "tailed": "tail tailed --follow", "shared": "consume shared --offset -1 --follow --group readers",
	} {
		t.Run(topic, func(t *testing.T) {
			t.Parallel()
			produceLines(t, address, topic, "old\n")
			reader := startCommand(t, address, strings.Fields(line)...)
			defer time.AfterFunc(time.Minute, func() { _ = reader.Process.Kill() }).Stop() // A missing record then fails the read.
			if got := firstLine(t, reader.out); got != "old" {
				t.Fatalf("got %q", got)
			}
			for _, step := range []string{"topic alter " + topic + " --partitions 2 --yes", "produce " + topic + " -p 1"} {
				cmd := exec.CommandContext(t.Context(), "barnabas", append(strings.Fields(step), "-b", address)...)
				cmd.Stdin = strings.NewReader("one\ntwo\n")
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%s: %v: %s", step, err, out)
				}
			}
			if a, b := firstLine(t, reader.out), firstLine(t, reader.out); a != "one" || b != "two" {
				t.Errorf("got %q and %q", a, b)
			}
			_ = reader.Process.Signal(os.Interrupt)
			reader.wait(t)
		})
	}
}
