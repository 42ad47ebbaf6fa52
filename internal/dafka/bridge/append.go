package bridge

import (
	"cmp"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/runbatch"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxRetainedBuffer is the largest buffer retained between batches.
const maxRetainedBuffer = 1 << 20

// appender appends runs to partitions. One goroutine uses it.
type appender struct {
	bridge   *Bridge
	builder  *record.Builder
	buf      []byte
	loggedAt time.Time
}

func newAppender(b *Bridge) appender {
	return appender{bridge: b, builder: record.NewBuilder(record.BuilderOptions{})}
}

// outcomes has nil or an error for each partition that has had runs in one turn of the writer.
type outcomes map[*meshPartition]error

// append appends what a log lacks of a run, in batches.
func (k *appender) append(p *meshPartition, r rfc46.Run) error {
	r, err := p.state.Unstored(r)
	if err != nil {
		return err
	}
	next, rest, end := model.Offset(r.First), r.Contents, p.replica.End()
	arrived := cmp.Or(r.Time, time.Now()).Add(k.bridge.opts.clockOffset()).UnixMilli()
	for len(rest) > 0 {
		n := runbatch.Length(rest)
		b, err := k.batch(next, arrived, r.Epoch, rest[:n])
		if err == nil {
			_, err = p.replica.AppendNumbered(p.epoch, b, k.bridge.opts.Now())
		}
		if err != nil {
			return err
		}
		p.epochs.note(rfc46.Range{From: uint64(next), To: uint64(next) + uint64(n)}, r.Epoch)
		if end < next && next == model.Offset(r.First) {
			p.state.NoteAbsent(uint64(end), r.First)
		}
		k.count(rest[:n])
		next, rest = next+model.Offset(n), rest[n:]
	}
	return nil
}

func (k *appender) count(contents [][]byte) {
	bytes := 0
	for _, c := range contents {
		bytes += len(c)
	}
	k.bridge.records.Add(uint64(len(contents)))
	k.bridge.bytes.Add(uint64(bytes))
}

// batch builds a record batch, which is valid until the next call.
func (k *appender) batch(base model.Offset, timestamp int64, e rfc46.Epoch, contents [][]byte) (record.Batch, error) {
	k.builder.Reset(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.NoEpoch})
	buf, b, err := runbatch.Append(k.buf[:0], k.builder, timestamp, e, contents)
	k.buf = buf
	if cap(buf) > maxRetainedBuffer {
		k.buf, k.builder = nil, record.NewBuilder(record.BuilderOptions{})
	}
	return b, err
}

func (k *appender) logRejection(p *meshPartition, r *rfc46.Run, err error) {
	if errors.Is(err, partition.ErrNotLeader) || errors.Is(err, partition.ErrFencedEpoch) {
		return
	}
	k.bridge.rejected.Add(uint64(len(r.Contents)))
	if now := time.Now(); now.Sub(k.loggedAt) >= rejectionLogInterval {
		k.loggedAt = now
		k.bridge.opts.Log.Error("cannot store records of a dafka producer, not acknowledging them",
			"topic", r.Subject, "partition", p.Index, "producer", r.Address, "err", err)
	}
}
