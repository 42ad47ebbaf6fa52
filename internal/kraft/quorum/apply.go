package quorum

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// pendingChange is the result of one change, or of a proposal that changes nothing. It is held until everything
// before end is committed.
type pendingChange struct {
	end       model.Offset
	delta     *metadata.Delta
	image     *metadata.Image // Nil if nothing changes.
	bytesRead int64           // The log bytes applied since Open, up to this image.
	time      int64           // Timestamp of the newest batch in the image.
	epoch     model.Epoch     // The leader epoch of the last batch applied.
	voters    []raft.Voter    // The voter set at end, if the log stores one.
	proposal  *proposal       // The waiting proposal, or nil.
	appended  time.Time       // When this node appended the change as the leader, or zero.
}

// newChange returns a pendingChange for the tracker's current position, reached through delta.
func (q *Quorum) newChange(delta *metadata.Delta) pendingChange {
	s := pendingChange{end: q.next, delta: delta, image: q.tracker.Image(), bytesRead: q.bytesRead, time: q.time, epoch: q.epoch}
	if !q.staticQuorum {
		s.voters = q.raft.VotersBefore(q.next)
	}
	return s
}

// trackBatch accounts for a batch that the tracker has applied.
func (q *Quorum) trackBatch(b record.Batch) {
	q.next = b.End()
	q.bytesRead += int64(len(b))
	q.time, q.epoch = b.MaxTimestamp(), b.LeaderEpoch()
}

// skipBatch advances the tracker past a batch that holds no metadata records.
func (q *Quorum) skipBatch(b record.Batch) {
	from := q.tracker.Image()
	q.tracker.Skip(b.End())
	q.trackBatch(b)
	q.pending = append(q.pending, q.newChange(&metadata.Delta{From: from}))
}

// errStopScan stops the log scan when it reaches the high watermark or the publisher's queue is full.
var errStopScan = errors.New("stop scanning")

// apply hands committed changes to the publisher, whether this node proposed or replicated them.
func (q *Quorum) apply() error {
	q.queueCommitted()
	committed := q.raft.HighWatermark()
	if q.isActive || q.next >= committed {
		return nil
	}
	err := q.log.Scan(q.next, func(b record.Batch) error {
		if b.End() > committed || len(q.pending) > 0 {
			return errStopScan
		}
		if b.IsControl() {
			q.skipBatch(b)
		} else if err := q.readBatch(b); err != nil {
			return err
		}
		q.queueCommitted()
		return nil
	})
	if errors.Is(err, errStopScan) {
		return nil
	}
	return err
}

// readBatch applies a batch of records.
func (q *Quorum) readBatch(b record.Batch) error {
	records, err := decodeRecords(b)
	if err != nil {
		return err
	}
	delta, err := q.tracker.Apply(b.BaseOffset(), records)
	if err != nil {
		return err
	}
	q.trackBatch(b)
	if delta != nil {
		q.pending = append(q.pending, q.newChange(delta))
	}
	return nil
}

// queueCommitted queues committed changes for the publisher while there is space.
func (q *Quorum) queueCommitted() {
	committed, n := q.raft.HighWatermark(), 0
	for _, s := range q.pending {
		if s.end > committed || len(q.publishQueue) == cap(q.publishQueue) {
			break
		}
		n++
		if !s.appended.IsZero() {
			q.commitTimes.Observe(q.opts.Now().Sub(s.appended))
		}
		if s.image != nil {
			q.lastQueued = s.image
			q.noteRemoved(s)
			q.noteDroppedSecrets(s)
		}
		if p := s.proposal; p != nil && p.skipPublishWait {
			p.done <- p.err
			s.proposal = nil
		}
		if q.image.Load() != nil && (s.image != nil || s.proposal != nil) { // The publisher does not run until there is an image: see Open.
			q.publishQueue <- s
		}
	}
	q.pending = slices.Delete(q.pending, 0, n)
}

func decodeRecords(b record.Batch) ([]metadata.Record, error) {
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
