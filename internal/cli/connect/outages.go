package connect

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/wire"
)

// Check asks the parts of a cluster that a command needs whether they respond, and returns the failures. Its client is strict, and
// waits for nothing.
type Check func(ctx context.Context, a *admin.Client) error

func checkNodes(ctx context.Context, a *admin.Client) error {
	return snapshot.CheckNodes(ctx, a, "its state")
}

// Outages returns the outages that the checks find. Each has its own connections, because a request that waits for the controller holds up
// those behind it. A broker that the command has just found to be silent costs no further wait.
func (f *Flags) Outages(ctx context.Context, checks ...Check) error {
	failures := make([]error, len(checks))
	parallel.For(len(checks), len(checks), func(i int) {
		m := f.openWith(f.dial) // The command may not need a node whose address would get advice.
		defer m.Close()
		failures[i] = checks[i](ctx, f.promptClient(m))
	})

	var missing incomplete.List
	for _, err := range failures {
		missing.Add("", err)
	}
	return incomplete.Outages("", missing.Err())
}

func (f *Flags) promptClient(m *cluster.Map) *admin.Client {
	return snapshot.Within(f.scaled(snapshot.ResponseLimit)).Prompt(admin.New(m))
}

// Watch finds out what a command is waiting for, if the command cannot be a [Reading] because it prints as it goes. Unless stop is called
// first, check runs once, at the time of a first survey. The channel gets the outages, if there are any.
func (f *Flags) Watch(ctx context.Context, check Check) (outages <-chan error, stop func()) {
	found := make(chan error, 1)
	return found, f.checkAfter(ctx, f.scaled(surveyDelay), func(outages error) { found <- outages }, check)
}

// checkAfter runs the checks in the background. If they find outages, onFound gets them before stop returns.
func (f *Flags) checkAfter(ctx context.Context, delay time.Duration, onFound func(outages error), checks ...Check) (stop func()) {
	return process.InBackground(ctx, func(ctx context.Context) {
		if !backoff.Sleep(ctx, delay) {
			return
		}
		if outages := f.Outages(ctx, checks...); outages != nil && !backoff.HasEnded(ctx) {
			onFound(outages)
		}
	})
}

// WatchCluster runs beside an operation that may need the controller or any broker. A terminal is told within five seconds what the
// operation is waiting for. For a script, the checks run only just before the timeout, so that a slow operation causes no further requests.
//
// explain ends the watch, and adds the causes to the operation's error. It may be called again.
func (f *Flags) WatchCluster(ctx context.Context) (explain func(error) error) {
	delay := f.scaled(surveyDelay)
	if !output.IsTerminal(f.notes) {
		checkTime := delay + f.scaled(snapshot.ResponseLimit)
		delay = f.Timeout - checkTime
	}
	checks := []Check{snapshot.CheckController, checkNodes}
	var found error
	stop := f.checkAfter(ctx, delay, func(outages error) {
		found = outages
		NoteWait(f.notes, f, outages)
	}, checks...)

	return func(err error) error {
		if incomplete.IsPartial(err) && errors.Is(err, wire.NotController) {
			err = f.NameSilentNodes(ctx, err) // The watch still runs, because it may be about to find the same nodes.
		}
		stop()
		if found != nil && f.lacksCauses(ctx, err) {
			return withCauses(err, found)
		}
		return f.Explain(ctx, err, checks...)
	}
}

// Explain adds the causes that the checks find to an error that names none, such as that of a producer or consumer.
func (f *Flags) Explain(ctx context.Context, err error, checks ...Check) error {
	if !f.lacksCauses(ctx, err) {
		return err
	}
	return withCauses(err, f.Outages(ctx, checks...))
}

// lacksCauses is false until a broker has responded, because a check could only repeat the failure.
func (f *Flags) lacksCauses(ctx context.Context, err error) bool {
	return incomplete.IsOutage(err) && !incomplete.IsWorded(err) && ctx.Err() == nil && f.lastResponder() != nil
}

// NameSilentNodes adds the brokers that do not respond to an error that already says that there is no active controller. Beside a partial
// result, they are warnings.
func (f *Flags) NameSilentNodes(ctx context.Context, err error) error {
	silent := f.Outages(ctx, checkNodes)
	if !incomplete.IsPartial(err) {
		return withCauses(err, silent)
	}
	var missing incomplete.List
	missing.Add("", err)
	missing.Warn("", silent)
	return missing.Err()
}

// withCauses returns err followed by the causes of outages, which may be nil.
func withCauses(err, outages error) error {
	if errors.Is(err, context.DeadlineExceeded) && errors.Is(outages, wire.NotController) {
		err = heldRequestError{err}
	}
	return errors.Join(err, incomplete.Because(outages))
}

// heldRequestError is the timeout of a request that a broker has held while it waited for the controller. Its message replaces that of
// the connection, which would blame that broker.
type heldRequestError struct{ err error }

func (heldRequestError) Error() string { return "the request has timed out" }

func (e heldRequestError) Unwrap() error { return e.err }

// IsInteractive reports whether a user is watching the result of the command.
func (f *Flags) IsInteractive(out io.Writer) bool { return output.IsTerminal(out) && !f.JSON }

// ControllerWait is how long a read waits for the controller if it has a result without one. A script waits until the timeout.
func (f *Flags) ControllerWait(out io.Writer) time.Duration {
	if f.IsInteractive(out) {
		return min(f.Timeout, snapshot.ControllerLimit)
	}
	return f.Timeout
}
