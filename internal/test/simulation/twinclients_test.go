package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

type producerKind int

const (
	acksOneProducer producerKind = iota
	acksAllProducer
	idempotentProducer
	transactionalProducer
	producerKinds
)

func (k producerKind) String() string {
	return [...]string{"acks=1", "acks=all", "idempotent", "transactional"}[k]
}

// interval is the time between a producer's records. Only acks=1 needs a short one, to measure what it loses.
func (k producerKind) interval() time.Duration {
	return [...]time.Duration{250 * time.Millisecond, time.Second, time.Second, time.Second}[k]
}

const (
	// calmInterval is the time between records while nothing is expected to happen.
	calmInterval     = 2 * time.Second
	twinRetryBackoff = 250 * time.Millisecond
	twinTxnTopic     = "__transaction_state"
)

// leaderCache is the producers' metadata. After an error it asks all brokers, because a client that happens to ask a
// silent one would add its own timeout to only one of the two runs.
type leaderCache struct {
	outdated []chan struct{} // One for each broker.
	mu       sync.Mutex
	leaders  map[model.Partition]cachedLeader
}

type cachedLeader struct {
	id, epoch int32
}

func (c *leaderCache) leader(p model.Partition) int32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaders[p].id
}

func (c *leaderCache) invalidate() {
	for _, outdated := range c.outdated {
		select {
		case outdated <- struct{}{}:
		default:
		}
	}
}

func (c *leaderCache) keepRefreshing(ctx context.Context, w *writer, broker int) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.outdated[broker]:
			c.refresh(w, broker)
			time.Sleep(twinRetryBackoff)
		}
	}
}

func (c *leaderCache) refresh(w *writer, broker int) {
	q := wire.NewMetadataRequest()
	q.Topics = nil
	resp, err := w.request(w.seeds[broker], q)
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range resp.(*wire.MetadataResponse).Topics {
		for _, p := range t.Partitions {
			if id := (model.Partition{Topic: *t.Name, Index: p.PartitionIndex}); p.LeaderEpoch >= c.leaders[id].epoch {
				c.leaders[id] = cachedLeader{p.LeaderID, p.LeaderEpoch}
			}
		}
	}
}

// twinProducer writes one value at a time to its partitions, and retries until it is acknowledged.
type twinProducer struct {
	transactor
	run        *twinRun
	kind       producerKind
	partitions []int
	writes     []period // Write i has value(i).
}

func (p *twinProducer) value(i int) string { return fmt.Sprint(p.kind, " ", i) }

func (p *twinProducer) aborts(i int) bool { return p.kind == transactionalProducer && i%4 == 3 }

func (p *twinProducer) keepWriting(ctx context.Context) error {
	for ctx.Err() == nil {
		began := p.run.now()
		if err := p.writeNext(); err != nil {
			return fmt.Errorf("%s to partitions %v, from %v: %w", p.value(len(p.writes)), p.partitions, began, err)
		}
		p.writes = append(p.writes, period{began, p.run.now()})
		interval := p.kind.interval()
		if !p.run.schedule.isEventful(p.run.now()) {
			interval = calmInterval
		}
		backoff.Sleep(ctx, interval-p.run.now()%interval) // Producers that write together share fetches and syncs, which saves CPU.
	}
	return nil
}

func (p *twinProducer) writeNext() error {
	var options record.BuilderOptions
	var transactionalID *string
	acks, next := int16(-1), len(p.writes)
	switch p.kind {
	case acksOneProducer:
		acks = 1
	case idempotentProducer:
		options.Producer = &record.Producer{ID: model.ProducerID(p.pid), Sequence: int32(next)}
	case transactionalProducer:
		options.Producer = &record.Producer{ID: model.ProducerID(p.pid), Epoch: p.epoch}
		options.Transactional, transactionalID = true, &p.topic
	}
	b := record.NewBuilder(options)
	if err := b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(p.value(next))}); err != nil {
		return err
	}
	_, batch, err := b.Build(nil)
	for _, index := range p.partitions {
		if err != nil {
			break
		}
		err = p.atLeader(p.topic, index, func(at string) error {
			r, err := p.sendTo(at, index, batch, acks, transactionalID)
			return cmp.Or(err, errorOf(r.ErrorCode))
		})
	}
	if err != nil || p.kind != transactionalProducer {
		return err
	}
	return p.atLeader(twinTxnTopic, 0, func(at string) error { return p.endAt(at, !p.aborts(next)) })
}

func (p *twinProducer) atLeader(topic string, index int, send func(at string) error) error {
	for began := time.Now(); ; time.Sleep(twinRetryBackoff) {
		var err error = wire.LeaderNotAvailable
		if id := p.run.leaders.leader(model.Partition{Topic: topic, Index: int32(index)}); id > 0 {
			err = send(p.seeds[id-1])
		}
		if err == nil || !isRetriable(err) && !errors.Is(err, wire.ConcurrentTransactions) || time.Since(began) > 5*time.Minute {
			return err
		}
		p.run.leaders.invalidate()
	}
}

// countCommitted returns how often a read_committed consumer finds each value in a partition.
func (w *writer) countCommitted(index int) (map[string]int, error) {
	var values []string
	from := 0
	err := w.retry(func() error {
		r, err := w.poll(index, from, readCommitted)
		if err == nil && len(r.Records) > 0 {
			values, from, err = appendCommitted(values, r)
		}
		if err == nil && int64(from) < r.HighWatermark {
			return fmt.Errorf("partition %d can be read up to %d of %d", index, from, r.HighWatermark)
		}
		return err
	})
	counts := map[string]int{}
	for _, v := range values {
		counts[v]++
	}
	return counts, err
}
