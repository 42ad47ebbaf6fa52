package bridge

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// readBytes is how much of a log is read at once.
const readBytes = 512 << 10

// logReader reads partitions in the form that is sent to the mesh. It is not safe for concurrent use.
type logReader struct {
	buf       []byte
	timestamp int64       // The greatest timestamp of the batch that was read last.
	epoch     rfc46.Epoch // The epoch of that batch.
}

// epochAt returns the epoch of the record that is being passed to the callback of read.
func (s *logReader) epochAt(sequence uint64) rfc46.Epoch { return epochFrom(s.epoch, sequence) }

// logRead is the state of one log read.
type logRead struct {
	reader    *logReader
	partition *meshPartition
	next, end model.Offset
	aborted   []commitlog.AbortedTxn
	onRecord  func(sequence uint64, content []byte) bool
	large     bool
	// gapEnd is the offset at which a Dafka producer's log resumes after a gap.
	gapEnd model.Offset
}

// read calls each for the records in [first, end), in order and without gaps, until each returns false. It may stop
// before end. Contents are valid until the next read, except that those too long for the socket to copy stay valid
// indefinitely. If the log has a permanent gap at first, gapEnd is the offset at which the log resumes.
//
// It returns [partition.ErrOutOfRange] if first is below the log start offset.
func (s *logReader) read(p *meshPartition, first, end uint64, each func(uint64, []byte) bool) (gapEnd uint64, err error) {
	g := logRead{reader: s, partition: p, next: model.Offset(first), end: model.Offset(end), onRecord: each}
	r, err := p.replica.Read(partition.ReadRequest{
		From: g.next, MaxBytes: readBytes, Isolation: p.isolation(), CurrentEpoch: model.NoEpoch, LastEpoch: model.NoEpoch, MinOneBatch: true,
	})
	if err != nil {
		return 0, err
	}
	defer r.View.Close()
	g.end = min(g.end, r.State.Readable(p.isolation()))
	if p.published {
		if g.aborted, err = p.replica.Aborted(g.next, r.View.End()); err != nil {
			return 0, err
		}
	}
	batches, err := r.View.Bytes(s.buf)
	if err != nil {
		return 0, err
	}
	s.retainBuffer(batches)
	err = g.batches(batches)
	if g.large {
		s.buf = nil
	}
	if g.next > model.Offset(first) {
		return 0, err
	}
	if g.gapEnd > 0 {
		p.state.NoteAbsent(first, uint64(g.gapEnd))
	}
	return uint64(g.gapEnd), err
}

// retainBuffer retains b for the next read unless it is unusually large.
func (s *logReader) retainBuffer(b []byte) {
	s.buf = nil
	if cap(b) <= 2*readBytes {
		s.buf = b[:0]
	}
}

func (g *logRead) batches(rest []byte) (err error) {
	var b record.Batch
	for more := true; more && len(rest) > 0 && g.next < g.end; {
		if b, rest, err = record.Next(rest); err == nil && b.ComputeCRC() != b.CRC() {
			err = record.ErrCorrupt
		}
		if err != nil {
			return err
		}
		g.reader.timestamp, g.reader.epoch = b.MaxTimestamp(), g.partition.epochOf(b)
		if more = !g.visible(b); !more {
			more, err = g.records(b)
		}
		if err != nil {
			return err
		}
		more = more && g.fill(b.End())
	}
	return nil
}

// visible reports whether a batch is visible to consumers: it is neither a control batch nor part of an aborted
// transaction.
func (g *logRead) visible(b record.Batch) bool {
	return !b.IsControl() && !(b.IsTransactional() && slices.ContainsFunc(g.aborted, func(t commitlog.AbortedTxn) bool {
		return t.ProducerID == b.ProducerID() && t.First <= b.BaseOffset() && b.LastOffset() < t.Last
	}))
}

func (g *logRead) records(b record.Batch) (more bool, err error) {
	for x, err := range b.Records(0) {
		switch {
		case err != nil:
			return false, err
		case x.Offset < g.next:
			continue
		case !g.fill(x.Offset) || x.Offset >= g.end:
			return false, nil
		}
		g.large = g.large || len(x.Value) > zmtp.MaxCopied
		g.next++
		if !g.onRecord(uint64(x.Offset), x.Value) {
			return false, nil
		}
	}
	return true, nil
}

// fill emits empty records up to offset to in a published partition. In a stored partition it records a gap
// instead.
func (g *logRead) fill(to model.Offset) (more bool) {
	if !g.partition.published {
		if to > g.next && g.gapEnd == 0 {
			g.gapEnd = to
		}
		return to <= g.next
	}
	for to = min(to, g.end); g.next < to; {
		g.next++
		if !g.onRecord(uint64(g.next-1), nil) {
			return false
		}
	}
	return true
}
