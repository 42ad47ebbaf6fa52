package bridge

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// batchBytes and batchRecords limit a batch, unless a single record is larger.
	batchBytes   = 128 << 10
	batchRecords = 1 << 14
	// keptBytes is the largest buffer retained between batches.
	keptBytes = 1 << 20
)

// errNoPart reports a run for a partition that this node no longer serves.
var errNoPart = errors.New("bridge: the partition is gone")

// outcome is the result of appending a run.
type outcome struct {
	number int // The writer's partition number.
	part   *part
	// end is the log end offset, and committed the high watermark.
	end, committed uint64
	err            error // Why the run, or its tail, was rejected.
}

// keeper appends runs to partitions. One goroutine uses it.
type keeper struct {
	b       *Bridge
	builder *record.Builder
	buf     []byte
	bell    bell
	out     []outcome
	waits   []commit
	bad     map[*part]error
	told    time.Time
}

// commit is the offset and leader epoch that a run waits for. With NoEpoch there is nothing to wait for.
type commit struct {
	end   model.Offset
	epoch model.Epoch
}

// bell is signaled when a partition's high watermark advances.
type bell chan struct{}

// Wake implements [partition.Waker].
func (b bell) Wake() {
	select {
	case b <- struct{}{}:
	default:
	}
}

func newKeeper(b *Bridge) keeper {
	return keeper{b: b, builder: record.NewBuilder(record.BuilderOptions{}), bell: make(bell, 1), bad: map[*part]error{}}
}

// keep appends all runs and then waits for them to commit, so that they are synced together. Runs of one partition
// must be in order; if one is rejected, so are the later ones. The outcomes, one per run, are valid until the next
// call.
func (k *keeper) keep(ctx context.Context, t *table, runs []rfc46.Run) []outcome {
	k.out, k.waits = k.out[:0], k.waits[:0]
	clear(k.bad)
	for i := range runs {
		r := &runs[i]
		p := t.by[r.Partition]
		w, err := commit{epoch: model.NoEpoch}, errNoPart
		if p != nil && p.replica != nil {
			if err = k.bad[p]; err == nil {
				w, err = k.append(p, r)
				k.bad[p] = err
			}
		}
		k.out, k.waits = append(k.out, outcome{number: r.Number, part: p, err: err}), append(k.waits, w)
	}
	for i := range k.out {
		k.finish(ctx, &k.out[i], k.waits[i], &runs[i])
	}
	return k.out
}

// append appends a run in batches. It skips records already in the log, which were appended but not committed
// before a restart.
func (k *keeper) append(p *part, r *rfc46.Run) (w commit, err error) {
	next, rest := model.Offset(r.First), r.Contents
	w.epoch, _ = p.replica.Epoch()
	if has := p.replica.End() - next; has > 0 {
		n := min(int(has), len(rest))
		next, rest = next+model.Offset(n), rest[n:]
	}
	w.end = next
	for len(rest) > 0 {
		n := cut(rest)
		b, err := k.batch(next, rest[:n])
		if err != nil {
			return w, err
		}
		a, err := p.replica.AppendNumbered(b, k.b.o.Now())
		if err != nil {
			return w, err
		}
		w.end, w.epoch = a.End, a.Epoch
		next, rest = next+model.Offset(n), rest[n:]
	}
	return w, nil
}

// cut returns how many of contents go into the next batch.
func cut(contents [][]byte) int {
	size := 0
	for i, c := range contents {
		if size += len(c); i > 0 && (size > batchBytes || i == batchRecords) {
			return i
		}
	}
	return len(contents)
}

// batch builds a record batch, which is valid until the next call.
func (k *keeper) batch(base model.Offset, contents [][]byte) (record.Batch, error) {
	k.builder.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.NoEpoch})
	now := k.b.o.Now().UnixMilli()
	for _, c := range contents {
		if c == nil {
			c = []byte{} // Null would be a tombstone.
		}
		if err := k.builder.Add(record.Record{Timestamp: now, Value: c}); err != nil {
			return nil, err
		}
	}
	buf, b, err := k.builder.Build(k.buf[:0])
	if k.buf = buf; cap(buf) > keptBytes {
		k.buf, k.builder = nil, record.NewBuilder(record.BuilderOptions{})
	}
	return b, err
}

// finish waits for a run to commit and fills in its outcome.
func (k *keeper) finish(ctx context.Context, o *outcome, w commit, r *rfc46.Run) {
	if o.err == nil {
		o.err = k.await(ctx, o.part, w)
	}
	if o.part != nil && o.part.replica != nil {
		o.end = uint64(o.part.replica.End())
		_, o.committed = o.part.holds()
	}
	switch {
	case o.err == nil:
		k.b.records.Add(uint64(len(r.Contents)))
		for _, c := range r.Contents {
			k.b.bytes.Add(uint64(len(c)))
		}
	case ctx.Err() == nil && !errors.Is(o.err, errNoPart) && !errors.Is(o.err, partition.ErrNotLeader):
		k.refused(o, r)
	}
}

func (k *keeper) refused(o *outcome, r *rfc46.Run) {
	k.b.refused.Add(uint64(len(r.Contents)))
	if now := time.Now(); now.Sub(k.told) >= toldEvery {
		k.told = now
		k.b.o.Log.Error("cannot store records of a dafka producer, not acknowledging them",
			"topic", r.Subject, "partition", o.part.index, "producer", r.Address, "err", o.err)
	}
}

// await blocks until the appended records are committed or can no longer be.
func (k *keeper) await(ctx context.Context, p *part, w commit) error {
	for {
		done, err := p.replica.Acknowledged(w.end, w.epoch)
		if done || err != nil {
			return err
		}
		if !p.replica.AwaitCommitted(w.end, w.epoch, k.bell) {
			continue // Resolved in the meantime.
		}
		select {
		case <-k.bell:
		case <-ctx.Done():
			p.replica.CancelAwaitCommitted(k.bell)
			return context.Cause(ctx)
		}
	}
}
