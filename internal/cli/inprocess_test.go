package cli_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/cli"
)

// commandTimeout ends a command that hangs. It exceeds the longest --wait of a test.
const commandTimeout = 2 * time.Minute

// localCommand is like an exec.Cmd of barnabas, but runs in the process of the test, because starting a process costs more than most
// commands do. A test needs a real process for signals, the environment, the working directory and the locks of data directories.
type localCommand struct {
	t     *testing.T
	args  []string
	input string
}

func inProcess(t *testing.T, args ...string) localCommand { return localCommand{t: t, args: args} }

func (c localCommand) withInput(text string) localCommand {
	c.input = text
	return c
}

// Output returns the standard output. The error of a command that fails has its standard error.
func (c localCommand) Output() ([]byte, error) {
	var out, notes lockedBuffer
	if err := c.run(&out, &notes); err != nil {
		return out.bytes(), fmt.Errorf("%w: %s", err, notes.bytes())
	}
	return out.bytes(), nil
}

// CombinedOutput returns the standard output and the standard error together.
func (c localCommand) CombinedOutput() ([]byte, error) {
	var both lockedBuffer
	err := c.run(&both, &both)
	return both.bytes(), err
}

func (c localCommand) run(out, notes io.Writer) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), commandTimeout)
	defer cancel()
	if code := cli.Execute(ctx, c.args, cli.Streams{In: strings.NewReader(c.input), Out: out, Err: notes}); code != 0 {
		return fmt.Errorf("exit code %d", code)
	}
	return nil
}

// lockedBuffer takes the output of a command that prints from several goroutines.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) bytes() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	return bytes.Clone(b.text.Bytes())
}
