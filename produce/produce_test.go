package produce_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/produce"
)

// silent is a cluster that tells of a topic of a thousand partitions until it is down.
type silent struct {
	*world
	down  atomic.Bool
	asked atomic.Int32 // while it is down
}

func (s *silent) Topic(_ context.Context, name string) (cluster.Topic, error) {
	if s.down.Load() {
		s.asked.Add(1)
		return cluster.Topic{}, fmt.Errorf("metadata: %w", io.EOF)
	}
	t := cluster.Topic{Name: name}
	for i := range int32(1000) {
		t.Partitions = append(t.Partitions, cluster.Partition{Index: i})
	}
	return t, nil
}

func (s *silent) Leader(ctx context.Context, name string, i int32) (cluster.Broker, error) {
	if _, err := s.Topic(ctx, name); err != nil {
		return nil, err
	}
	return s.world.Leader(ctx, name, i)
}

func newSilent(t *testing.T) *silent {
	s := &silent{world: newWorld(0)}
	s.calm = true
	t.Cleanup(s.end)
	return s
}

// Where nobody tells of a topic it is asked for once in each round, not once for each partition that waits.
func TestTopicIsAskedForOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSilent(t)
		p := produce.New(s, produce.Options{Partitioner: produce.ByHand, Timeout: time.Second})
		if err := p.Produce(t.Context(), cluster.Record{Topic: "letters"}); err != nil {
			t.Fatal(err)
		}
		s.down.Store(true)
		for i := range int32(999) {
			if err := p.Send(t.Context(), cluster.Record{Topic: "letters", Partition: 1 + i}, nil); err != nil {
				t.Fatal(err)
			}
		}
		synctest.Wait()
		s.asked.Store(0) // They came one by one. From now on all are due together.
		if err := p.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n, rounds := s.asked.Load(), int32(time.Second/cluster.RetryPause)+1; n == 0 || n > rounds {
			t.Errorf("the topic was asked for %d times in %d rounds", n, rounds)
		}
	})
}

// A record whose topic is not found in time says both: that its context ended, and what was in the way.
func TestSendGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSilent(t)
		s.down.Store(true)
		p := produce.New(s, produce.Options{})
		defer p.Close(t.Context())
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Send(ctx, cluster.Record{Topic: "letters"}, nil); !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, io.EOF) {
			t.Errorf("Send: %v", err)
		}
	})
}

// A closed producer holds neither the last record nor memory for batches, however long the program holds the
// producer.
func TestCloseFreesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSilent(t)
		var batch weak.Pointer[byte]
		s.seen = func(records []byte) { batch = weak.Make(&records[0]) }
		p := produce.New(s, produce.Options{Partitioner: produce.ByHand})
		r := cluster.Record{Topic: "letters", Value: make([]byte, 100)}
		value := weak.Make(&r.Value[0])
		if err := errors.Join(p.Produce(t.Context(), r), p.Close(t.Context())); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if runtime.GC(); value.Value() != nil || batch.Value() != nil {
			t.Errorf("the value is held: %t, its batch: %t", value.Value() != nil, batch.Value() != nil)
		}
		runtime.KeepAlive(p)
	})
}
