package consume

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
)

// locksPerWorker lets the workers continue during a fetch. More would keep records from idle members.
const locksPerWorker = 4

// acceptLinger is how long a handled record waits for a fetch. A crash repeats the records of that time.
const acceptLinger = 50 * time.Millisecond

// shareWorkers runs the handlers of [ShareConsumer.Handle].
type shareWorkers struct {
	consumer *ShareConsumer
	opts     HandleOptions
	handler  func(context.Context, Delivery) error

	starting context.Context // No attempt starts after it has ended.
	stop     context.CancelFunc
	failure  atomic.Pointer[error] // The error of the first record that could not be handled.

	running    chan struct{} // A semaphore for the calls of the handler.
	held       atomic.Int64  // The records that are polled but not finished.
	finished   chan struct{}
	linger     *time.Timer // Calls acceptNow.
	goroutines sync.WaitGroup
}

// Handle calls handler for each record until ctx ends, and then closes the consumer. It returns nil after an orderly
// stop. It implies [ShareOptions.Explicit] and [ShareOptions.RecordLimit], and the application must not poll or acknowledge.
//
// Handlers run concurrently and in no order. Handle acquires at most four records for each worker, renews their locks,
// and accepts a record when its handler or DeadLetter returns nil. Retries keep the lock, so they do not count against
// the group's delivery limit. When Handle ends, running handlers finish, and all other records are released.
//
// A handler's context has the values of ctx. It is canceled only after DrainTimeout, or when a renewal finds that the
// lock is lost. Handle waits until all handlers have returned.
func (c *ShareConsumer) Handle(ctx context.Context, o HandleOptions, handler func(context.Context, Delivery) error) error {
	o = o.withDefaults(c.opts.MaxPollInterval)
	if err := c.prepareHandle(o); err != nil {
		return err
	}
	w := &shareWorkers{consumer: c, opts: o, handler: handler, running: make(chan struct{}, o.Workers), finished: make(chan struct{}, 1)}
	w.starting, w.stop = context.WithCancel(ctx)
	w.linger = time.AfterFunc(acceptLinger, c.acceptNow)
	handling, abandon := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abandon(nil)
	err := w.feed(handling)
	w.stop()
	limit := time.AfterFunc(o.DrainTimeout, func() { abandon(o.drainTimeoutError()) })
	w.goroutines.Wait()
	limit.Stop()
	w.linger.Stop()
	c.acceptNow()
	if failure := w.failure.Load(); failure != nil {
		err = errors.Join(*failure, err)
	}
	closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.opts.MaxWait+requestTimeout)
	defer cancel()
	return errors.Join(err, context.Cause(handling), c.Close(closeCtx))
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
	c.opts.Explicit, c.opts.RecordLimit = true, true
	return nil
}

// feed polls for as many records as there is room for.
func (w *shareWorkers) feed(handling context.Context) error {
	for w.starting.Err() == nil {
		room := locksPerWorker*w.opts.Workers - int(w.held.Load())
		if room <= w.opts.Workers/2 { // A fetch for each finished record would cost more than handling it.
			select {
			case <-w.finished:
			case <-w.starting.Done():
			}
			continue
		}
		deliveries, err := w.consumer.PollUpTo(w.starting, room)
		switch {
		case err == nil, errors.Is(err, context.Cause(w.starting)):
		case w.consumer.isTerminated():
			return err
		default:
			w.opts.OnError(err)
		}
		w.held.Add(int64(len(deliveries)))
		for _, d := range deliveries {
			d.Record = cloneRecord(d.Record)
			w.goroutines.Go(func() { w.run(handling, d) })
		}
	}
	return nil
}

// run makes all attempts at a record. The backoff after a failure occupies no worker.
func (w *shareWorkers) run(ctx context.Context, d Delivery) {
	defer wake(w.finished)
	defer w.held.Add(-1)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.goroutines.Go(func() {
		w.keepLock(ctx, d)
		cancel()
	})
	for attempt := 1; w.attempt(ctx, d, attempt); attempt++ {
		backoff.Sleep(w.starting, backoff.Delay(attempt-1))
	}
}

func (w *shareWorkers) attempt(ctx context.Context, d Delivery, number int) (retry bool) {
	if acquire(w.starting, w.running) != nil {
		return false
	}
	defer func() { <-w.running }()
	if w.starting.Err() != nil || !w.consumer.holds(d) {
		return false
	}
	retry, err := w.opts.afterAttempt(ctx, d.Record, number, w.handler(ctx, d))
	switch {
	case retry, ctx.Err() != nil:
	case err != nil:
		w.failure.CompareAndSwap(nil, new(err))
		w.stop()
	default:
		w.acceptLater(d)
	}
	return retry
}

// keepLock renews a record's lock halfway to each deadline, until ctx ends or the lock is lost.
func (w *shareWorkers) keepLock(ctx context.Context, d Delivery) {
	for backoff.Sleep(ctx, max(time.Until(d.Deadline())/2, cluster.RetryPause)) {
		err := w.consumer.Acknowledge(ctx, Renew, d)
		if err != nil && ctx.Err() == nil && !errors.Is(err, errAcknowledged) {
			w.opts.OnError(err)
		}
		if !w.consumer.holds(d) {
			return
		}
	}
}

// holds reports whether the consumer may still have a record's lock.
func (c *ShareConsumer) holds(d Delivery) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return d.lock.lost(time.Now()) == nil
}

// acceptLater lets the next fetch carry a record's acceptance. A request of its own would delay that fetch by a write
// to the share coordinator's log. Poll or Close reports a failure.
func (w *shareWorkers) acceptLater(d Delivery) {
	c := w.consumer
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.returned = append(c.mu.returned, d.lock); len(c.mu.returned) == 1 {
		w.linger.Reset(acceptLinger)
	}
}

func (c *ShareConsumer) acceptNow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.acceptReturnedLocked(time.Now())
	c.dispatchLocked()
}
