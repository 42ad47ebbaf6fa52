package storelog

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// Gaps inside a log are not stored, so the first scrub after a start must be quick. Later ones only look for new damage.
	firstScrubBytesPerTick = 64 << 20
	scrubBytesPerTick      = 1 << 20
	// minReadCost is what a small read counts as, in bytes.
	minReadCost = 16 << 10
	// scrubPause is the time between two scrubs.
	scrubPause = time.Minute
)

// scrub is the state of the background read of all records, which finds damage while another store still has a copy.
type scrub struct {
	unverified atomic.Bool // The first scrub has not finished.

	// Used only by Maintain's goroutine.
	reader *Reader
	todo   []scrubTask
	nextAt time.Time
}

type scrubTask struct {
	partition *Partition
	piece     *piece
	next, end uint64
}

// Unverified reports whether the store has records that it has not read since it started.
func (l *Logs) Unverified() bool { return l.scrub.unverified.Load() }

func (l *Logs) beginScrub(now time.Time) {
	l.scrub.nextAt = now.Add(scrubPause)
	for _, p := range l.Partitions() {
		for _, x := range p.pieces() {
			l.scrub.todo = append(l.scrub.todo, scrubTask{p, x, 0, uint64(x.storedEnd())})
		}
	}
}

func (l *Logs) continueScrub(now time.Time) {
	s, budget := &l.scrub, scrubBytesPerTick
	if len(s.todo) == 0 && !now.Before(s.nextAt) {
		l.beginScrub(now)
	}
	if l.Unverified() {
		budget = firstScrubBytesPerTick
	}
	for budget > 0 && len(s.todo) > 0 {
		t := &s.todo[0]
		if held, ok := t.piece.held().From(t.next); ok && held.From < t.end {
			budget -= max(minReadCost, l.scrubSome(t, held))
		} else {
			*t, s.todo, s.nextAt = scrubTask{}, s.todo[1:], now.Add(scrubPause)
		}
	}
	if len(s.todo) == 0 {
		s.unverified.Store(false)
	}
}

// scrubSome reads from the start of a range, and returns the number of bytes.
func (l *Logs) scrubSome(t *scrubTask, held rfc46.Range) (bytes int) {
	l.closeIdleIfNeeded()
	batches, err := l.scrub.reader.read(t.partition, t.piece, held.From, math.MaxInt64)
	if now := l.opts.Now(); err != nil && now.Sub(l.maintenance.errorLoggedAt) >= errorLogInterval {
		l.maintenance.errorLoggedAt = now
		l.opts.Log.Error("cannot read records", "topic", t.partition.Subject, "producer", t.partition.Address, "err", err)
	}
	switch {
	case errors.Is(err, commitlog.ErrDamaged), errors.Is(err, commitlog.ErrOffline):
		// The rest of the segment cannot be served either, so it must not count as a copy.
		if segment, ok, _ := t.piece.SealedAbove(model.Offset(held.From)); ok {
			held.To = min(held.To, uint64(segment.End))
		}
		l.stat.damaged.Add(t.partition.addHoles(t.piece, rfc46.Ranges{held}))
		l.changed(t.partition)
	case err != nil: // The records may be intact, so the next tick tries again.
		return firstScrubBytesPerTick
	}
	t.next = held.From + 1
	for _, b := range batches {
		bytes, t.next = bytes+len(b), uint64(b.End())
	}
	return bytes
}

// discardRepairedDamage replaces damaged bytes with empty batches once other logs have their records. A failure is
// retried at the next checkpoint.
func (l *Logs) discardRepairedDamage(now time.Time) error {
	var errs []error
	for _, p := range l.Partitions() {
		if l.Unverified() || !p.damaged.CompareAndSwap(true, false) {
			continue
		}
		for _, x := range p.pieces() {
			if x.Err() != nil || len(x.Damaged()) == 0 {
				continue
			}
			if p.damaged.Store(true); isRepaired(p, x) {
				errs = append(errs, l.discardDamage(now, p, x))
			}
		}
	}
	return errors.Join(errs...)
}

func isRepaired(p *Partition, x *piece) bool {
	needed := p.Holding().Gaps.Union(x.held())
	for _, d := range x.Damaged() {
		if len(needed.Within(offsets(d.From, d.To))) > 0 {
			return false
		}
	}
	return true
}

func (l *Logs) discardDamage(now time.Time, p *Partition, x *piece) error {
	if err := x.Roll(); err != nil {
		return err
	}
	l.touch(p)
	l.sweep()
	if err := l.checkpoint(); err != nil {
		return err
	}
	r := commitlog.NewRepairer(x.Log)
	err := r.Repair(context.Background(), commitlog.RepairOptions{Fetch: r.Placeholder, RecoveryPoint: l.maintenance.recoveryPoints[x.name], Now: now})
	if err == nil {
		_, err = x.DeleteExpired(now, 0)
	}
	return err
}
