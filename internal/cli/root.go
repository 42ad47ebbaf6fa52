// Package cli is the barnabas command line: the root command, its help and its exit codes. Each command family has its own
// package below this one, and package connect holds the flags that they share.
package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/guess"
	"github.com/barnabas-log/barnabas/internal/cli/kafkatools"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/sdnotify"
)

// Exit codes.
const (
	ExitFailure     = 1   // the operation failed: unreachable, rejected, not found
	ExitUsage       = 2   // the command line is invalid
	exitInterrupted = 130 // ended by the user
)

// Main runs the program that args[0] names, which is one of Kafka's tools or else barnabas, and returns its exit code.
func Main(args []string) int {
	if code, ok := kafkatools.Run(args); ok {
		return code
	}
	return Run(args[1:])
}

// Run executes a command line and returns its exit code.
func Run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), process.StopSignals()...)
	defer stop()
	return Execute(ctx, args, Streams{os.Stdin, os.Stdout, os.Stderr})
}

// Streams are a command's standard input, output and error.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// Execute is like [Run], for a caller that provides the streams, and ends ctx in place of a signal.
func Execute(ctx context.Context, args []string, s Streams) int {
	root := rootFor(args)
	root.SetIn(s.In)
	root.SetErr(s.Err)
	if s.Out != os.Stdout { // Cobra would also print to an explicit output what it otherwise prints to standard error.
		root.SetOut(s.Out)
	}
	err := executeOrGuess(ctx, root, actionAsSubcommand(root, args))
	switch {
	case err == nil:
		return 0
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return exitInterrupted
	}
	if rejection, ok := errors.AsType[*connect.ReadOnlyError](err); ok { // The layers above the connection would blame a broker.
		err = rejection
	}
	message := output.Styled(s.Err, output.Red, "barnabas:") + " " + strings.TrimPrefix(cmdline.HideSecrets(output.FormatError(err), args), "conn: ")
	fmt.Fprintln(s.Err, sdnotify.MarkAsError(s.Err, message))
	connect.PrintAdvice(s.Err, err)
	if misuse.Is(err) {
		return ExitUsage
	}
	return ExitFailure
}

// executeOrGuess runs the command that args name, or else the one that they are a guess for, if that only reads.
func executeOrGuess(ctx context.Context, root *cobra.Command, args []string) error {
	args, guessed, err := guess.Resolve(root, args)
	if err != nil {
		return err
	}
	if notes := root.ErrOrStderr(); guessed != nil && output.IsTerminal(notes) {
		fmt.Fprintf(notes, "note: running %q\n", guessed.String())
	}

	root.SetArgs(args)
	return root.ExecuteContext(ctx)
}
