package cmdline

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
)

var (
	// errNotConfirmed is returned when the user declines a confirmation prompt.
	errNotConfirmed = errors.New("canceled: not confirmed")
	// errNeedsYes is returned in place of a question that a script cannot answer.
	errNeedsYes = errors.New("nothing was changed: add --yes to confirm without a terminal")
)

// AddYesFlag adds --yes to a command that calls [Ask] or [Confirm].
func AddYesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}

// Question is what a command asks before it deletes data, lowers redundancy or moves offsets.
type Question struct {
	// Show, if not nil, prints the plan. It is called even if nothing is asked.
	Show func() error
	// Effects are always printed on stderr as warnings, so that they also show in a script's log. Each starts in lower case, for
	// example "this deletes topic letters and all its records".
	Effects []string
	// Text is the question itself. The default is "Continue?".
	Text string
	// IsNeedless says that nothing is at stake, so that the command goes on without asking.
	IsNeedless bool
	// NeedsYes is for a [StatedJob] whose command line does not state the whole loss, for example because it has a
	// pattern in place of a name.
	NeedsYes bool
	// Basis is the state that the plan and the effects rest on.
	Basis basis.Basis
}

// About returns the question about effects that change only if their loss does. Without effects, it is needless.
func About(effects ...string) Question {
	return Question{Effects: effects, IsNeedless: len(effects) == 0, Basis: basis.Of("what would be lost", effects)}
}

// Ask returns the change that the user has confirmed. prepare plans it, and changes nothing. It is called again after the answer,
// and if the basis of the question no longer holds, the new one is asked. With --yes, nothing is asked. If stdin is no terminal,
// the answer is no, except for a [StatedJob].
//
// The time at the prompt must not count against a request timeout, so do not call this inside Flags.Call or connect.Query.
func Ask[Change any](cmd *cobra.Command, yes bool, prepare func() (Change, Question, error)) (Change, error) {
	change, q, err := prepare()
	for err == nil {
		if err := q.Pose(cmd, yes); err != nil || !WillAsk(cmd, yes) || q.IsNeedless || len(q.Basis) == 0 {
			return change, err
		}
		next, nextQuestion, err := prepare()
		why := q.Basis.Outdated(nextQuestion.Basis)
		if err != nil || why == "" {
			return change, err
		}
		fmt.Fprintln(cmd.ErrOrStderr(), why)
		change, q = next, nextQuestion
		q.IsNeedless = false
	}
	return change, err
}

// Confirm is [Ask] for a change that the command line alone describes. prepare returns only the question.
func Confirm(cmd *cobra.Command, yes bool, prepare func() (Question, error)) error {
	_, err := Ask(cmd, yes, func() (_ struct{}, q Question, err error) {
		q, err = prepare()
		return struct{}{}, q, err
	})
	return err
}

// ConfirmDestructive is [Ask] for effects that rest on no state of a cluster. Without effects it does nothing.
func ConfirmDestructive(cmd *cobra.Command, yes bool, effects ...string) error {
	return Question{Effects: effects, IsNeedless: len(effects) == 0}.Pose(cmd, yes)
}

// Warn prints effects as a [Question] does, without asking.
func Warn(cmd *cobra.Command, effects ...string) {
	stderr := cmd.ErrOrStderr()
	for _, effect := range effects {
		fmt.Fprintln(stderr, output.Styled(stderr, output.Red, "warning:"), effect)
	}
}

// Pose asks once, and returns nil if the command may go on. It is for a question without a basis.
func (q Question) Pose(cmd *cobra.Command, yes bool) error {
	if q.Show != nil {
		if err := q.Show(); err != nil {
			return err
		}
	}
	Warn(cmd, q.Effects...)
	switch {
	case yes, q.IsNeedless:
		return nil
	case WillAsk(cmd, yes):
		return prompt(cmd, cmp.Or(q.Text, "Continue?"))
	case q.NeedsYes || !Has(cmd, StatedJob):
		return errNeedsYes
	}
	return nil
}

func prompt(cmd *cobra.Command, question string) error {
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

// WillAsk reports whether [Ask] would prompt the user.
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
