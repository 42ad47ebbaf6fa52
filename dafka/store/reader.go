package store

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// readBytes limits one read of a log, so that requests take turns.
const readBytes = 512 << 10

// reader is the node that serves fetches; see [mesh.FetchServer].
type reader struct {
	*mesh.FetchServer
	logs *storelog.Logs
	log  *slog.Logger

	// Only the run goroutine uses the fields below.
	buf           []byte
	errorLoggedAt time.Time // When a read error was last logged.
}

func newReader(logs *storelog.Logs, address, writer string, log *slog.Logger) *reader {
	machine := rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: writer})
	r := &reader{FetchServer: mesh.NewFetchServer(machine), logs: logs, log: log}
	for _, p := range logs.Partitions() {
		r.updateRange(p)
	}
	logs.Watch(r.updateRange)
	return r
}

// updateRange records a log's range. If a log does not start at 0, its earlier records are gone, and a peer that
// fetches them is told so.
func (r *reader) updateRange(p *storelog.Partition) {
	r.Lock()
	defer r.Unlock()
	if end := p.End(); end > 0 {
		r.Machine.SetRange(p.Number, p.Partition, 0, p.Start(), end)
	}
}

// run serves requests until ctx ends.
func (r *reader) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.Wakeup:
		}
		for r.Turn(ctx, r.source) && ctx.Err() == nil {
		}
	}
}

// source returns the function that reads a partition's log.
func (r *reader) source(number int) func(*mesh.Response) {
	return func(a *mesh.Response) { // This runs without the lock, which the writers of logs need.
		if log := r.logs.Log(r.logs.Partition(number)); log != nil {
			r.respond(log, a)
		}
	}
}

// respond reads records and sends them.
func (r *reader) respond(log *commitlog.Log, a *mesh.Response) {
	from := model.Offset(a.Read.First)
	batches, err := r.read(log, from)
	large := false
	for x := range records(batches, from, from+model.Offset(a.Read.Count), &err) {
		next := a.Expected()
		if at := uint64(x.Offset); at > next {
			if next == a.Read.First {
				a.Gap = at
			}
			break // The peer fetches again, and that response reports the gap.
		}
		large = large || len(x.Value) > zmtp.MaxCopied
		if !a.Add(x.Value) {
			break
		}
	}
	a.Flush()
	r.logReadError(&a.Read, err)
	if large {
		r.buf = nil // The socket now owns the buffer, because it does not copy large frames.
	}
}

// records iterates over the records from offset from up to end. It stops at a corrupt batch and sets err.
func records(batches []byte, from, end model.Offset, err *error) iter.Seq[record.Record] {
	return func(yield func(record.Record) bool) {
		for len(batches) > 0 && *err == nil {
			var b record.Batch
			if b, batches, *err = record.Next(batches); *err == nil && b.ComputeCRC() != b.CRC() {
				*err = fmt.Errorf("%w: wrong checksum in the batch at offset %d", record.ErrCorrupt, b.BaseOffset())
			}
			if *err != nil {
				return
			}
			for x, bad := range b.Records(0) {
				if *err = bad; bad != nil || x.Offset >= end || x.Offset >= from && !yield(x) {
					return
				}
			}
		}
	}
}

// errorLogInterval limits how often read errors are logged, because peers keep retrying.
const errorLogInterval = time.Minute

// logReadError logs a read error. Other stores may still have the records. Losing a race with retention is not an
// error.
func (r *reader) logReadError(read *rfc46.Read, err error) {
	if err == nil || errors.Is(err, commitlog.ErrOutOfRange) || time.Since(r.errorLoggedAt) < errorLogInterval {
		return
	}
	r.errorLoggedAt = time.Now()
	r.log.Error("cannot read records", "topic", read.Subject, "producer", read.Address, "partition", read.Number, "err", err)
}

// read returns the batches starting with the one that contains an offset.
func (r *reader) read(log *commitlog.Log, from model.Offset) ([]byte, error) {
	v, err := log.Read(from, log.End(), readBytes, true)
	if err != nil {
		return nil, err
	}
	defer v.Close()
	b, err := v.Bytes(r.buf)
	if cap(b) <= 2*readBytes {
		r.buf = b[:0]
	}
	return b, err
}
