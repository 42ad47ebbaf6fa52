package storelog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/runbatch"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// writeBytes is the target size of one write, capped by the segment size.
	writeBytes = 2 << 20
	// maxRetainedBuffer is the largest buffer retained between writes.
	maxRetainedBuffer = 2*writeBytes + runbatch.MaxBytes
)

// appender is the state that Append keeps between calls.
type appender struct {
	builder       *record.Builder
	buf           []byte
	targets       []*piece                  // The log that each run went to, or nil.
	failed        map[rfc46.Partition]error // Partitions that failed in the last call.
	split         []rfc46.Partition         // Partitions that were to be split since the last Report.
	createdDir    bool                      // A log's directory is not durable yet.
	failure       failureState
	splitLoggedAt time.Time
}

func (a *appender) init() {
	a.builder = record.NewBuilder(record.BuilderOptions{})
	a.failed = map[rfc46.Partition]error{}
}

var errFull = fmt.Errorf("storelog: the disk is full except for the reserve: %w", syscall.ENOSPC)

// Append adds runs to their partitions and, with Options.Sync, makes them durable. If a run is rejected, so are the later
// ones of its partition. Append returns why for each such partition; the map is valid until the next call or Report.
func (l *Logs) Append(runs []rfc46.Run) map[rfc46.Partition]error {
	a := &l.appender
	clear(a.failed)
	a.targets = append(a.targets[:0], make([]*piece, len(runs))...)
	fresh := l.planLogs(runs)
	for i := range runs {
		if r := &runs[i]; a.failed[r.Partition] == nil {
			var err error
			if a.targets[i], err = l.appendRun(r, fresh[i]); err != nil {
				a.failed[r.Partition] = err
			}
		}
	}
	if cap(a.buf) > maxRetainedBuffer {
		a.buf = nil
	}
	l.finish(runs)
	l.logFailureState()
	return a.failed
}

// Report tells a writer what has changed or failed since the last call. Only the goroutine that appends may call it.
func (l *Logs) Report(now time.Time, w *rfc46.Writer) {
	l.mu.Lock()
	changed := slices.SortedFunc(maps.Keys(l.mu.unreported), rfc46.Partition.Compare)
	if len(changed) > 0 {
		l.mu.unreported = map[rfc46.Partition]bool{}
	}
	l.mu.Unlock()
	w.SetFull(l.isFull())
	for _, of := range changed {
		if p := l.find(of); p != nil {
			w.Stored(now, of, p.Holding())
		}
	}
	for _, of := range slices.SortedFunc(maps.Keys(l.appender.failed), rfc46.Partition.Compare) {
		w.AppendFailed(now, of)
	}
	for _, of := range l.appender.split {
		w.AppendFailed(now, of)
	}
	clear(l.appender.failed)
	l.appender.split = nil
}

// planLogs rejects the runs that cannot be stored. It lists a new log for each other run that continues none, and returns
// these entries by the index of the run.
func (l *Logs) planLogs(runs []rfc46.Run) map[int]*entry {
	byRun, ends, failed := map[int]*entry{}, map[rfc46.Partition]uint64{}, l.appender.failed
	var fresh []*entry
	for i := range runs {
		r := &runs[i]
		end, follows := ends[r.Partition]
		ends[r.Partition] = r.End()
		isUnlinked := (!follows || end != r.First) && l.isUnlinked(r)
		for x := l.continuedBy(r); x != nil && (isUnlinked && x.unlinked != x.End() || !l.isAppendable(x)); x = l.continuedBy(r) {
			x.abandoned = true
		}
		if err := cmp.Or(failed[r.Partition], l.checkRun(r)); err != nil {
			failed[r.Partition] = err
		} else if (!follows || end != r.First) && l.continuedBy(r) == nil {
			e := &entry{Partition: r.Partition, first: model.Offset(r.First)}
			if isUnlinked {
				e.unlinked = e.first
			}
			if !follows && l.beginsPartition(r) {
				e.first = 0
			}
			byRun[i], fresh = e, append(fresh, e)
		}
	}
	if err := l.assignNumbers(fresh); err != nil {
		for _, e := range fresh {
			failed[e.Partition] = err
		}
	}
	return byRun
}

// isAppendable reports whether a log is undamaged. Recovery may take damage for a torn tail, and cut what follows it. An append to
// a shortened file leaves such damage.
func (l *Logs) isAppendable(x *piece) bool {
	return len(*x.holes.Load()) == 0 && l.checkInPlace(x.Log) == nil
}

