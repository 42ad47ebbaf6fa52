package markers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/txn"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
)

// fixture is a Sender whose partitions and shards are fakes.
type fixture struct {
	*Sender
	writeErrors map[int32]error // The error to inject for each partition.
	deleted     map[int32]bool
	shardError  error    // What Options.Written returns.
	written     []string // "attempt/partition", as written to partitions.
	reported    []string // The results that were reported to shards.
}

func newFixture() *fixture {
	w := &fixture{Sender: NewSender(Options{Log: slog.New(slog.DiscardHandler)}), writeErrors: map[int32]error{}, deleted: map[int32]bool{}}
	w.opts.Exists = func(p model.Partition) bool { return !w.deleted[p.Index] }
	w.opts.Write = func(p model.Partition, m partition.Marker, done func(error)) {
		w.written = append(w.written, fmt.Sprint(m.ProducerEpoch, "/", p.Index))
		done(w.writeErrors[p.Index])
	}
	w.opts.Written = func(_ int32, in txn.MarkersWritten) error {
		if w.shardError != nil {
			return w.shardError
		}
		for _, p := range in.Partitions {
			w.reported = append(w.reported, fmt.Sprint(in.Attempt, "/", p.Index))
		}
		return nil
	}
	return w
}

func (w *fixture) want(t *testing.T, written, reported []string) {
	t.Helper()
	w.order.Lock()
	defer w.order.Unlock()
	if diff := cmp.Diff([][]string{written, reported}, [][]string{w.written, w.reported}); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	w.written, w.reported = nil, nil
}

func attempt(n int, partitions ...int32) txn.WriteMarkers {
	s := txn.WriteMarkers{TransactionalID: "a", Attempt: uint64(n), Epoch: int16(n)}
	for _, p := range partitions {
		s.Partitions = append(s.Partitions, model.Partition{Topic: "t", Index: p})
	}
	return s
}

// A marker is retried until it is written, its partition is deleted or the write is fenced. A superseded attempt is
// not retried.
func TestMarkersAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := newFixture()
		go w.Run(ctx)
		defer cancel()
		w.writeErrors[1], w.writeErrors[2], w.deleted[3] = errors.New("no disk"), producerstate.ErrInvalidEpoch, true
		w.Send(0, 5, attempt(1, 0, 1, 2, 3))
		w.want(t, []string{"1/0", "1/1", "1/2"}, []string{"1/0", "1/3"})
		time.Sleep(retryBackoff)
		synctest.Wait()
		w.want(t, []string{"1/1"}, nil)
		w.Send(0, 5, attempt(2, 0, 1))
		w.want(t, []string{"2/0", "2/1"}, []string{"2/0"})
		w.order.Lock()
		w.writeErrors[1] = nil
		w.order.Unlock()
		time.Sleep(retryBackoff)
		synctest.Wait()
		w.want(t, []string{"2/1"}, []string{"2/1"})
		if w.pending() != 0 {
			t.Errorf("%d transactions are still pending", w.pending())
		}
		time.Sleep(10 * retryBackoff)
		synctest.Wait()
		w.want(t, nil, nil)
	})
}

// An overloaded shard is notified again; otherwise its transaction would never complete.
func TestOverloadedShardIsNotifiedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := newFixture()
		go w.Run(ctx)
		defer cancel()
		w.shardError = coordinator.ErrUnavailable
		w.Send(0, 5, attempt(1, 0))
		w.want(t, []string{"1/0"}, nil)
		w.order.Lock()
		w.shardError = nil
		w.order.Unlock()
		time.Sleep(retryBackoff)
		synctest.Wait()
		w.want(t, []string{"1/0"}, []string{"1/0"})
		if w.pending() != 0 {
			t.Errorf("%d transactions are still pending", w.pending())
		}
	})
}

// A retry that is already due when a new attempt starts writes nothing.
func TestReplacedAttemptIsNotRetried(t *testing.T) {
	w := newFixture()
	w.writeErrors[0] = errors.New("no disk")
	w.Send(0, 5, attempt(1, 0))
	old := w.mu.jobs["a"]
	w.writeErrors[0] = nil
	w.Send(0, 5, attempt(2, 0))
	w.retry(old)
	w.want(t, []string{"1/0", "2/0"}, []string{"2/0"})
}

// pending returns how many transactions wait for markers.
func (s *Sender) pending() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.jobs)
}
