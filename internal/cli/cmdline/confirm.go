package cmdline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/output"
)

// errNotConfirmed is returned when the user declines a confirmation prompt.
var errNotConfirmed = errors.New("canceled: not confirmed")

// AddYesFlag adds --yes to a command that calls [Confirm] or [ConfirmDestructive].
func AddYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}

// ConfirmDestructive must be called before a command deletes data or lowers redundancy. It always prints the effects
// on stderr as warnings, so that they also show in a script's log, and then asks as [Confirm] does. Without effects
// it does nothing.
//
// An effect starts in lower case, for example "this deletes topic letters and all its records". The time at the
// prompt must not count against a request timeout, so do not call this inside Flags.WithAdmin or Flags.WithCluster.
func ConfirmDestructive(cmd *cobra.Command, yes bool, effects ...string) error {
	Warn(cmd, effects...)
	return Confirm(cmd, yes || len(effects) == 0, "Continue?")
}

// Warn prints effects as [ConfirmDestructive] does, without a question.
func Warn(cmd *cobra.Command, effects ...string) {
	stderr := cmd.ErrOrStderr()
	for _, effect := range effects {
		fmt.Fprintln(stderr, output.Styled(stderr, output.Red, "warning:"), effect)
	}
}

// Confirm asks the question if stdin is a terminal and --yes was not given. Scripts are never asked.
func Confirm(cmd *cobra.Command, yes bool, question string) error {
	if !WillAsk(cmd, yes) {
		return nil
	}
	// The process catches SIGINT, so Ctrl-C does not interrupt the read. The reader goroutine is abandoned in that case,
	// which is harmless because the process is about to exit.
	resp := make(chan error, 1)
	go func() { resp <- askYes(cmd.InOrStdin(), cmd.ErrOrStderr(), question) }()
	select {
	case err := <-resp:
		return err
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr())
		return cmd.Context().Err()
	}
}

// WillAsk reports whether [Confirm] would prompt the user.
func WillAsk(cmd *cobra.Command, yes bool) bool { return !yes && output.IsTerminal(cmd.InOrStdin()) }

func askYes(in io.Reader, out io.Writer, question string) error {
	fmt.Fprintf(out, "%s [y/N] ", question)
	line, _ := bufio.NewReader(in).ReadString('\n')
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errNotConfirmed
}
