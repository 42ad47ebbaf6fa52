package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
)

// Failed is the error of [Producer.Produce] where not all records were stored.
type Failed struct {
	// Errs has an error for each record, nil for those that are stored.
	Errs []error
}

// Error names the first failure, and how many there are.
func (f *Failed) Error() string {
	failures := f.Unwrap()
	if len(f.Errs) == 1 {
		return failures[0].Error()
	}
	return fmt.Sprintf("%d of %d records were not stored, the first: %v", len(failures), len(f.Errs), failures[0])
}

// Unwrap are the errors of the records that were not stored.
func (f *Failed) Unwrap() []error {
	return slices.DeleteFunc(slices.Clone(f.Errs), func(err error) bool { return err == nil })
}

// outcomes collects what became of the records of one call.
type outcomes struct {
	sync.Mutex
	errs []error
	bad  bool
	left int
	all  chan struct{}
}

func (o *outcomes) note(i int, err error) {
	o.Lock()
	defer o.Unlock()
	if err != nil {
		o.errs[i], o.bad = err, true
	}
	if o.left--; o.left == 0 {
		close(o.all)
	}
}

// Produce sends records and waits until each is stored or has failed; the error is a *Failed.
// If ctx ends before, some may be stored later.
func (p *Producer) Produce(ctx context.Context, records ...cluster.Record) error {
	if len(records) == 0 {
		return nil
	}
	o := &outcomes{errs: make([]error, len(records)), left: len(records), all: make(chan struct{})}
	for i := range records {
		if err := p.Send(ctx, records[i], func(r Result) { o.note(i, r.Err) }); err != nil {
			o.note(i, err)
		}
	}
	select {
	case <-o.all:
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		return fmt.Errorf("produce: %w", p.whyLocked(ctx))
	}
	if o.bad {
		return &Failed{o.errs}
	}
	return nil
}

// Flush waits until the outcomes of all records that were given before are told. None lingers
// meanwhile.
func (p *Producer) Flush(ctx context.Context) error {
	began := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.hurried++
	defer func() { p.mu.hurried-- }()
	for _, n := range p.mu.nodes {
		n.wakeLocked()
	}
	for p.pendingLocked(began) {
		if err := p.waitLocked(ctx); err != nil {
			return fmt.Errorf("produce: flush: %w", err)
		}
	}
	for last := p.mu.finished; p.mu.told < last; {
		if err := p.waitLocked(ctx); err != nil {
			return fmt.Errorf("produce: flush: %w", err)
		}
	}
	return nil
}

// pendingLocked reports that a batch begun by then has no outcome. They need not get them in
// their order.
func (p *Producer) pendingLocked(begun time.Time) bool {
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			if slices.ContainsFunc(l.all(), func(b *batch) bool { return !b.born.After(begun) }) {
				return true
			}
		}
	}
	return false
}

// waitLocked waits for the next outcomes to be told, without the lock.
func (p *Producer) waitLocked(ctx context.Context) error {
	if p.mu.news == nil {
		p.mu.news = make(chan struct{})
	}
	news := p.mu.news
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-news:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.whyLocked(ctx)
}

// whyLocked is why ctx ended, and what was in the way until then, if something was.
func (p *Producer) whyLocked(ctx context.Context) error {
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			if l.trouble != nil {
				return fmt.Errorf("%w: %s-%d: %w", context.Cause(ctx), t.name, l.index, l.trouble)
			}
		}
	}
	return context.Cause(ctx)
}

// Close sends what is left and waits for the outcomes as long as ctx allows; what has none
// then fails with [ErrClosed], though it may be stored. An open transaction is aborted, which may
// take up to five seconds even if ctx has ended. After Close no goroutine of the producer is left, and no buffer.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	first := !p.mu.closing
	p.mu.closing = true
	p.mu.Unlock()
	if !first {
		return nil
	}
	err := p.Flush(ctx)
	p.abortOnClose(ctx)
	p.mu.Lock()
	p.cancel() // With the lock nobody starts a goroutine after that.
	p.mu.Unlock()
	p.run.Wait()
	p.mu.Lock()
	for _, t := range p.mu.topics {
		for _, l := range t.lanes {
			l.giveUpLocked(ErrClosed)
		}
	}
	p.mu.spare, p.mu.record = nil, cluster.Record{}
	p.mu.Unlock()
	p.tell()
	return errors.Join(err, p.Flush(context.WithoutCancel(ctx))) // Until somebody else has told the last outcome.
}
