package store

import (
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
)

// errorLogInterval limits how often an error is logged, because peers keep retrying.
const errorLogInterval = time.Minute

// reader is the node that serves fetches. It is the [mesh.Source] of its FetchServer.
type reader struct {
	*mesh.FetchServer
	logs *storelog.Logs
	log  *slog.Logger

	// Only the Run goroutine uses the fields below.
	records       *storelog.Reader
	errorLoggedAt time.Time // When a read error was last logged.
}

func newReader(logs *storelog.Logs, address string, log *slog.Logger) *reader {
	machine := rfc46.NewReader(rfc46.ReaderOptions{Address: address, Writer: logs.Address()})
	r := &reader{FetchServer: mesh.NewFetchServer(machine), logs: logs, log: log, records: logs.NewReader()}
	logs.Watch(func(p rfc46.Partition) {
		r.Lock()
		defer r.Unlock()
		machine.SetHolding(p, logs.Holding(p))
	})
	return r
}

// Respond implements [mesh.Source].
func (r *reader) Respond(a *mesh.Response) {
	read, now := &a.Read, time.Now()
	var err error
	a.Gap, err = r.records.Read(read.Partition, read.First, read.First+uint64(read.Count), func(content []byte, timestamp int64, e rfc46.Epoch) bool {
		if len(content) > zmtp.MaxCopied {
			r.records.Detach() // The socket does not copy large frames.
		}
		return a.Add(content, a.AgeOf(timestamp, now), e)
	})
	if err != nil && now.Sub(r.errorLoggedAt) >= errorLogInterval {
		r.errorLoggedAt = now
		r.log.Error("cannot read records", "topic", read.Subject, "producer", read.Address, "err", err)
	}
}

// Locate implements [mesh.Source].
func (r *reader) Locate(p rfc46.Partition, before time.Time) (rfc46.Mark, bool) {
	return r.records.Locate(p, before), true
}

// EpochAt implements [mesh.Source].
func (r *reader) EpochAt(p rfc46.Partition, sequence uint64) rfc46.Epoch {
	return r.logs.EpochAt(p, sequence)
}

// Unverified implements [mesh.Source].
func (r *reader) Unverified() bool { return r.logs.Unverified() }
