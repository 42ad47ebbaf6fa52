package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// errNotConfirmed is returned when the user declines a confirmation prompt.
var errNotConfirmed = errors.New("not done: it was not confirmed")

// addYesFlag adds --yes to a command that calls confirm or confirmDestructive.
func addYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask")
}

// confirmDestructive must be called before a command deletes data or lowers redundancy. It always prints the effect on
// stderr as a warning, so that the effect also shows in a script's log, and then asks as confirm does.
//
// The effect starts in lower case and may have several lines, for example "this deletes topic letters and all its records".
// The time at the prompt must not count against a request timeout, so do not call this inside clientFlags.with.
func confirmDestructive(cmd *cobra.Command, yes bool, effect string) error {
	stderr := cmd.ErrOrStderr()
	fmt.Fprintln(stderr, styled(stderr, red, "warning:"), effect)
	return confirm(cmd, yes, "Continue?")
}

// confirm asks the question if stdin is a terminal and --yes was not given. Scripts are never asked.
func confirm(cmd *cobra.Command, yes bool, question string) error {
	if yes || !isTerminal(cmd.InOrStdin()) {
		return nil
	}
	// The process catches SIGINT, so Ctrl-C does not interrupt the read. The reader goroutine is abandoned in that case,
	// which is harmless because the process is about to exit.
	answer := make(chan error, 1)
	go func() { answer <- askYes(cmd.InOrStdin(), cmd.ErrOrStderr(), question) }()
	select {
	case err := <-answer:
		return err
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr())
		return cmd.Context().Err()
	}
}

func askYes(in io.Reader, out io.Writer, question string) error {
	fmt.Fprintf(out, "%s [y/N] ", question)
	line, _ := bufio.NewReader(in).ReadString('\n')
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errNotConfirmed
}
