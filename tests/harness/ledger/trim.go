package ledger

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// trimmedTopic is the topic whose records are deleted. Only its partition 0 is used.
const trimmedTopic = "trimmed"

// TrimmedLeader creates the topic for Trim if necessary, and returns the leader of its partition.
func (l *Ledger) TrimmedLeader() (leader int32) {
	l.t.Helper()
	if !slices.Contains(l.topics, trimmedTopic) {
		l.create(trimmedTopic)
		l.AwaitInSync("after creating " + trimmedTopic)
	}
	l.retry("find the leader of "+trimmedTopic, func(ctx context.Context) error {
		m, err := l.admin.Metadata(ctx, trimmedTopic)
		p, ok := m.Topics[trimmedTopic].Partitions[0]
		if leader = p.Leader; err == nil && (!ok || leader < 0) {
			err = fmt.Errorf("no leader in %+v", m.Topics[trimmedTopic])
		}
		return err
	})
	return leader
}

// Trim appends one batch and deletes the records up to its middle. It returns the new log start
// offset as soon as DeleteRecords is acknowledged.
func (l *Ledger) Trim() (start int64) {
	l.t.Helper()
	producer := l.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing())
	l.retry("produce to "+trimmedTopic, func(ctx context.Context) error {
		var promise kgo.FirstErrPromise
		records := make([]kgo.Record, 10)
		for i := range records {
			records[i].Topic = trimmedTopic
			producer.Produce(ctx, &records[i], promise.Promise())
		}
		if err := producer.Flush(ctx); err != nil {
			return err
		}
		err := promise.Err()
		start = records[len(records)/2].Offset
		return err
	})
	l.retry("delete records", func(ctx context.Context) error {
		var offsets kadm.Offsets
		offsets.AddOffset(trimmedTopic, 0, start, -1)
		deleted, err := l.admin.DeleteRecords(ctx, offsets)
		if err != nil {
			return err
		}
		return deleted.Error()
	})
	return start
}

// CheckTrimmed fails the test unless the current leader's log starts where Trim said.
func (l *Ledger) CheckTrimmed(start int64) {
	l.t.Helper()
	l.retry("list the start of "+trimmedTopic, func(ctx context.Context) error {
		listed, err := l.admin.ListStartOffsets(ctx, trimmedTopic)
		got, ok := listed.Lookup(trimmedTopic, 0)
		if !ok || got.Err != nil {
			return fmt.Errorf("%+v, %v", got, err)
		}
		if got.Offset != start {
			l.t.Errorf("%s starts at %d, although the records before %d were deleted", trimmedTopic, got.Offset, start)
		}
		return nil
	})
}

// AwaitOutOfISR waits until a broker leads no partition of the ledger and is in none of its ISRs.
func (l *Ledger) AwaitOutOfISR(broker int32) {
	l.t.Helper()
	l.retry("move leadership", func(ctx context.Context) error {
		m, err := l.admin.Metadata(ctx, topic)
		for _, p := range m.Topics[topic].Partitions {
			if p.Leader == broker || slices.Contains(p.ISR, broker) {
				return fmt.Errorf("partition %d has leader %d and ISR %v", p.Partition, p.Leader, p.ISR)
			}
		}
		return err
	})
}

// retry repeats an operation until it succeeds, and fails the test if it never does.
func (l *Ledger) retry(what string, try func(context.Context) error) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	for err := try(ctx); err != nil; err = try(ctx) {
		if ctx.Err() != nil {
			l.t.Fatalf("%s: %v", what, err)
		}
		time.Sleep(pollInterval)
	}
}
