package node

import (
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// Command is a server other than "barnabas serve", such as a console, a Dafka store or a development cluster.
type Command struct {
	// Interrupt ends the command as Ctrl-C does, and fails the test unless it exits with 0. The test's cleanup calls it too.
	Interrupt func()

	process process.Process
}

// StartCommand starts a server, whose standard error goes to the test's output.
func StartCommand(t *testing.T, cmd *exec.Cmd) *Command {
	t.Helper()
	c := &Command{}
	cmd.Stderr = t.Output()
	if err := c.process.Start(cmd); err != nil {
		t.Fatal(err)
	}
	c.Interrupt = sync.OnceFunc(func() {
		if err := c.process.StopWith(os.Interrupt, startStopTimeout); err != nil {
			t.Errorf("%v after an interrupt: %v", cmd.Args[1:], err)
		}
	})
	t.Cleanup(c.Interrupt)
	return c
}

// AwaitReady fails the test unless the server says that it is ready.
func (c *Command) AwaitReady(t *testing.T) {
	t.Helper()
	if _, err := c.process.AwaitReady(startStopTimeout); err != nil {
		t.Fatal(err)
	}
}

// After returns the rest of the next line of standard output that has a text, or "" if the command ends or hangs first.
func (c *Command) After(text string) string { return c.process.AwaitOutput(text, startStopTimeout) }
