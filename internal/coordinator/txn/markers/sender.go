// Package markers writes commit and abort markers for the transaction coordinator, as Kafka's
// TransactionMarkerChannelManager does. It does not decide the outcome of a transaction or know which node leads a
// partition.
package markers

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// retryBackoff is the backoff before a failed marker write is retried.
const retryBackoff = 200 * time.Millisecond

// Options configure a Sender.
type Options struct {
	// Write writes a marker to a partition, and calls done when it is committed.
	Write func(p model.Partition, m partition.Marker, done func(error))
	// Exists reports whether the cluster has a partition.
	Exists func(model.Partition) bool
	// Written notifies the shard that owns the transactional id. An error means that the shard is overloaded and
	// must be notified again, or it would wait forever.
	Written func(shard int32, result txn.MarkersWritten) error
	Log     *slog.Logger
}

// Sender writes transaction markers, and retries until each partition has its marker or is deleted.
type Sender struct {
	opts Options
	// order is held while markers are submitted, so that the markers of a superseded attempt cannot be written after
	// those of the newer attempt.
	order  sync.Mutex
	serial int64 // That of the latest job. It is guarded by order.

	mu struct {
		sync.Mutex
		jobs    map[string]*job // By transactional id.
		waiting map[*job]bool   // Jobs waiting for a retry.
	}
	wake wake.Signal
}

// job tracks the markers of one transaction.
type job struct {
	shard    int32
	epoch    model.Epoch
	request  txn.WriteMarkers
	serial   int64             // See [partition.Marker.Serial].
	failed   []model.Partition // Partitions whose markers must be retried.
	inFlight int
}

// NewSender returns a Sender. It retries only while Run is running.
func NewSender(o Options) *Sender {
	s := &Sender{opts: o, wake: wake.NewSignal()}
	s.mu.jobs, s.mu.waiting = map[string]*job{}, map[*job]bool{}
	return s
}

// Send begins to write markers. A newer attempt for the same transactional id
// takes the place of an older one.
func (s *Sender) Send(shard int32, epoch model.Epoch, request txn.WriteMarkers) {
	j := &job{shard: shard, epoch: epoch, request: request}
	s.order.Lock()
	defer s.order.Unlock()
	if request.TransactionVersion < 2 { // From that version on, the producer epoch tells transactions apart.
		s.serial++
		j.serial = s.serial
	}
	s.mu.Lock()
	if old := s.mu.jobs[request.TransactionalID]; old != nil {
		delete(s.mu.waiting, old)
	}
	s.mu.jobs[request.TransactionalID] = j
	s.mu.Unlock()
	s.writeTo(j, request.Partitions)
}

// writeTo writes to partitions that have no marker yet.
func (s *Sender) writeTo(j *job, partitions []model.Partition) {
	s.mu.Lock()
	j.inFlight, j.failed = len(partitions), nil
	s.mu.Unlock()
	marker := partition.Marker{
		ProducerID: j.request.ProducerID, ProducerEpoch: j.request.Epoch, CoordinatorEpoch: int32(j.epoch),
		Committed: j.request.Committed, TransactionVersion: j.request.TransactionVersion, Serial: j.serial,
	}
	for _, p := range partitions {
		if !s.opts.Exists(p) {
			s.handleResult(j, p, nil) // The topic was deleted, and the transaction's records with it.
			continue
		}
		s.opts.Write(p, marker, func(err error) { s.handleResult(j, p, err) })
	}
}

// retry retries the failed partitions, unless the attempt was superseded.
func (s *Sender) retry(j *job) {
	s.order.Lock()
	defer s.order.Unlock()
	s.mu.Lock()
	current, failed := s.mu.jobs[j.request.TransactionalID] == j, j.failed
	s.mu.Unlock()
	if current {
		s.writeTo(j, failed)
	}
}

// handleResult handles the result for one partition.
func (s *Sender) handleResult(j *job, p model.Partition, err error) {
	switch {
	// After a failback, the mirror brings the marker with which the other cluster ended the transaction.
	case err == nil || errors.Is(err, partition.ErrReadOnly) || errors.Is(err, wire.PolicyViolation):
		err = s.opts.Written(j.shard, txn.MarkersWritten{TransactionalID: j.request.TransactionalID, Attempt: j.request.Attempt, Partitions: []model.Partition{p}})
	case isFenced(err):
		// A newer coordinator or producer epoch owns the transaction now.
		s.opts.Log.Warn("transaction marker rejected: a newer coordinator or producer epoch has ended the transaction", "topic", p.Topic, "partition", p.Index, "txn", j.request.TransactionalID, "err", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil && !isFenced(err) {
		j.failed = append(j.failed, p)
	}
	if j.inFlight--; j.inFlight > 0 || s.mu.jobs[j.request.TransactionalID] != j {
		return
	}
	if len(j.failed) == 0 {
		delete(s.mu.jobs, j.request.TransactionalID)
		return
	}
	s.mu.waiting[j] = true
	s.wake.Wake()
}

func isFenced(err error) bool {
	var c wire.ErrorCode
	if errors.As(err, &c) {
		return c == wire.TransactionCoordinatorFenced || c == wire.InvalidProducerEpoch
	}
	return errors.Is(err, producerstate.ErrCoordinatorFenced) || errors.Is(err, producerstate.ErrInvalidEpoch)
}

// Run retries failed writes until ctx ends.
func (s *Sender) Run(ctx context.Context) {
	for s.wake.Wait(ctx) && backoff.Sleep(ctx, retryBackoff) {
		s.mu.Lock()
		due := s.mu.waiting
		s.mu.waiting = map[*job]bool{}
		s.mu.Unlock()
		for j := range due {
			s.retry(j)
		}
	}
}
