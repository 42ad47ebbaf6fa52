package cmdline

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/output"
)

var (
	// errNotConfirmed is returned when the user declines a confirmation prompt.
	errNotConfirmed = errors.New("canceled: not confirmed")
	// errNeedsYes is returned in place of a question that a script cannot answer.
	errNeedsYes = errors.New("nothing was changed: add --yes to confirm without a terminal")
)

// StatedJobs returns the commands that a script may run without --yes, because their question only repeats what the command line says,
// such as deleting a topic that it names. For all other commands, a question that cannot be asked is answered with no.
func StatedJobs() []string {
	return []string{
		"topic delete", "topic trim", "topic purge", "schema delete", "usage erase", "log compact", "log repair", "config unset",
		"group delete", "group delete-offsets", "group reset-offsets", "group seek", "rollback", "dead-letters", "txn abort", "txn fence",
		"mirror delete", "mirror failover", "mirror prune", "partition elect", "chain shrink", "cluster drain", "cluster rebalance",
		"connect edit", "connect pause", "connect stop", "connect restart", "connect reset-offsets", "connect delete",
	}
}

func isStatedJob(cmd *cobra.Command) bool {
	return slices.Contains(StatedJobs(), strings.TrimPrefix(cmd.CommandPath(), "barnabas "))
}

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
	return ConfirmLoss(cmd, yes, true, effects...)
}

// ConfirmLoss is like [ConfirmDestructive] for one of the [StatedJobs] whose command line does not always state the whole loss, for
// example because it has a pattern in place of a name. If isStated is false, a script needs --yes.
func ConfirmLoss(cmd *cobra.Command, yes, isStated bool, effects ...string) error {
	Warn(cmd, effects...)
	return confirm(cmd, yes || len(effects) == 0, isStated && isStatedJob(cmd), "Continue?")
}

// Warn prints effects as [ConfirmDestructive] does, without a question.
func Warn(cmd *cobra.Command, effects ...string) {
	stderr := cmd.ErrOrStderr()
	for _, effect := range effects {
		fmt.Fprintln(stderr, output.Styled(stderr, output.Red, "warning:"), effect)
	}
}

// Confirm asks the question, unless --yes was given. If stdin is no terminal, the answer is no, except for the [StatedJobs].
func Confirm(cmd *cobra.Command, yes bool, question string) error {
	return confirm(cmd, yes, isStatedJob(cmd), question)
}

func confirm(cmd *cobra.Command, yes, isStated bool, question string) error {
	if !WillAsk(cmd, yes) {
		if yes || isStated {
			return nil
		}
		return errNeedsYes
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
