package commitlog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrNotSealed reports that a repair must rewrite a segment that is still active, or that the recovery point still
// refers to. The caller should roll the log, store a new recovery point and retry.
var ErrNotSealed = errors.New("commitlog: segment to rewrite is not below the recovery point")

// maxOverwrite is the largest range that is repaired by overwriting it, which needs the
// whole replacement in memory.
const maxOverwrite = 32 << 20

// maxRewrites is how many new files in a row may turn out to be unreadable. One may have hit another bad sector, but then the
// disk is to blame, and the caller should let another replica lead.
const maxRewrites = 3

// Repairer replaces the damaged parts of a log, and supplies replacements to other replicas.
type Repairer struct{ log *Log }

// NewRepairer returns a repairer for l.
func NewRepairer(l *Log) Repairer { return Repairer{l} }

// Replacement holds intact batches from another replica.
type Replacement struct {
	// Batches are all that the replica has from the requested offset up to End.
	Batches []byte
	End     model.Offset
	// Aborted are the aborted transactions that overlap Batches. Only ProducerID and First are used.
	Aborted []AbortedTxn
}

// ReadReplacement returns verified batches starting at an offset. It returns at least one batch, if there is any.
func (p Repairer) ReadReplacement(from model.Offset, maxBytes int) (r Replacement, err error) {
	v, err := p.log.ReadScheduled(context.Background(), iosched.CatchUp, from, p.log.End(), maxBytes)
	if err != nil {
		return r, err
	}
	defer v.Close()
	if r.Batches, err = v.Bytes(nil); err != nil {
		return r, err
	}
	r.End = v.End()
	if r.Aborted, err = p.log.Aborted(from, r.End); err != nil {
		return r, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return r, nil
}

// RepairOptions configure [Repairer.Repair] and [Repairer.Resync].
type RepairOptions struct {
	// Fetch returns the first batches of an offset range, starting with the one that holds
	// from. If it is nil, only damage that needs no other replica is repaired.
	Fetch func(ctx context.Context, from, to model.Offset) (Replacement, error)
	// RecoveryPoint is the last recovery point that the caller has stored durably.
	RecoveryPoint RecoveryPoint
	// Compacted must be set if the log is or was compacted.
	Compacted bool
	// Now is the current time, from which the delay for deleting replaced files is measured.
	Now time.Time
}

// ErrOtherEpoch reports that a replacement does not fit the log's leader epochs. That happens if the damage hid the start
// of an epoch from recovery.
var ErrOtherEpoch = fmt.Errorf("commitlog: its %w", errLeaderEpoch)

// ErrNoReplica reports that a repair needs records and has no replica to fetch them from.
var ErrNoReplica = errors.New("commitlog: no other replica")

// Repair replaces the ranges that [Log.Damaged] returns, and nothing else. It never truncates.
//
// If the replacement has the same size as the damaged bytes, Repair overwrites them in place. A crash during that
// write can affect only bytes that were already damaged. Otherwise Repair rewrites the segment and swaps it in, as
// the cleaner does. If a range cannot be repaired, Repair continues with the next and returns all errors. It cannot
// run concurrently with [Cleaner.Clean].
func (p Repairer) Repair(ctx context.Context, o RepairOptions) error {
	return p.log.wrap("repair", p.run(ctx, o, func(ctx context.Context, r *repair) error {
		var errs []error
		for _, s := range r.segments {
			errs = append(errs, r.segment(ctx, s))
		}
		return errors.Join(errs...)
	}))
}

// Resync replaces all segments that hold offsets of a range with the batches of another
// replica, one segment at a time, in the given order. It stops at the first error.
func (p Repairer) Resync(ctx context.Context, from, to model.Offset, descending bool, o RepairOptions) error {
	return p.log.wrap("resync", p.run(ctx, o, func(ctx context.Context, r *repair) error {
		segments := r.segmentsBetween(from, to)
		if len(segments) > 0 && !r.mayRewrite(segments[len(segments)-1]) {
			return ErrNotSealed
		}
		if descending {
			slices.Reverse(segments)
		}
		for _, s := range segments {
			if err := r.rewriteSegment(ctx, s, []DamagedRange{{From: s.base, To: r.endOf(s), End: s.size}}); err != nil {
				return err
			}
		}
		return nil
	}))
}

// repair is the state of one call of Repair or Resync.
type repair struct {
	*rewriter
	opts   RepairOptions
	epochs epochHistory
}

func (p Repairer) run(ctx context.Context, o RepairOptions, do func(context.Context, *repair) error) error {
	ctx, end, err := p.log.rewrites.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	epochs, err := p.log.Epochs() // Without them, the records of a diverged replica would pass for a replacement.
	if err != nil {
		return err
	}
	r, err := newRewriter(p.log, iosched.CatchUp, CleanScope{Limit: math.MaxInt64, RecoveryPoint: o.RecoveryPoint}, defaultCleanBuffer, o.Now, nil)
	if err != nil {
		return err
	}
	return do(ctx, &repair{r, o, epochs})
}

func (r *repair) mayRewrite(s *segment) bool { return s.base < r.limit }

func (r *repair) segment(ctx context.Context, s *segment) error {
	r.l.mu.Lock()
	damage, rewrites := s.health.damage, s.health.rewrites
	r.l.mu.Unlock()
	if slices.ContainsFunc(damage, func(d DamagedRange) bool { return r.isReadableAgain(s, d) }) {
		r.l.markSuspect(s, errReadableAgain)
		return nil
	}
	if i := slices.IndexFunc(damage, func(d DamagedRange) bool { return vfs.IsUnreadable(d.Err) }); i >= 0 && rewrites >= maxRewrites {
		return fmt.Errorf("the segment is still unreadable after %d repairs: %w", rewrites, damage[i].Err)
	}
	var rest []DamagedRange
	var errs []error
	for _, d := range damage {
		if done, err := r.overwrite(ctx, s, d); err != nil {
			errs = append(errs, err)
		} else if !done {
			rest = append(rest, d)
		}
	}
	if len(rest) == 0 || len(errs) > 0 {
		return errors.Join(errs...)
	}
	// Copying a segment is expensive, so check first that every range has a replacement.
	for _, d := range rest {
		if _, err := r.fetch(ctx, d, func(record.Batch, *AbortedTxn) (bool, error) { return false, nil }); err != nil {
			return err
		}
	}
	if !r.mayRewrite(s) {
		return ErrNotSealed
	}
	return r.rewriteSegment(ctx, s, rest)
}

// errReadableAgain is the reason for another scrub of a segment, which then finds less damage or none.
var errReadableAgain = errors.New("an unreadable range can be read again")

// isReadableAgain reports whether a range was damaged only by a read error that has passed, as when a network volume was
// briefly unreachable. A log without other replicas would otherwise withhold intact records until the next periodic scrub.
func (r *repair) isReadableAgain(s *segment, d DamagedRange) bool {
	if !vfs.IsUnreadable(d.Err) {
		return false
	}
	h, err := r.l.openFile(s)
	if err != nil {
		return false
	}
	defer h.release()
	n, _ := io.Copy(io.Discard, io.NewSectionReader(h, d.Position, d.End-d.Position))
	return n == d.End-d.Position
}

// overwrite repairs a range in place in the segment file. It reports false if the replacement differs from the
// original batches, because the indexes would then no longer match.
func (r *repair) overwrite(ctx context.Context, s *segment, d DamagedRange) (done bool, err error) {
	size := d.End - d.Position
	wholeFileIsBad := errors.Is(d.Err, errFileMissing) || errors.Is(d.Err, errOffsetSum)
	if size == 0 || size > maxOverwrite || d.From == d.To || wholeFileIsBad {
		return false, nil
	}
	h, err := r.l.openFile(s)
	if err != nil {
		return false, err
	}
	defer h.release()
	old := make([]byte, size)
	n, err := h.ReadAt(old, d.Position) // Missing bytes count as different from the replacement.
	if vfs.IsUnreadable(err) {
		return false, nil // A new file avoids the bad blocks, which the kernel may have to read in order to overwrite them.
	}
	canFixEpochLocally := errors.Is(d.Err, errLeaderEpoch) && r.opts.Fetch == nil && n == len(old)
	if canFixEpochLocally {
		err := eachBatch(old, func(b record.Batch) error {
			b.SetLeaderEpoch(r.epochs.at(b.BaseOffset()))
			return nil
		})
		return true, cmp.Or(err, r.write(s, h, d, old))
	}
	var fetched []byte
	summary, epochsMatch := segmentSummary{end: d.From}, true
	_, err = r.fetch(ctx, d, func(b record.Batch, _ *AbortedTxn) (more bool, err error) {
		summary.add(b)
		fetched, epochsMatch = append(fetched, b...), epochsMatch && r.epochs.matches(b)
		return int64(len(fetched)) <= size, nil
	})
	replicaHasSameBytes := errors.Is(d.Err, errLeaderEpoch) && n > 0 && bytes.Equal(fetched, old[:n])
	layoutDiffers := int64(len(fetched)) != size || summary.compacted || summary.end != d.To
	switch {
	case err != nil:
		return false, err
	case replicaHasSameBytes:
		if moved, err := r.l.lowerEpochStart(record.Batch(fetched).LeaderEpoch(), d.From); moved || err != nil {
			return true, cmp.Or(err, r.write(s, h, d, fetched))
		}
		return true, r.write(s, h, d, nil)
	case layoutDiffers:
		return false, nil
	case !epochsMatch:
		return false, fmt.Errorf("replacement for offsets %d to %d: %w", d.From, d.To-1, ErrOtherEpoch)
	}
	return true, r.write(s, h, d, fetched)
}

// write durably overwrites a damaged range with b and makes the range readable. If b is nil, nothing is written,
// because another replica has confirmed the existing bytes.
func (r *repair) write(s *segment, h *handle, d DamagedRange, b []byte) error {
	l := r.l
	// Holding removal keeps a truncation or deletion from changing the segment between the check and the write.
	l.removal.Lock()
	defer l.removal.Unlock()
	if err := r.checkLog(); err != nil || l.isGone(s) {
		return cmp.Or(err, ErrChanged)
	}
	if b != nil {
		if _, err := h.WriteAt(b, d.Position); err != nil {
			return err
		}
		// Sync before the damage is cleared. Otherwise the range would count as repaired while a power failure can still
		// undo the write.
		if err := l.syncGuard.Do(h.Sync); err != nil {
			return l.fail(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	health := &s.health
	health.repairs++
	health.damage = slices.DeleteFunc(slices.Clone(health.damage), func(x DamagedRange) bool { return x.Position == d.Position })
	health.suspect = true // The next scrub verifies the result and the indexes.
	if b == nil {
		health.epochsDiffer, health.epochsConfirmed = true, true
	}
	return nil
}

// fetch calls take with each verified replacement batch for a range, and with the aborted transaction that the batch
// belongs to, if any. It returns the offset that it reached. Records below the log start offset are deleted and need
// no replacement.
func (r *repair) fetch(ctx context.Context, d DamagedRange, take func(record.Batch, *AbortedTxn) (more bool, err error)) (model.Offset, error) {
	next := d.From
	for from := max(d.From, r.l.Start()); from < d.To; {
		if r.opts.Fetch == nil {
			return 0, ErrNoReplica
		}
		got, err := r.opts.Fetch(ctx, from, d.To)
		if err != nil {
			return 0, err
		}
		if got.End <= from {
			return 0, fmt.Errorf("the other replica has no records from offset %d", from)
		}
		txns := newCleanTxns()
		txns.expect(got.Aborted)
		for rest := got.Batches; len(rest) > 0; {
			var b record.Batch
			if b, rest, err = record.Next(rest); err != nil {
				return 0, err
			}
			if b.BaseOffset() >= d.To {
				break
			}
			outOfRange := b.BaseOffset() < next || b.LastOffset() < b.BaseOffset() || b.LastOffset() >= d.To
			if outOfRange || b.CRC() != b.ComputeCRC() {
				return 0, fmt.Errorf("replacement for offsets %d to %d: invalid batch at offset %d", d.From, d.To-1, b.BaseOffset())
			}
			next = b.End()
			if more, err := take(b, abortedOf(txns, b)); err != nil || !more {
				return next, err
			}
		}
		from = got.End
	}
	return d.To, nil
}

// abortedOf returns the aborted transaction that a data batch or marker belongs to, using the same rule as a
// consumer.
func abortedOf(txns *cleanTxns, b record.Batch) *AbortedTxn {
	txns.upTo(b.LastOffset())
	txn := txns.aborting[b.ProducerID()]
	if txn == nil || !b.IsTransactional() {
		return nil
	}
	if b.IsControl() {
		delete(txns.aborting, b.ProducerID())
	}
	return &txn.AbortedTxn
}
