package kafka

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
)

// Toolbox is a JVM that runs Kafka's command line tools one after the other, because starting a JVM is most of their cost.
// The tools get no standard input.
type Toolbox struct {
	cmd *exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

// StartToolbox starts one with further options for java.
func StartToolbox(options ...string) (*Toolbox, error) {
	classes, err := compile(Tools, ownSources, "java/Tools.java")
	if err != nil {
		return nil, err
	}
	cmd, err := append(SmallJVM(), options...).java(Tools, []string{classes}, "Tools")
	if err != nil {
		return nil, err
	}
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	return &Toolbox{cmd, in, bufio.NewReader(out)}, nil
}

// Run runs a tool's class, and returns what it printed to both streams, and its exit code. After an error, only Close is of use.
func (b *Toolbox) Run(ctx context.Context, class string, args ...string) (printed string, code int, err error) {
	defer context.AfterFunc(ctx, func() { _ = b.cmd.Process.Kill() })() // The read below then fails.
	_, err = fmt.Fprintln(b.in, strings.Join(append([]string{class}, args...), "\t"))
	var others strings.Builder // What the JVM itself prints.
	for line := ""; err == nil; others.WriteString(line) {
		line, err = b.out.ReadString('\n')
		if result, isResult := strings.CutPrefix(line, "# ended "); isResult && err == nil {
			number, encoded, _ := strings.Cut(result, " ")
			code, codeErr := strconv.Atoi(number)
			text, textErr := base64.StdEncoding.DecodeString(encoded)
			return string(text), code, errors.Join(codeErr, textErr)
		}
	}
	return "", 0, fmt.Errorf("kafka: %s %q did not end: %w\n%s", class, args, errors.Join(err, ctx.Err()), &others)
}

// Close ends the JVM and waits for it.
func (b *Toolbox) Close() {
	_, _ = b.cmd.Process.Kill(), b.cmd.Wait() // The errors only report that it was killed.
}
