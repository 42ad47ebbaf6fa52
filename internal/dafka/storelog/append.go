package storelog

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// batchBytes and batchRecords limit the size of a batch, because fetching one record reads its whole batch. A single
	// record larger than batchBytes gets a batch of its own.
	batchBytes   = 128 << 10
	batchRecords = 1 << 14
	// writeBytes is the target size of one write, capped by the segment size.
	writeBytes = 2 << 20
	// maxRetainedBuffer is the largest buffer retained between writes.
	maxRetainedBuffer = 2*writeBytes + batchBytes
)

// appender is the state that Append keeps between calls.
type appender struct {
	builder    *record.Builder
	buf        []byte
	out        []Outcome
	touched    []*Partition
	failed     map[rfc46.Partition]bool // Partitions that failed in this call.
	createdDir bool
	failure    failureState
}

func (a *appender) init() {
	a.builder = record.NewBuilder(record.BuilderOptions{})
	a.failed = map[rfc46.Partition]bool{}
}

// Outcome is the result of appending a run.
type Outcome struct {
	Number int // The caller's partition number, copied from the run.
	// Partition is the run's partition, or nil if it could not be assigned a number.
	Partition *Partition
	// Stored is one past the last stored record, and End is the log end offset. If Err is set, either may be
	// before, within or after the run.
	Stored, End uint64
	// Err is why the run, or its tail, was rejected.
	Err error
}

var errFull = fmt.Errorf("storelog: the disk is full except for the reserve: %w", syscall.ENOSPC)

// Append appends runs to their partitions and, with Options.Sync, makes them durable. Runs of one partition must be
// in order; if one is rejected, so are the later ones. Run.Number is only copied to the outcome. The outcomes, one
// per run, are valid until the next call.
func (l *Logs) Append(runs []rfc46.Run) []Outcome {
	a := &l.appender
	a.out, a.touched, a.createdDir = a.out[:0], a.touched[:0], false
	clear(a.failed)
	err := l.numberAll(runs)
	for i := range runs {
		a.out = append(a.out, l.appendRun(&runs[i], err))
	}
	if cap(a.buf) > maxRetainedBuffer {
		a.buf = nil
	}
	l.finish(runs)
	l.logFailureState()
	return a.out
}

// numberAll assigns a number to each run's partition if it has none.
func (l *Logs) numberAll(runs []rfc46.Run) error {
	var fresh []rfc46.Partition
	l.mu.RLock()
	for i := range runs {
		p := runs[i].Partition
		if l.mu.known[p] == nil && !l.appender.failed[p] {
			l.appender.failed[p] = true
			fresh = append(fresh, p)
		}
	}
	l.mu.RUnlock()
	clear(l.appender.failed)
	if len(fresh) > 0 && l.dir.ReserveSpent() {
		return errFull
	}
	return l.assignNumbers(fresh)
}

func (l *Logs) appendRun(r *rfc46.Run, unnumbered error) Outcome {
	a := &l.appender
	l.mu.RLock()
	p := l.mu.known[r.Partition]
	l.mu.RUnlock()
	out := Outcome{Number: r.Number, Partition: p}
	switch {
	case p == nil:
		out.Err = unnumbered
	case a.failed[r.Partition]:
		out.Err = commitlog.ErrNotNext
	case l.dir.ReserveSpent():
		out.Err = errFull
	default:
		out.Err = l.write(p, r)
	}
	if out.Err != nil {
		a.failed[r.Partition] = true
	}
	return out
}

// write puts a run into the log, in batches.
func (l *Logs) write(p *Partition, r *rfc46.Run) error {
	l.closeIdleIfNeeded()
	log, err := l.prepareLog(p, model.Offset(r.First))
	if err != nil {
		return err
	}
	l.touch(p)
	if n := len(l.appender.touched); n == 0 || l.appender.touched[n-1] != p {
		l.appender.touched = append(l.appender.touched, p)
	}
	now, atOnce := l.opts.Now().UnixMilli(), int(min(writeBytes, l.opts.SegmentBytes))
	buf, next := l.appender.buf[:0], model.Offset(r.First)
	for rest := r.Contents; len(rest) > 0; {
		n, whole := batchLength(rest), len(buf)
		if buf, err = l.encode(buf, next, now, rest[:n]); err != nil {
			return err
		}
		next, rest = next+model.Offset(n), rest[n:]
		if whole > 0 && len(buf) > atOnce {
			if err := l.appendBatches(log, buf[:whole]); err != nil {
				return err
			}
			buf = append(buf[:0], buf[whole:]...)
		}
	}
	if err := l.appendBatches(log, buf); err != nil {
		return err
	}
	l.appender.buf = buf
	return nil
}

