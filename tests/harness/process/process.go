// Package process starts, awaits and stops the servers of tests and benchmarks. It must not know their arguments.
package process

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Process is a server. Its PID stays valid until it has been waited for, even if it has exited.
type Process struct {
	Log Log // Standard output and, unless the command redirects it, standard error, of all starts.

	cmd    *exec.Cmd
	ready  chan string
	exited chan struct{} // Closed at the end of standard output.
	wait   func() error
}

// readyLine is what a Barnabas server prints once it accepts connections.
var readyLine = regexp.MustCompile(`is ready(?: on (\S+:\d+))?`)

// Start runs a command. The previous one, if any, must have ended.
func (p *Process) Start(cmd *exec.Cmd) error {
	if cmd.Stderr == nil {
		cmd.Stderr = &p.Log
	}
	// A broker would warn that the harness's variables match no setting.
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "BARNABAS_TEST_") })
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	ready, exited := make(chan string, 1), make(chan struct{})
	p.cmd, p.ready, p.exited, p.wait = cmd, ready, exited, sync.OnceValue(cmd.Wait)
	go func() {
		defer close(exited)
		defer close(ready)
		lines := bufio.NewReader(out)
		for line, err := lines.ReadString('\n'); err == nil; line, err = lines.ReadString('\n') {
			fmt.Fprint(&p.Log, line)
			if m := readyLine.FindStringSubmatch(line); m != nil && len(ready) == 0 {
				ready <- m[1]
			}
		}
	}()
	return nil
}

// Again starts the same program with the same arguments and standard error.
func (p *Process) Again() error {
	return p.Start(&exec.Cmd{Path: p.cmd.Path, Args: p.cmd.Args, Stderr: p.cmd.Stderr})
}

// AwaitReady waits until Barnabas says that it is ready, and returns its listeners. After an error the process has ended.
func (p *Process) AwaitReady(timeout time.Duration) ([]string, error) {
	select {
	case addrs, ok := <-p.ready:
		if ok {
			return strings.Split(addrs, ","), nil
		}
	case <-time.After(timeout):
	}
	return nil, p.abortStart(timeout)
}

// AwaitListener waits until an address accepts connections. After an error the process has ended.
func (p *Process) AwaitListener(addr string, timeout time.Duration) error {
	for end := time.Now().Add(timeout); time.Now().Before(end) && !p.exitsWithin(50*time.Millisecond); {
		if c, err := net.Dial("tcp", addr); err == nil {
			return c.Close()
		}
	}
	return p.abortStart(timeout)
}

// AwaitTexts waits until the log has all of the texts, in any order. After an error the process has ended.
func (p *Process) AwaitTexts(timeout time.Duration, texts ...string) error {
	for end := time.Now().Add(timeout); time.Now().Before(end) && !p.exitsWithin(50*time.Millisecond); {
		log := p.Log.String()
		if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(log, text) }) {
			return nil
		}
	}
	return p.abortStart(timeout)
}

// AwaitOutput consumes the log through the next line that has a text, and returns the rest of that line. It returns "" if the
// process exits or the time is over first.
func (p *Process) AwaitOutput(text string, timeout time.Duration) string {
	for end := time.Now().Add(timeout); time.Now().Before(end); {
		exited := p.exitsWithin(10 * time.Millisecond)
		if rest, found := p.Log.consumeThrough(text); found || exited {
			return rest
		}
	}
	return ""
}

func (p *Process) abortStart(timeout time.Duration) error {
	p.Signal(os.Kill)
	return fmt.Errorf("%s has exited, or was not ready within %v: %v\n%s", p.cmd.Path, timeout, p.Wait(), &p.Log)
}

func (p *Process) exitsWithin(timeout time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(timeout):
		return false
	}
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// Pause sends SIGSTOP, and waits until it has taken effect. The other threads run on until the kernel schedules the one that got
// the signal, which on a busy machine is long enough to serve requests.
func (p *Process) Pause(timeout time.Duration) error {
	p.Signal(syscall.SIGSTOP)
	for end := time.Now().Add(timeout); mayRun(p.PID()); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("process %d still runs %v after SIGSTOP", p.PID(), timeout)
		}
	}
	return nil
}

// Wait is [exec.Cmd.Wait], but may be called repeatedly.
func (p *Process) Wait() error {
	<-p.exited
	return p.wait()
}

// Stop sends SIGTERM and returns the result of Wait. After the timeout it calls Dump and returns another error.
func (p *Process) Stop(timeout time.Duration) error { return p.StopWith(syscall.SIGTERM, timeout) }

// StopWith is Stop with another signal.
func (p *Process) StopWith(s os.Signal, timeout time.Duration) error {
	if p.Signal(s); p.exitsWithin(timeout) {
		return p.Wait()
	}
	p.Dump()
	return fmt.Errorf("%s did not stop within %v", p.cmd.Path, timeout)
}

// Dump makes the process log its stacks, and ends it.
func (p *Process) Dump() {
	p.Signal(syscall.SIGQUIT)
	p.exitsWithin(5 * time.Second) // A Go program exits, but a JVM continues.
	_ = p.Kill()
}

// Kill sends SIGKILL and waits. It returns an error if the process had already exited with one.
func (p *Process) Kill() error {
	p.Signal(os.Kill)
	if err := p.Wait(); p.cmd.ProcessState.ExitCode() > 0 {
		return err
	}
	return nil
}