func (l *Logs) checkRun(r *rfc46.Run) error {
	if l.dir.ReserveSpent() {
		return errFull
	}
	p := l.find(r.Partition)
	if p == nil {
		return nil
	}
	for _, x := range p.pieces() {
		if err := x.Err(); err != nil {
			return err
		}
	}
	if h := p.Holding(); len(rfc46.Span(r.First, min(r.End(), h.End)).Without(h.Gaps)) > 0 {
		return fmt.Errorf("%w: %d, end %d", commitlog.ErrNotNext, r.First, h.End)
	}
	return nil
}

// continuedBy returns the log that ends where a run begins, or nil. A split may leave an empty log before its first offset. That one
// takes no records, because their deletion by retention would look like a gap.
func (l *Logs) continuedBy(r *rfc46.Run) *piece {
	if p := l.find(r.Partition); p != nil {
		for _, x := range p.pieces() {
			if x.End() == model.Offset(r.First) && x.End() >= x.first && !x.abandoned {
				return x
			}
		}
	}
	return nil
}

// appendRun returns the log that it has written to, even after an error.
func (l *Logs) appendRun(r *rfc46.Run, fresh *entry) (x *piece, err error) {
	l.closeIdleIfNeeded()
	if x = l.continuedBy(r); x == nil {
		if fresh == nil {
			return nil, commitlog.ErrClosed // Retention has just retired the log.
		}
		if x, err = l.createLog(fresh, model.Offset(r.First)); err != nil {
			return nil, err
		}
	}
	l.touch(l.find(r.Partition))
	return x, l.write(x, r)
}

func (l *Logs) createLog(e *entry, start model.Offset) (*piece, error) {
	dir := l.dir.LogPath(e.name.String())
	if err := l.opts.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	l.appender.createdDir = true
	log, err := commitlog.Open(l.opts.FS, dir, l.options())
	if err == nil && start > 0 {
		if err = log.TruncateFullyAndStartAt(start, commitlog.ReasonRequest); err != nil {
			err = errors.Join(err, log.Close())
		}
	}
	if err != nil {
		return nil, errors.Join(err, l.opts.FS.RemoveAll(dir)) // Each retry takes a new number.
	}
	x := newPiece(log, e)
	l.partitionOf(e).add(x)
	return x, nil
}

// write puts a run into a log, in batches.
func (l *Logs) write(x *piece, r *rfc46.Run) (err error) {
	now, atOnce := cmp.Or(r.Time, l.opts.Now()).UnixMilli(), int(min(writeBytes, l.opts.SegmentBytes))
	x.newest.Store(max(x.newest.Load(), now))
	buf, next := l.appender.buf[:0], model.Offset(r.First)
	for rest := r.Contents; len(rest) > 0; {
		n, whole := runbatch.Length(rest), len(buf)
		if buf, err = l.encode(buf, next, now, r.Epoch, rest[:n]); err != nil {
			return err
		}
		next, rest = next+model.Offset(n), rest[n:]
		if whole > 0 && len(buf) > atOnce {
			if err := l.appendBatches(x.Log, buf[:whole]); err != nil {
				return err
			}
			buf = append(buf[:0], buf[whole:]...)
		}
	}
	if err := l.appendBatches(x.Log, buf); err != nil {
		return err
	}
	l.appender.buf = buf
	x.tip.Store(&rfc46.Tip{Epoch: r.Epoch, Last: r.End() - 1})
	return nil
}

func (l *Logs) encode(buf []byte, base model.Offset, now int64, e rfc46.Epoch, contents [][]byte) ([]byte, error) {
	b := l.appender.builder
	b.Reset(record.BuilderOptions{
		BaseOffset: base, LeaderEpoch: model.NoEpoch, Producer: &record.Producer{ID: model.NoProducer, Epoch: -1, Sequence: baseSequenceAt(base)},
	})
	out, _, err := runbatch.Append(buf, b, now, e, contents)
	if b.Size() > maxRetainedBuffer {
		l.appender.builder = record.NewBuilder(record.BuilderOptions{})
	}
	return out, err
}

// appendBatches appends batches. A record larger than a segment gets a segment of its own.
func (l *Logs) appendBatches(log *commitlog.Log, batches []byte) error {
	l.makeSpace(int64(len(batches)))
	_, err := log.AppendAt(batches)
	if !errors.Is(err, commitlog.ErrTooLarge) {
		return err
	}
	o := l.options()
	o.SegmentBytes = int64(len(batches))
	log.Reconfigure(o)
	defer log.Reconfigure(l.options())
	_, err = log.AppendAt(batches)
	return err
}

