package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// HandleOptions configure [Consumer.Handle] and [ShareConsumer.Handle]. The zero value is usable.
type HandleOptions struct {
	// Workers is how many handlers run at a time; 0 means 16. It may exceed the number of partitions.
	Workers int
	// Attempts is how often the handler is called for a record that fails; 0 means 10, and a negative value sets no
	// limit. The backoff doubles from 100 ms to 1 s. See also [Wait] and [GiveUp].
	Attempts int
	// Timeout is the deadline of each call of the handler or of DeadLetter; 0 means [Options.RebalanceTimeout] or
	// [ShareOptions.MaxPollInterval], and a negative value sets none. If a call has not returned DrainTimeout after its
	// deadline, it counts as failed, and Handle continues beside it. The deadline no longer applies once the call has returned.
	Timeout time.Duration
	// DeadLetterTopic is where a record goes that is given up or whose last attempt has failed. See [DeadLetterTo]. Handle fails
	// at its start if it cannot write to that topic.
	DeadLetterTopic string
	// DeadLetter gets such a record instead, with the handler's error. If it returns nil, the record counts as handled, and
	// after [Wait] it is called again. If it fails otherwise, or neither field is set, Handle ends and the record stays
	// uncommitted. For redelivered records of a share group, see [ShareConsumer.Handle].
	DeadLetter func(ctx context.Context, r cluster.Record, cause error) error
	// DrainTimeout is how long a rebalance or a stop waits for handlers before it cancels their context; 0 means 20 s,
	// or half of [Options.RebalanceTimeout] or [ShareOptions.MaxPollInterval] if that is less.
	DrainTimeout time.Duration
	// OnError is called, possibly concurrently, with each failed attempt and each error after which the consumer
	// continues, such as a [StalledError]. Of the attempts that wait, it gets one each second. Nil logs a warning with the
	// default logger of log/slog.
	OnError func(error)
}

func (o HandleOptions) withDefaults(rebalanceTimeout time.Duration) HandleOptions {
	o.Workers, o.Attempts = cmp.Or(o.Workers, 16), cmp.Or(o.Attempts, 10)
	o.DrainTimeout = cmp.Or(o.DrainTimeout, min(20*time.Second, rebalanceTimeout/2))
	o.Timeout = cmp.Or(o.Timeout, max(rebalanceTimeout, o.DrainTimeout))
	if o.OnError == nil {
		o.OnError = func(err error) { slog.Warn("cannot consume or handle a record", "error", err) }
	}
	return o
}

func (o *HandleOptions) drainTimeoutError() error {
	return fmt.Errorf("consume: handlers did not finish within %s, so records will be redelivered: %w", o.DrainTimeout, context.DeadlineExceeded)
}

// Handle calls handler for each record until ctx ends or the offsets of [Consumer.StopAt] are reached, and then closes
// the consumer. It returns nil after an orderly stop. The consumer needs a Group and auto-commit, and the application
// must not poll or commit meanwhile.
//
// Handlers run concurrently. Handle promises the following.
//
// Order: records of a partition that have the same key are handled one at a time and in order, and those with a null key in any order.
// A key's calls overlap only if one keeps running after its context has ended, which OnError reports. If a call succeeds after its
// deadline, but before its record is given up, that success counts, and the records that it sends after the deadline are written.
//
// Commits: a partition is committed only below its first unfinished record, so a crash repeats records but loses none. A record is
// finished when its handler or DeadLetter has returned nil, and each record that was sent until then with the call's context, or one
// derived from it, has a result. Neither the worker nor the key waits for those results.
//
// Failed sends: if a record was sent without a callback and can never be written, because it is too large or invalid, its input is
// given up as with [GiveUp]. Any other failure counts as [Wait]: the handler is called again for the input, and then for the later
// records of its key. A failure that a callback, Produce or a transaction reports is left to the application, unless the
// producer's Close has dropped the record. Canceling a derived context drops no record that Send has accepted. Once Produce has
// returned, its records hold back no commit, even if it has timed out.
//
// Context: a handler's context has the values of ctx. It ends only if the call is still running at [HandleOptions.Timeout], or when the
// member gives up or loses the partition. It does not end when the call returns, so stop each [context.AfterFunc] on it, and cancel
// each derived context. Each one that is forgotten keeps a goroutine and the record, about 4 KiB in one measurement, until the member
// gives up the partition. Derive the deadline of background work from [context.WithoutCancel]. For a deadline later than the call's,
// package context sets no timer, and the call's deadline is removed when it returns, so that work would never time out.
//
// Membership: the member stays in its group while it has records to finish. At a rebalance or a stop, the handlers get DrainTimeout to
// finish every record up to the last one that has started, so that none is repeated. For that, a partition runs only as far ahead of a
// busy key as the key can catch up in half of DrainTimeout, at the handlers' recent speed. OnError reports what Handle waits for.
//
// After the member has left, Handle waits until all handlers have returned. It does not recover from a panic, so the process ends
// and the record is redelivered.
func (c *Consumer) Handle(ctx context.Context, o HandleOptions, handler func(context.Context, cluster.Record) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	draining, endDrains := context.WithCancel(context.Background())
	defer endDrains()
	w := newGroupWorkers(c, o.withDefaults(c.opts.RebalanceTimeout), handler)
	w.ctx, w.stopFeed, w.draining = context.WithoutCancel(ctx), stop, draining
	if err := c.attachWorkers(w); err != nil {
		return err
	}

	w.goroutines.Go(func() { // A stop takes effect even while feed waits for the drain of a rebalance.
		<-ctx.Done()
		w.beginDrain(c.assignedPartitions(nil))
		backoff.Sleep(draining, w.opts.DrainTimeout)
		endDrains()
	})
	pollErr := w.start(ctx, c.cluster)
	if pollErr == nil {
		pollErr = w.feed(ctx)
	}

	stop()
	drainErr := w.drain(c.assignedPartitions(nil))
	endDrains()

	closeCtx, cancel := context.WithTimeout(w.ctx, requestTimeout)
	defer cancel()
	commitErr := c.commitProcessed(closeCtx, nil) // Close would leave a rejected commit for a Poll to report.
	closeErr := c.Close(closeCtx)
	recordErr := w.stop()
	return errors.Join(recordErr, pollErr, drainErr, cmp.Or(commitErr, closeErr))
}

func (c *Consumer) attachWorkers(w *groupWorkers) error {
	switch {
	case c.opts.Group == "":
		return ErrNoGroup
	case !c.autoCommits():
		return errors.New("consume: Handle needs auto-commit: CommitEvery must not be negative")
	case w.opts.Workers < 0:
		return errors.New("consume: Workers is negative")
	case w.opts.DrainTimeout < 0 || w.opts.DrainTimeout >= c.opts.RebalanceTimeout:
		return errors.New("consume: DrainTimeout must be positive and less than RebalanceTimeout")
	case !c.workers.CompareAndSwap(nil, w):
		return errors.New("consume: Handle was already called on this consumer")
	}
	return nil
}
