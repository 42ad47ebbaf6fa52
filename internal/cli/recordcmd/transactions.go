package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// quietTransactionWait is how long a command always waits for open transactions. One that has just committed needs that for its markers.
	quietTransactionWait = 2 * time.Second
	// stableOffsetInterval is how often a command that cannot read yet looks up the last stable offsets.
	stableOffsetInterval = 100 * time.Millisecond
)

// errOnlyOpenLeft ends a read without a failure: all that is left lies behind open transactions, and is not worth a wait.
var errOnlyOpenLeft = errors.New("only open transactions are left")

// heldBackError means that a transaction has outlasted the timeout, and that everything else is read.
type heldBackError struct{ error }

// transactionWait limits how long a command waits for the transactions that were open at its start.
type transactionWait struct {
	*session
	began, checked time.Time
	isNoted        bool
	// hiding is what was last found to hide committed records.
	hiding browse.HeldBack
}

func (d *session) newTransactionWait() *transactionWait {
	return &transactionWait{session: d, began: time.Now()}
}

// check is for a reader's pauses. If only records behind open transactions are left, it returns what [transactionWait.judge] does.
// Call it after flush, which says whether the command is idle.
func (w *transactionWait) check(reader *browse.Reader, ends lookup.Offsets) error {
	deadline := w.began.Add(w.flags.Timeout)
	hasJustExpired := w.checked.Before(deadline) && time.Now().After(deadline)
	isDue := w.isIdle || hasJustExpired || time.Since(w.checked) >= browse.IdleInterval
	if w.flags.level != readCommitted || ends == nil || !isDue {
		return nil
	}
	w.checked = time.Now()

	stopped := lookup.Offsets{}
	for _, p := range reader.Assignment() {
		position, _ := reader.Position(p)
		if position >= ends[p] {
			continue
		}
		if lag, isKnown := reader.Lag(p); !isKnown || lag > 0 {
			return nil
		}
		stopped[p] = position
	}
	return w.judge(stopped, ends)
}

// judge notes the wait, or ends it with errOnlyOpenLeft or a heldBackError. stopped has the positions at which open transactions seem
// to stop the command.
func (w *transactionWait) judge(stopped, ends lookup.Offsets) error {
	waited := time.Since(w.began)
	isOver := waited >= w.flags.Timeout
	if !isOver && !w.isIdle && waited < quietTransactionWait {
		return nil
	}

	ctx, cancel := w.flags.WithTimeout(w.ctx)
	defer cancel()
	a := admin.New(w.m).Once()
	held, _ := browse.FindHeldBack(ctx, a, stopped) // The read reports a partition that does not respond.
	if len(held) == 0 {
		return nil
	}
	for p, r := range held {
		held[p] = browse.Range{Partition: p.Index, Start: r.Start, End: min(r.End, ends[p])}
	}

	switch {
	case len(held) == len(stopped) && !w.isIdle && (w.flags.stopsAtTransaction || !w.hidesCommitted(ctx, held)):
		w.note("%v are left out, because a transaction is open", held)
		return errOnlyOpenLeft
	case isOver:
		return heldBackError{w.outlasted(held, held.TransactionalIDs(ctx, a))}
	case w.isIdle:
		w.note("%v are left out, because a transaction is open", held)
	case !w.isNoted:
		w.isNoted = true
		w.note("waiting up to %v for an open transaction, which holds back committed records among %v", w.flags.Timeout, held)
	}
	return nil
}

// hidesCommitted reads the same offsets only once.
func (w *transactionWait) hidesCommitted(ctx context.Context, held browse.HeldBack) bool {
	if !maps.Equal(held, w.hiding) && !held.HidesCommitted(ctx, w.m) {
		return false
	}
	w.hiding = held
	return true
}

func (w *transactionWait) outlasted(held browse.HeldBack, ids []string) error {
	if len(ids) == 0 {
		topics := lookup.TopicsOf(slices.Collect(maps.Keys(held)))
		return fmt.Errorf("%v are left out, because a transaction is still open after %v: raise --timeout, stop there with "+
			"--stop-at-transaction, or look for it with \"barnabas txn list --state Ongoing\" and \"barnabas txn find-hanging %s\"", held, w.flags.Timeout, topics[0])
	}
	return fmt.Errorf("%v are left out, because the transaction of %s is still open after %v: raise --timeout, stop there with "+
		"--stop-at-transaction, or run: barnabas txn describe %s",
		held, phrase.Printable(phrase.List(ids)), w.flags.Timeout, phrase.ShellWord(ids[0]))
}

func (f *consumeFlags) addStopFlag(flags *pflag.FlagSet) {
	flags.BoolVar(&f.stopsAtTransaction, "stop-at-transaction", false, "end at an open transaction, even if it holds back committed records")
}

// awaitTransactions is for a command that needs its ends before it reads. It waits until no open transaction begins before them, or
// moves the ends back to those transactions. If that leaves out committed records, the command fails when it has done the rest.
func (d *session) awaitTransactions(starts, ends lookup.Offsets) error {
	unstable := maps.Clone(starts)
	maps.DeleteFunc(unstable, func(p model.Partition, start model.Offset) bool { return start >= ends[p] })
	for w := d.newTransactionWait(); len(unstable) > 0; {
		ctx, cancel := d.flags.WithTimeout(d.ctx)
		stable, err := lookup.OffsetsAt(ctx, admin.New(d.m), slices.Collect(maps.Keys(unstable)), lookup.Latest, consume.ReadCommitted)
		cancel()
		if err != nil {
			return d.explain(err)
		}

		maps.DeleteFunc(stable, func(p model.Partition, offset model.Offset) bool { return offset >= ends[p] })
		unstable = stable
		if err := w.judge(unstable, ends); err != nil {
			maps.Copy(ends, unstable)
			if err != errOnlyOpenLeft {
				d.flags.incomplete = err
			}
			return nil
		}
		if len(unstable) > 0 && !backoff.Sleep(d.ctx, stableOffsetInterval) {
			return context.Cause(d.ctx)
		}
	}
	return nil
}