// finish syncs the written logs if required, and makes their new records count as stored.
func (l *Logs) finish(runs []rfc46.Run) {
	a := &l.appender
	var written []*piece
	partitions := map[*piece]rfc46.Partition{}
	for i, x := range a.targets {
		if _, seen := partitions[x]; x != nil && !seen {
			written, partitions[x] = append(written, x), runs[i].Partition
		}
	}
	var lost error
	if l.opts.Sync && a.createdDir {
		lost = l.dir.SyncEntries()
		a.createdDir = lost != nil
	}
	if l.opts.Sync && lost == nil {
		l.sync(written) // An error takes the log offline.
	}
	for _, x := range written {
		if err := cmp.Or(lost, x.Err()); err != nil {
			a.failed[partitions[x]] = err
		} else if err := l.checkInPlace(x.Log); err != nil {
			a.failed[partitions[x]], x.abandoned = err, true
		} else if l.opts.Sync {
			x.stored.Store(int64(x.SyncedEnd()))
		} else {
			x.stored.Store(int64(x.End()))
		}
		l.changed(l.find(partitions[x]))
	}
	for i, x := range a.targets {
		l.count(&runs[i], x)
	}
}

// checkInPlace fails if a log's active segment was deleted or replaced. Writes and syncs of the open file would still succeed.
func (l *Logs) checkInPlace(log *commitlog.Log) error {
	active, err := log.Active()
	if err != nil || active.Bytes == 0 {
		return err
	}
	name := filepath.Join(log.Dir(), commitlog.FileName(active.Base, ".log"))
	info, err := l.opts.FS.Stat(name)
	if err == nil && info.Size < active.Bytes {
		return fmt.Errorf("%s has %d of %d bytes", name, info.Size, active.Bytes)
	}
	return err
}

// count takes note of whether a run was stored in x.
func (l *Logs) count(r *rfc46.Run, x *piece) {
	if a := &l.appender; x == nil || x.storedEnd() < model.Offset(r.End()) {
		a.failure.err = cmp.Or(a.failed[r.Partition], commitlog.ErrOffline)
		a.failed[r.Partition] = a.failure.err
		l.stat.rejected.Add(uint64(len(r.Contents)))
		l.noSpace.CompareAndSwap(false, vfs.IsNoSpace(a.failure.err))
		return
	}
	bytes := 0
	for _, c := range r.Contents {
		bytes += len(c)
	}
	l.stat.records.Add(uint64(len(r.Contents)))
	l.stat.bytes.Add(uint64(bytes))
}

// sync makes logs durable, with one file system sync if there are many. A log that fails goes offline.
func (l *Logs) sync(pieces []*piece) (failed []error) {
	type syncing struct {
		log *commitlog.Log
		s   commitlog.PendingSync
	}
	var syncs []syncing
	for _, x := range pieces {
		log := x.Log
		s, err := log.BeginSync()
		if err != nil {
			failed = append(failed, err)
			continue
		}
		syncs = append(syncs, syncing{log, s})
	}
	if len(syncs) == 0 {
		return failed
	}
	l.stat.syncs.Add(1)
	syncFS := l.dir.SyncFor(len(syncs))
	var all error
	if syncFS != nil {
		all = syncFS()
	}
	for _, x := range syncs {
		err := all
		if syncFS == nil {
			err = x.s.Flush()
		}
		if err := x.log.FinishSync(x.s, err); err != nil {
			failed = append(failed, err)
		}
	}
	return failed
}

// failureState tracks append failures for logging.
type failureState struct {
	err    error
	since  time.Time
	logged bool
}

// logFailureState logs once when appends start to fail and once when they recover.
func (l *Logs) logFailureState() {
	r := &l.appender.failure
	switch now := l.opts.Now(); {
	case r.err != nil && !r.logged:
		r.logged = true
		l.opts.Log.Error("cannot store records, not acknowledging them", "dir", l.dir.Path(), "err", r.err)
		fallthrough
	case r.err != nil:
		r.since = now
	case r.logged && now.Sub(r.since) > quietAfter:
		r.logged = false
		l.opts.Log.Info("storing records again", "dir", l.dir.Path())
	}
	r.err = nil
}

// quietAfter is the time without failures after which recovery is logged.
const quietAfter = 10 * time.Second
