package storelog

import (
	"context"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/runbatch"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// readBytes limits one read of a log, so that requests take turns.
const readBytes = 512 << 10

// Reader reads verified records. What it finds damaged or missing becomes a gap in the partition's holding. It is not
// safe for concurrent use.
type Reader struct {
	logs    *Logs
	buf     []byte
	batches []record.Batch
}

// NewReader returns a reader of all partitions.
func (l *Logs) NewReader() *Reader { return &Reader{logs: l} }

// Detach leaves the contents of the last read to the caller. Otherwise the next read overwrites them.
func (r *Reader) Detach() { r.buf = nil }

// Read calls each with some consecutive records from the start of [from, end), until it returns false. If the store lacks
// the first record, Read returns where that gap ends.
func (r *Reader) Read(of rfc46.Partition, from, end uint64, each func(content []byte, timestamp int64, e rfc46.Epoch) bool) (gapEnd uint64, err error) {
	p := r.logs.find(of)
	if p == nil {
		return 0, nil
	}
	for _, x := range p.pieces() {
		batches, readErr := r.read(p, x, from, end)
		if err = errors.Join(err, readErr); len(batches) > 0 {
			return 0, eachRecord(batches, model.Offset(from), model.Offset(end), each)
		}
	}
	if gap, ok := p.Holding().Gaps.From(from); ok && gap.From == from {
		return gap.To, err
	}
	return 0, err
}

func eachRecord(batches []record.Batch, from, end model.Offset, each func([]byte, int64, rfc46.Epoch) bool) error {
	for _, b := range batches {
		e := runbatch.EpochOf(b)
		for x, err := range b.Records(0) {
			if err != nil || x.Offset >= end || x.Offset >= from && !each(x.Value, x.Timestamp, e) {
				return err
			}
		}
	}
	return nil
}

// read returns consecutive batches of a piece, starting with the one that has the record from. It returns none if the
// piece lacks that record.
func (r *Reader) read(p *Partition, x *piece, from, end uint64) ([]record.Batch, error) {
	for hasScrubbed := false; ; hasScrubbed = true {
		held, ok := x.held().From(from)
		if !ok || held.From != from {
			return nil, nil
		}
		r.logs.touch(p)
		limit := readBytes
		if end == from+1 {
			limit = 1 // One batch.
		}
		resumes, err := r.load(x, model.Offset(from), limit)
		switch {
		case errors.Is(err, commitlog.ErrOutOfRange), errors.Is(err, commitlog.ErrClosed): // Retention was faster.
			return nil, nil
		case errors.Is(err, commitlog.ErrDamaged) && !hasScrubbed:
			r.logs.locateDamage(p, x)
			continue
		case errors.Is(err, errBaseOffset):
			r.logs.noteDamage(p, x, model.Offset(from), resumes, "err", err)
			r.logs.changed(p)
			return nil, nil
		case err == nil && len(r.batches) == 0:
			p.addHoles(x, offsets(model.Offset(from), resumes))
			r.logs.changed(p)
		}
		return r.batches, err
	}
}

// load fills r.batches. If it stays empty, the log has no record between from and the returned offset.
func (r *Reader) load(x *piece, from model.Offset, maxBytes int) (resumes model.Offset, err error) {
	r.batches, resumes = r.batches[:0], x.storedEnd()
	v, err := x.ReadVerified(from, resumes, maxBytes, true)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	rest, err := v.Bytes(r.buf)
	if cap(rest) <= 2*readBytes {
		r.buf = rest[:0]
	}
	for len(rest) > 0 && err == nil {
		var b record.Batch
		switch b, rest, err = record.Next(rest); {
		case err != nil:
		case b.BaseOffset() > from:
			return b.BaseOffset(), nil
		case b.Count() == 0: // It has replaced damaged records.
			return b.End(), nil
		case isMisplaced(b):
			if len(r.batches) == 0 {
				err = errBaseOffset
			}
			return b.End(), err
		default:
			r.batches, from = append(r.batches, b), b.End()
		}
	}
	return resumes, err
}

// EpochAt implements [rfc46.Log].
func (l *Logs) EpochAt(of rfc46.Partition, sequence uint64) rfc46.Epoch {
	if p := l.find(of); p != nil {
		return l.epochAt(p, sequence)
	}
	return rfc46.Epoch{}
}

// epochAt leaves damage to other reads, so that it calls no watcher.
func (l *Logs) epochAt(p *Partition, sequence uint64) rfc46.Epoch {
	r := l.NewReader()
	for _, x := range p.pieces() {
		if held, ok := x.held().From(sequence); ok && held.From == sequence {
			l.touch(p)
			if _, err := r.load(x, model.Offset(sequence), 1); err == nil && len(r.batches) > 0 {
				return runbatch.EpochOf(r.batches[0])
			}
		}
	}
	return rfc46.Epoch{}
}

// locateDamage finds out which records of a piece are damaged, after a read has failed.
func (l *Logs) locateDamage(p *Partition, x *piece) {
	// If the scrub fails, so does the next read, which reports that.
	_ = commitlog.NewScrubber(x.Log).Scrub(context.Background(), commitlog.ScrubOptions{SuspectOnly: true})
	for _, d := range x.Damaged() {
		l.noteDamage(p, x, d.From, d.To, "file", d.File(), "err", d.Err)
	}
	p.damaged.Store(true)
	l.changed(p)
}

func (l *Logs) noteDamage(p *Partition, x *piece, from, to model.Offset, details ...any) {
	if n := p.addHoles(x, offsets(from, to)); n > 0 {
		l.stat.damaged.Add(n)
		l.opts.Log.With("topic", p.Subject, "producer", p.Address, "from", from, "to", to, "dir", x.Dir()).
			Error("damaged records, fetching them from other stores", details...)
	}
}

// Locate returns the last record that is known to have arrived before a time, or the zero Mark.
func (r *Reader) Locate(of rfc46.Partition, before time.Time) (found rfc46.Mark) {
	p := r.logs.find(of)
	if p == nil {
		return found
	}
	if h := p.Holding(); !h.Time.IsZero() && h.Time.Before(before) {
		return rfc46.Mark{Sequence: h.End, Time: h.Time}
	}
	r.logs.touch(p)
	for _, x := range p.pieces() {
		old := x.held()
		if at, err := x.OffsetForTime(before.UnixMilli() - 1); err == nil && at.Offset != model.NoOffset {
			old = old.Within(offsets(0, at.Offset))
		}
		if len(old) == 0 {
			continue
		}
		// The time index has no checksum, so only the record's own timestamp counts.
		end := old[len(old)-1].To
		_, _ = r.Read(of, end-1, end, func(_ []byte, timestamp int64, _ rfc46.Epoch) bool {
			if at := rfc46.Timestamp(timestamp); at.Before(before) && end > found.Sequence {
				found = rfc46.Mark{Sequence: end, Time: at}
			}
			return false
		})
	}
	return found
}
