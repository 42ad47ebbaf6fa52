package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// batchBytes and batchRecords limit the size of a batch. A single record larger than batchBytes gets a batch of its
	// own.
	batchBytes   = 128 << 10
	batchRecords = 1 << 14
	// maxRetainedBuffer is the largest buffer retained between batches.
	maxRetainedBuffer = 1 << 20
)

// errPartitionGone reports a run for a partition that this node no longer serves.
var errPartitionGone = errors.New("bridge: the partition is gone")

// outcome is the result of appending a run.
type outcome struct {
	number int // The writer's partition number.
	part   *meshPartition
	// end is the log end offset, and committed the high watermark.
	end, committed uint64
	err            error // Why the run, or its tail, was rejected.
}

// appender appends runs to partitions. One goroutine uses it.
type appender struct {
	bridge    *Bridge
	builder   *record.Builder
	buf       []byte
	committed wake.Signal // Woken when a partition's high watermark advances.
	out       []outcome
	waits     []pendingCommit
	failed    map[*meshPartition]error
	loggedAt  time.Time
}

// pendingCommit is the offset and leader epoch that a run waits for. With NoEpoch there is nothing to wait for.
type pendingCommit struct {
	end   model.Offset
	epoch model.Epoch
}

func newAppender(b *Bridge) appender {
	return appender{bridge: b, builder: record.NewBuilder(record.BuilderOptions{}), committed: wake.NewSignal(), failed: map[*meshPartition]error{}}
}

// appendRuns appends all runs and then waits for them to commit, so that they are synced together. Runs of one
// partition must be in order; if one is rejected, so are the later ones. The outcomes, one per run, are valid until
// the next call.
func (k *appender) appendRuns(ctx context.Context, t *table, runs []rfc46.Run) []outcome {
	k.out, k.waits = k.out[:0], k.waits[:0]
	clear(k.failed)
	for i := range runs {
		r := &runs[i]
		p := t.byPartition[r.Partition]
		w, err := pendingCommit{epoch: model.NoEpoch}, errPartitionGone
		if p != nil && p.replica != nil {
			if err = k.failed[p]; err == nil {
				w, err = k.append(p, r)
				k.failed[p] = err
			}
		}
		k.out, k.waits = append(k.out, outcome{number: r.Number, part: p, err: err}), append(k.waits, w)
	}
	for i := range k.out {
		k.finish(ctx, &k.out[i], k.waits[i], &runs[i])
	}
	return k.out
}

// append appends a run in batches. It skips records that are already in the log, which happens if they were appended
// but not committed before a restart.
func (k *appender) append(p *meshPartition, r *rfc46.Run) (w pendingCommit, err error) {
	next, rest := model.Offset(r.First), r.Contents
	w.epoch, _ = p.replica.Epoch()
	if has := p.replica.End() - next; has > 0 {
		n := min(int(has), len(rest))
		next, rest = next+model.Offset(n), rest[n:]
	}
	w.end = next
	for len(rest) > 0 {
		n := batchLength(rest)
		b, err := k.batch(next, rest[:n])
		if err != nil {
			return w, err
		}
		a, err := p.replica.AppendNumbered(b, k.bridge.opts.Now())
		if err != nil {
			return w, err
		}
		w.end, w.epoch = a.End, a.Epoch
		next, rest = next+model.Offset(n), rest[n:]
	}
	return w, nil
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

// batch builds a record batch, which is valid until the next call.
func (k *appender) batch(base model.Offset, contents [][]byte) (record.Batch, error) {
	k.builder.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.NoEpoch})
	now := k.bridge.opts.Clock.Or(k.bridge.opts.Now()).Now.UnixMilli()
	for _, c := range contents {
		if c == nil {
			c = []byte{} // A null value would be a tombstone.
		}
		if err := k.builder.Add(record.Record{Timestamp: now, Value: c}); err != nil {
			return nil, err
		}
	}
	buf, b, err := k.builder.Build(k.buf[:0])
	if k.buf = buf; cap(buf) > maxRetainedBuffer {
		k.buf, k.builder = nil, record.NewBuilder(record.BuilderOptions{})
	}
	return b, err
}

// finish waits for a run to commit and fills in its outcome.
func (k *appender) finish(ctx context.Context, o *outcome, w pendingCommit, r *rfc46.Run) {
	if o.err == nil {
		o.err = k.await(ctx, o.part, w)
	}
	if o.part != nil && o.part.replica != nil {
		o.end = uint64(o.part.replica.End())
		_, o.committed = o.part.offsetRange()
	}
	switch {
	case o.err == nil:
		k.bridge.records.Add(uint64(len(r.Contents)))
		for _, c := range r.Contents {
			k.bridge.bytes.Add(uint64(len(c)))
		}
	case ctx.Err() == nil && !errors.Is(o.err, errPartitionGone) && !errors.Is(o.err, partition.ErrNotLeader):
		k.logRejection(o, r)
	}
}

func (k *appender) logRejection(o *outcome, r *rfc46.Run) {
	k.bridge.rejected.Add(uint64(len(r.Contents)))
	if now := time.Now(); now.Sub(k.loggedAt) >= rejectionLogInterval {
		k.loggedAt = now
		k.bridge.opts.Log.Error("cannot store records of a dafka producer, not acknowledging them",
			"topic", r.Subject, "partition", o.part.index, "producer", r.Address, "err", o.err)
	}
}

// await blocks until the appended records are committed, or until committing them has become impossible.
func (k *appender) await(ctx context.Context, p *meshPartition, w pendingCommit) error {
	for {
		done, err := p.replica.Acknowledged(w.end, w.epoch)
		if done || err != nil {
			return err
		}
		if !p.replica.AwaitCommitted(w.end, w.epoch, k.committed) {
			continue // The wait was resolved between the two calls.
		}
		if !k.committed.Wait(ctx) {
			p.replica.CancelAwaitCommitted(k.committed)
			return context.Cause(ctx)
		}
	}
}
