package consume

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/handling"
)

// Handle calls handler for each record until ctx ends, and then closes the consumer. It returns nil after an orderly
// stop. It implies [ShareOptions.Explicit] and [ShareOptions.RecordLimit], and the application must not poll or acknowledge.
//
// Handlers run concurrently and in no order. Handle acquires about a second's work ahead, and at most eight records for
// each worker. It renews their locks, and accepts a record when its handler or DeadLetter has returned nil and the records
// that it sent have a result.
//
// Up to [ShareOptions.MaxBytes] of further records may wait for such results. That room starts at nothing, and grows by three
// records with each record whose outputs are stored. Handle does not use it while an output has waited three times as long as the recent
// average, and at least two seconds. It starts again at nothing after an output has failed. So a member that starts during an outage
// acquires no more with Send than with Produce, and a crash during an outage uses up the deliveries of few records.
//
// The broker drops a record that is released at the group's delivery limit, so Handle avoids releases. Retries keep the
// lock. At a stop, acquired records still get their first attempt if it can start within half of DrainTimeout. While
// Handle holds a redelivered record, a failed last attempt does not end it: it calls OnError, and starts the attempts again.
//
// The promises of [Consumer.Handle] on sent records, late successes and membership apply here too. A handler's context has the values
// of ctx. It ends only if the call is still running at [HandleOptions.Timeout], if a renewal finds that the lock is lost, or when the
// member leaves, at most DrainTimeout after a stop. Handle then waits until all handlers have returned. It does not recover from a panic.
func (c *ShareConsumer) Handle(ctx context.Context, o HandleOptions, handler func(context.Context, Delivery) error) error {
	o = o.withDefaults(c.opts.MaxPollInterval)
	if err := c.prepareHandle(o); err != nil {
		return err
	}

	w := newShareWorkers(ctx, c, o, handler)
	drained := make(chan error, 1)
	go func() { drained <- w.limitDrain() }()
	pollErr := w.start(ctx, c.cluster)
	if pollErr == nil {
		pollErr = w.feed()
	}

	w.stopFeed()
	w.awaitRecords()
	w.enter(handling.Left)
	drainErr := <-drained

	w.linger.Stop()
	c.acceptNow()
	closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.opts.MaxWait+requestTimeout)
	defer cancel()
	closeErr := c.Close(closeCtx)
	recordErr := w.stop()
	return errors.Join(recordErr, pollErr, drainErr, closeErr)
}

// prepareHandle keeps the consumer from buffering whole batches. Their locks would expire behind slow handlers, until the
// records reach the delivery limit without ever being handled.
func (c *ShareConsumer) prepareHandle(o HandleOptions) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.mu.fatal != nil:
		return c.mu.fatal
	case o.Workers < 0 || o.DrainTimeout < 0:
		return errors.New("consume: Workers or DrainTimeout is negative")
	case c.mu.started:
		return errors.New("consume: Handle needs a share consumer that has not been polled")
	}
	c.opts.Explicit, c.opts.RecordLimit, c.mu.inHandle = true, true, true
	return nil
}