// prepareLog returns the partition's log, prepared for an append at offset first.
func (l *Logs) prepareLog(p *Partition, first model.Offset) (log *commitlog.Log, err error) {
	if log = p.log.Load(); log == nil {
		if log, err = l.createLog(p); err != nil {
			return nil, err
		}
		l.appender.createdDir = true
	}
	if err := log.Err(); err != nil {
		return nil, err
	}
	if first < log.End() {
		return nil, fmt.Errorf("%w: %d, end %d", commitlog.ErrNotNext, first, log.End())
	}
	if log.Size() == 0 && first > log.End() {
		return log, log.TruncateFullyAndStartAt(first, commitlog.ReasonRequest) // An empty log starts at first.
	}
	return log, nil
}

// batchLength returns how many of contents go into the next batch.
func batchLength(contents [][]byte) int {
	size := 0
	for i, c := range contents {
		if size += len(c); i > 0 && (size > batchBytes || i == batchRecords) {
			return i
		}
	}
	return len(contents)
}

func (l *Logs) encode(buf []byte, base model.Offset, now int64, contents [][]byte) ([]byte, error) {
	b := l.appender.builder
	b.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.NoEpoch})
	for _, c := range contents {
		if c == nil {
			c = []byte{} // A null value would be a tombstone.
		}
		if err := b.Add(record.Record{Timestamp: now, Value: c}); err != nil {
			return buf, err
		}
	}
	out, _, err := b.Build(buf)
	if b.Size() > maxRetainedBuffer {
		l.appender.builder = record.NewBuilder(record.BuilderOptions{})
	}
	if err != nil {
		return buf, err
	}
	return out, nil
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

// finish syncs the written logs if required and completes each run's outcome.
func (l *Logs) finish(runs []rfc46.Run) {
	a := &l.appender
	var lost error
	if l.opts.Sync && a.createdDir {
		lost = l.dir.SyncEntries()
	}
	if l.opts.Sync && lost == nil {
		l.sync(a.touched) // An error takes the log offline and leaves its stored end unchanged.
	}
	for _, p := range a.touched {
		l.publish(p, lost)
	}
	for i := range a.out {
		o, r := &a.out[i], &runs[i]
		if o.Partition != nil {
			o.Stored, o.End = o.Partition.End(), o.Partition.next()
		}
		if o.Err == nil && o.Stored < r.End() {
			o.Err = l.failureCause(o.Partition, lost)
		}
		if o.Err != nil {
			l.stat.rejected.Add(uint64(len(r.Contents)))
			a.failure.err = o.Err
			continue
		}
		l.stat.records.Add(uint64(len(r.Contents)))
		for _, c := range r.Contents {
			l.stat.bytes.Add(uint64(len(c)))
		}
	}
}

// next returns the log end offset, including records that do not count as stored yet.
func (p *Partition) next() uint64 {
	if log := p.log.Load(); log != nil {
		return uint64(log.End())
	}
	return 0
}

func (l *Logs) failureCause(p *Partition, lost error) error {
	if lost != nil {
		return lost
	}
	if err := p.log.Load().Err(); err != nil {
		return err
	}
	return commitlog.ErrOffline
}

// publish advances a partition's stored end offset.
func (l *Logs) publish(p *Partition, lost error) {
	log := p.log.Load()
	end := log.End()
	if l.opts.Sync {
		end = log.SyncedEnd()
	}
	if lost != nil || log.Err() != nil || int64(end) <= p.stored.Load() {
		return
	}
	p.stored.Store(int64(end))
	l.changed(p)
}

// sync makes partitions durable, with one file system sync if there are many. A partition that fails goes offline.
func (l *Logs) sync(parts []*Partition) (failed []error) {
	type syncing struct {
		log *commitlog.Log
		s   commitlog.PendingSync
	}
	var syncs []syncing
	for _, p := range parts {
		log := p.log.Load()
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
