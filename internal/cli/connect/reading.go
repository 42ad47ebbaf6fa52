package connect

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
)

// Reading is what a command reads from a cluster that may respond only in part. A script may be running during a failover, so it waits
// for what is missing until the timeout. See [snapshot.Gathering].
type Reading[T any] struct {
	// Read returns an error of package incomplete beside a result that is incomplete. It may run several times, also concurrently, so it must
	// neither change nor print anything. Its client is strict; see [admin.Client.Strict].
	Read func(ctx context.Context, a *admin.Client) (T, error)
	// Show writes a result as text. It must write only to out, because a terminal may get an interim result first.
	Show func(out io.Writer, result T) error
	// JSON returns what --json prints. Nil prints the result itself.
	JSON func(result T) any
	// Notes returns lines for standard error, which precede the result. It may be nil.
	Notes func(result T) []string
	// Remarks returns sentences for standard error, which follow the result. It may be nil.
	Remarks func(result T) []string
	// Retries applies to the read that waits. The surveys repeat nothing.
	Retries Retries
	// AcceptsGaps ends the command with the result of its first read. By default, it waits until the timeout for what an outage withholds.
	AcceptsGaps bool
	// EndsAtSurvey makes a survey's result final, even if it is incomplete. It is for a terminal that cannot show an interim result.
	EndsAtSurvey bool
}

// The times of surveys. A terminal shows the first result after the delay and one limit for a response. A short timeout shortens them all.
const (
	surveyDelay    = time.Second
	surveyInterval = 3 * time.Second
)

// scaled shortens one of the times of surveys to fit the timeout.
func (f *Flags) scaled(d time.Duration) time.Duration {
	return min(d, time.Duration(float64(d)*f.Timeout.Seconds()/10))
}

// Run reads and shows the result, even if that is incomplete. It prints warnings, and returns an error for the gaps that are failures.
func (r Reading[T]) Run(cmd *cobra.Command, f *Flags) error {
	out, notes := cmd.OutOrStdout(), cmd.ErrOrStderr()
	var interim []byte
	var noted []string
	result, err := r.Gather(cmd.Context(), f, func(result T, missing error) {
		if f.IsInteractive(out) && incomplete.IsPartial(missing) {
			noted = r.note(notes, result, nil)
			interim = r.render(out, result)
			_, _ = out.Write(interim) // Show reports a broken output at the end.
		}
		NoteWait(notes, f, missing)
	})
	if err != nil && !incomplete.IsPartial(err) {
		return err
	}

	r.note(notes, result, noted)
	isShown := interim != nil && bytes.Equal(interim, r.render(out, result))
	if !isShown {
		if err := r.print(out, f, result); err != nil {
			return err
		}
	}
	if r.Remarks != nil {
		PrintRemarks(notes, r.Remarks(result))
	}
	return ReportGaps(notes, err)
}

// PrintRemarks prints sentences that follow a result. A terminal gets them wrapped, and set off by an empty line.
func PrintRemarks(notes io.Writer, remarks []string) {
	if len(remarks) > 0 && output.IsTerminal(notes) {
		fmt.Fprintln(notes)
	}
	for _, remark := range remarks {
		fmt.Fprintln(notes, output.Wrap(remark, "  ", output.TextWidth(notes)))
	}
}

// note prints and returns the notes on a result. It does not repeat those that have been printed.
func (r Reading[T]) note(notes io.Writer, result T, printed []string) []string {
	if r.Notes == nil {
		return nil
	}
	lines := r.Notes(result)
	for _, line := range lines {
		if !slices.Contains(printed, line) {
			fmt.Fprintln(notes, line)
		}
	}
	return lines
}

func (r Reading[T]) print(out io.Writer, f *Flags, result T) error {
	var value any = result
	if r.JSON != nil {
		value = r.JSON(result)
	}
	return f.Print(out, value, func(out io.Writer) error { return r.Show(out, result) })
}

// render returns what Show would write to a terminal.
func (r Reading[T]) render(terminal io.Writer, result T) []byte {
	text := output.NewBuffer(terminal)
	_ = r.Show(text, result) // A buffer accepts everything.
	return text.Bytes()
}

// NoteWait tells a terminal for what a command is waiting.
func NoteWait(notes io.Writer, f *Flags, missing error) {
	if !output.IsTerminal(notes) {
		return
	}
	causes := incomplete.Causes(missing)
	if causes == nil {
		causes = strings.Split(missing.Error(), "\n")
	}
	text := fmt.Sprintf("waiting for up to %s: %s", f.Timeout, phrase.Printable(strings.Join(causes, "; ")))
	fmt.Fprintln(notes, output.Wrap(text, "  ", output.TextWidth(notes)))
}

// ReportGaps ends a command that has shown its result. It returns err if the read has failed, and otherwise prints its warnings.
func ReportGaps(notes io.Writer, err error) error {
	if incomplete.IsFailure(err) {
		return err
	}
	for _, line := range incomplete.Lines(err) {
		fmt.Fprintln(notes, output.Wrap("warning: "+phrase.Printable(line), "  ", output.TextWidth(notes)))
	}
	adviseOnAddress(err)
	return nil
}

// Gather returns the result without showing it. If the read is slow, onWait gets the result of the first survey, with what that lacks.
func (r Reading[T]) Gather(ctx context.Context, f *Flags, onWait func(interim T, missing error)) (T, error) {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	read := func(ctx context.Context) (T, error) {
		result, err := withClient(ctx, f, r.Retries, func(ctx context.Context, a *admin.Client) (T, error) { return r.Read(ctx, a.Strict()) })
		if r.awaitsRest(err) {
			<-ctx.Done() // The surveys repeat the read.
		}
		return result, err
	}
	mayImprove := func(err error) bool {
		isFinal := r.EndsAtSurvey && incomplete.IsPartial(err)
		return incomplete.IsFailure(err) && !isFinal
	}

	m := f.Open()
	defer m.Close()
	return snapshot.Gathering[T]{
		Read: read, Survey: func(ctx context.Context) (T, error) { return r.survey(ctx, f, m) },
		Delay: f.scaled(surveyDelay), Interval: f.scaled(surveyInterval), MayImprove: mayImprove, OnWait: onWait,
	}.Run(ctx)
}

// awaitsRest reports whether a read has given up on something that the cluster may still deliver before the timeout.
func (r Reading[T]) awaitsRest(err error) bool {
	if incomplete.IsPartial(err) {
		return !r.AcceptsGaps && incomplete.LacksByOutage(err)
	}
	// A connection gives up on a silent node after ten seconds.
	failure, isFromAdmin := errors.AsType[*admin.Error](err)
	return isFromAdmin && failure.Node != model.NoNode && errors.Is(failure, context.DeadlineExceeded)
}

// survey reads without waiting for anything. m must have its own connections, on which no request that waits is ahead of the survey's.
func (r Reading[T]) survey(ctx context.Context, f *Flags, m *cluster.Map) (T, error) {
	// All brokers are asked from the start, so that the wait for a silent one does not follow the read's earlier steps.
	stopAsking := process.InBackground(ctx, func(ctx context.Context) { _ = f.Outages(ctx, checkNodes) })
	defer stopAsking()
	a := f.promptClient(m)
	result, err := r.Read(ctx, a)

	namesSilentNode := errors.As(err, new(net.Error))
	if incomplete.IsPartial(err) || namesSilentNode {
		return result, err
	}
	return result, withCauses(err, snapshot.LostVoters(ctx, a, "", err))
}
