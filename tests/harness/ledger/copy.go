package ledger

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// copyTopic is the destination topic of Copy.
const copyTopic = topic + copySuffix

// Copy starts copying the ledger to another topic. A group member consumes records, produces them, and commits its
// offsets in the same transaction. Each record must be copied exactly once.
func (l *Ledger) Copy() {
	l.t.Helper()
	l.create(copyTopic)
	ctx, stop := context.WithCancel(l.t.Context())
	l.t.Cleanup(stop)
	var running sync.WaitGroup
	var read [Partitions]atomic.Int64
	running.Go(func() { l.watch(ctx, copyTopic, &read) })
	running.Go(func() {
		for ctx.Err() == nil {
			if err := l.copy(ctx); err != nil && ctx.Err() == nil {
				l.t.Logf("restarting the copier: %v", err)
			}
		}
	})
	l.finish = append(l.finish, func(total [Partitions]int64) {
		for end := time.Now().Add(stepTimeout); !reached(&read, &total); time.Sleep(10 * time.Millisecond) {
			if l.t.Failed() || time.Now().After(end) {
				l.t.Fatalf("%s: not all records of %v come, but %v", copyTopic, total, &read)
			}
		}
		stop()
		running.Wait()
		l.audit(copyTopic, total)
	})
}

// copy runs until a transaction fails. The next run resumes after the last committed transaction.
func (l *Ledger) copy(ctx context.Context) error {
	s, err := kgo.NewGroupTransactSession(l.options(
		kgo.TransactionalID("copier"), kgo.TransactionTimeout(20*time.Second), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ConsumerGroup("copiers"), kgo.InstanceID("copier"), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(fetchMaxWait),
	)...)
	if err != nil {
		return err
	}
	defer s.CloseAllowingRebalance()
	for ctx.Err() == nil {
		records := s.PollFetches(ctx).Records()
		if len(records) == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			return err
		}
		for _, r := range records {
			s.Produce(ctx, &kgo.Record{Topic: copyTopic, Partition: r.Partition, Value: r.Value}, nil)
		}
		if _, err := s.End(ctx, kgo.TryCommit); err != nil { // An aborted transaction is repeated.
			return err
		}
		l.tempo.pause(copierPace)
	}
	return nil
}

// reached reports whether all partitions have reached their totals.
func reached(at *[Partitions]atomic.Int64, total *[Partitions]int64) bool {
	for p := range at {
		if at[p].Load() < total[p] {
			return false
		}
	}
	return true
}
