package barnabas

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// TransactSession consumes, transforms and produces records exactly once. It commits the output records and the
// group's offsets in one transaction (KIP-447). It is not safe for concurrent use.
type TransactSession struct {
	consumer          *consume.Consumer
	producer          *produce.Producer
	group, instanceID string
	// open is set from Begin until the transaction's outcome is known. The consumer must not be polled meanwhile,
	// because that would mark the input as processed and let a rebalance take its partitions.
	open bool
	// polled is set if the open transaction has input, which an abort must redeliver.
	polled bool
}

// errNotMember means that the consumer lost its partitions while their records were processed.
var errNotMember = errors.New("barnabas: the consumer is no longer a member of its group")

// TransactSession returns a session for exactly-once processing. in needs a Group, and Topics or a Pattern. out needs
// a TransactionalID, which must differ between the members of the group and should survive their restarts. The
// session always uses read_committed, and never auto-commits. The caller must close it before the client.
func (c *Client) TransactSession(in consume.Options, out produce.Options) (*TransactSession, error) {
	switch {
	case in.Group == "" || len(in.Topics) == 0 && in.Pattern == "":
		return nil, errors.New("barnabas: a transactional session needs a Group, and Topics or a Pattern")
	case in.CommitEvery > 0:
		return nil, errors.New("barnabas: a transactional session commits offsets in its transactions: leave CommitEvery unset")
	case out.TransactionalID == "":
		return nil, errors.New("barnabas: a transactional session needs a TransactionalID")
	case out.Acks != produce.AllAcks:
		return nil, errors.New("barnabas: a transactional session needs acks=all: leave Acks unset")
	}
	in.Isolation, in.CommitEvery = consume.ReadCommitted, -1
	return &TransactSession{consumer: c.Consumer(in), producer: c.Producer(out), group: in.Group, instanceID: in.InstanceID}, nil
}

// Transact waits for input records, calls transform, and commits its output together with the input's offsets. It
// returns nil when one transaction is committed, so call it in a loop.
//
// If a rebalance interrupts the transaction, Transact aborts it and starts another. So transform may see a record
// more than once, and its side effects are not exactly-once; only its output is.
//
// After an error, including one from transform, Transact may be called again. It first finds out whether an
// interrupted commit succeeded, and redelivers the input if it did not. An error that wraps [wire.ProducerFenced] is
// permanent: another producer has the transactional id, or the transaction timed out on a broker before Kafka 4.0.
func (s *TransactSession) Transact(ctx context.Context, transform func(input []Record) (output []Record, err error)) error {
	if _, err := s.abort(ctx); err != nil {
		return err
	}
	for failures := 0; ; failures++ {
		rebalanced, err := s.attempt(ctx, transform)
		if err == nil {
			return nil
		}
		switch committed, abortErr := s.abort(ctx); {
		case committed: // Only the response to the commit was lost.
			return nil
		case abortErr != nil || !rebalanced && !errors.Is(err, wire.InvalidProducerIDMapping): // The abort renews an expired id.
			return errors.Join(err, abortErr)
		}
		select { // The member may learn of the rebalance only with its next heartbeat.
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(backoff.Delay(failures)):
		}
	}
}

// attempt runs one transaction, and leaves it open after an error. rebalanced means that the group rejected the
// offsets.
func (s *TransactSession) attempt(ctx context.Context, transform func([]Record) ([]Record, error)) (rebalanced bool, err error) {
	// Begin comes before Poll, because the first Begin ends the transaction that a crashed predecessor left open. Its
	// pending offsets would block the consumer. The transaction timeout starts only with the first record.
	if err := s.producer.Begin(ctx); err != nil {
		return false, err
	}
	s.open = true
	input, err := s.consumer.Poll(ctx)
	if err != nil {
		return false, err
	}
	s.polled = true
	next := map[model.Partition]model.Offset{} // This is built first, because transform may modify the input.
	for i := range input {
		next[model.Partition{Topic: input[i].Topic, Index: input[i].Partition}] = input[i].Offset + 1
	}
	output, err := transform(input)
	if err != nil {
		return false, err
	}
	for i := range output {
		if err := s.producer.Send(ctx, output[i], nil); err != nil {
			return false, err
		}
	}
	member, epoch, ok := s.consumer.Membership()
	if !ok {
		return true, errNotMember
	}
	err = s.producer.SendOffsets(ctx, produce.GroupOffsets{Group: s.group, Member: member, Instance: s.instanceID, Generation: epoch, Next: next})
	if err != nil {
		return isRebalance(err), err
	}
	if err := s.producer.Commit(ctx); err != nil {
		return false, err
	}
	s.open, s.polled = false, false
	return false, nil
}

// isRebalance reports whether the group coordinator rejected a member's id or epoch.
func isRebalance(err error) bool {
	return remedy.Of(err) == remedy.Rejoin || errors.Is(err, wire.RebalanceInProgress)
}

// abort ends the open transaction, if there is one, and rewinds the consumer unless the transaction turns out to be
// committed. After an error the outcome is still unknown, and the transaction stays open.
func (s *TransactSession) abort(ctx context.Context) (committed bool, err error) {
	if !s.open {
		return false, nil
	}
	err = s.producer.Abort(ctx)
	committed = errors.Is(err, produce.ErrCommitted)
	if err != nil && !committed {
		return false, err
	}
	if s.polled && !committed {
		s.consumer.Redeliver()
	}
	s.open, s.polled = false, false
	return committed, nil
}

// Consumer returns the session's consumer, for example to change the subscription, pause or read the lag. Polling it
// or committing with it breaks the exactly-once guarantee.
func (s *TransactSession) Consumer() *consume.Consumer { return s.consumer }

// Close aborts an unfinished transaction and leaves the group. It does both even if ctx has ended, which takes up to
// six seconds.
func (s *TransactSession) Close(ctx context.Context) error {
	return errors.Join(s.producer.Close(ctx), s.consumer.Close(ctx))
}
