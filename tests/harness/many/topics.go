// Package many creates very many single-partition topics, and writes and reads one record in each. It batches topics
// into few requests, because a client's per-topic overhead would dominate the measurement.
package many

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// MaxPerCreate is the number of partitions that one request may create.
	MaxPerCreate = 10_000
	// maxPerRequest is the number of topics in one Produce or Fetch request.
	maxPerRequest = 1000
)

// Topics are n topics on node 1, all of whose partitions it leads.
type Topics struct {
	client *kgo.Client
	admin  *kadm.Client
	n      int
}

// New describes n topics. Call Create to create them.
func New(client *kgo.Client, n int) *Topics {
	t := &Topics{client, kadm.NewClient(client), n}
	t.admin.SetTimeoutMillis(600_000)
	return t
}

// names returns up to atMost topic names, starting at index from.
func (t *Topics) names(from, atMost int) (names []string) {
	for i := from; i < min(t.n, from+atMost); i++ {
		names = append(names, fmt.Sprintf("topic-%05d", i))
	}
	return names
}

// Create creates the topics, perRequest in each request, with several requests in flight.
func (t *Topics) Create(ctx context.Context, perRequest int) error {
	const atOnce = 16
	errs, free, requests := make(chan error, t.n), make(chan struct{}, atOnce), 0
	for i := 0; i < t.n; i += perRequest {
		free <- struct{}{}
		requests++
		go func() {
			made, err := t.admin.CreateTopics(ctx, 1, 1, nil, t.names(i, perRequest)...)
			errs <- cmp.Or(err, made.Error())
			<-free
		}()
	}
	var failed error
	for range requests {
		failed = cmp.Or(failed, <-errs)
	}
	return failed
}

// forEachChunk sends one request for each chunk of topics.
func (t *Topics) forEachChunk(ctx context.Context, from int, request func(names []string, ids [][16]byte) kmsg.Request, answered func(kmsg.Response) error) error {
	for i := from; i < t.n; i += maxPerRequest {
		names := t.names(i, maxPerRequest)
		topics, err := t.admin.ListTopics(ctx, names...)
		if err != nil {
			return err
		}
		var ids [][16]byte
		for _, name := range names {
			ids = append(ids, topics[name].ID)
		}
		r, err := t.client.Broker(1).RetriableRequest(ctx, request(names, ids))
		if err == nil {
			err = answered(r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Write writes a record to each topic, as one idempotent producer does.
func (t *Topics) Write(ctx context.Context) error {
	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, t.client)
	if err != nil {
		return err
	}
	b := record.NewBuilder(record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(id.ProducerID), Epoch: id.ProducerEpoch}})
	if err := b.AddAt(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("hello")}); err != nil {
		return err
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		return err
	}
	return t.forEachChunk(ctx, 0, func(names []string, ids [][16]byte) kmsg.Request {
		q := kmsg.NewPtrProduceRequest()
		q.Acks, q.TimeoutMillis = -1, 60_000
		for i, name := range names {
			q.Topics = append(q.Topics, kmsg.ProduceRequestTopic{
				Topic: name, TopicID: ids[i], Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
			})
		}
		return q
	}, func(r kmsg.Response) error {
		for _, topic := range r.(*kmsg.ProduceResponse).Topics {
			if err := kerr.ErrorForCode(topic.Partitions[0].ErrorCode); err != nil {
				return err
			}
		}
		return nil
	})
}

// Read reads the record of each topic, starting at index from.
func (t *Topics) Read(ctx context.Context, from int) error {
	return t.forEachChunk(ctx, from, func(names []string, ids [][16]byte) kmsg.Request {
		q := kmsg.NewPtrFetchRequest()
		q.ReplicaID, q.MaxBytes = -1, 100<<20
		for i, name := range names {
			p := kmsg.NewFetchRequestTopicPartition()
			p.PartitionMaxBytes = 1 << 20
			q.Topics = append(q.Topics, kmsg.FetchRequestTopic{Topic: name, TopicID: ids[i], Partitions: []kmsg.FetchRequestTopicPartition{p}})
		}
		return q
	}, func(r kmsg.Response) error {
		for _, topic := range r.(*kmsg.FetchResponse).Topics {
			if p := topic.Partitions[0]; p.ErrorCode != 0 || len(p.RecordBatches) == 0 {
				return fmt.Errorf("no record: %w", kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return nil
	})
}
