package quorum

import (
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// step is what follows from one change, or from a proposal that changes nothing.
// It waits until all before end is committed.
type step struct {
	end      model.Offset
	delta    *metadata.Delta
	image    *metadata.Image // Nil if nothing changes.
	read     int64           // Bytes of the log that led to the image, since Open.
	time     int64           // Timestamp of the newest batch in it.
	epoch    model.Epoch     // Its epoch.
	voters   []raft.Voter    // By then, if the log says who votes.
	proposal *proposal       // Waits for it; nil if nobody does.
}

// step is how far tracker is, by way of delta.
func (q *Quorum) step(delta *metadata.Delta) step {
	s := step{end: q.next, delta: delta, image: q.tracker.Image(), read: q.read, time: q.time, epoch: q.epoch}
	if !q.static {
		s.voters = q.raft.VotersBefore(q.next)
	}
	return s
}

// note counts a batch that tracker has.
func (q *Quorum) note(b record.Batch) {
	q.next = b.End()
	q.read += int64(len(b))
	q.time, q.epoch = b.MaxTimestamp(), b.LeaderEpoch()
}

// skip moves the tracker over a batch that holds no metadata records.
func (q *Quorum) skip(b record.Batch) {
	from := q.tracker.Image()
	q.tracker.Skip(b.End())
	q.note(b)
	q.pending = append(q.pending, q.step(&metadata.Delta{From: from}))
}

// errFull ends the reading of the log until who publishes has space.
var errFull = errors.New("no space")

// apply gives to who publishes what is committed: what this leader decided, or what
// another wrote into the log.
func (q *Quorum) apply() error {
	q.give()
	committed := q.raft.Committed()
	if q.leads || q.next >= committed {
		return nil
	}
	err := q.log.Scan(q.next, func(b record.Batch) error {
		if b.End() > committed || len(q.pending) > 0 {
			return errFull
		}
		if b.IsControl() {
			q.skip(b)
		} else if err := q.readBatch(b); err != nil {
			return err
		}
		q.give()
		return nil
	})
	if errors.Is(err, errFull) {
		return nil
	}
	return err
}

// readBatch applies a batch of records.
func (q *Quorum) readBatch(b record.Batch) error {
	records, err := decode(b)
	if err != nil {
		return err
	}
	delta, err := q.tracker.Apply(b.BaseOffset(), records)
	if err != nil {
		return err
	}
	q.note(b)
	if delta != nil {
		q.pending = append(q.pending, q.step(delta))
	}
	return nil
}

// give passes on what is committed, as far as there is space.
func (q *Quorum) give() {
	committed, n := q.raft.Committed(), 0
	for _, s := range q.pending {
		if s.end > committed || len(q.steps) == cap(q.steps) {
			break
		}
		n++
		if s.image != nil {
			q.given = s.image
			q.noteRemoved(s)
		}
		if p := s.proposal; p != nil && p.early {
			p.done <- p.err
			s.proposal = nil
		}
		if q.image.Load() != nil && (s.image != nil || s.proposal != nil) { // Without an image nobody publishes yet: see Open.
			q.steps <- s
		}
	}
	q.pending = slices.Delete(q.pending, 0, n)
}

func decode(b record.Batch) ([]metadata.Record, error) {
	var out []metadata.Record
	for r, err := range b.Records(0) {
		if err != nil {
			return nil, err
		}
		m, version, err := wire.ReadMetadataRecord(r.Value)
		if err != nil {
			return nil, fmt.Errorf("record at offset %d: %w", r.Offset, err)
		}
		out = append(out, metadata.Record{Message: m, Version: version})
	}
	return out, nil
}
