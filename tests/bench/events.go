package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/tests/harness/crowd"
)

const (
	eventBytes = 500
	// codecBatchBytes is the size of a batch of events before compression.
	codecBatchBytes = 128 << 10
)

// newEvent returns JSON text with repeated field names and random values, which compresses as applications' records do.
func newEvent(r *rand.Rand) (text []byte) {
	kinds := []string{"view", "click", "add_to_cart", "purchase"}
	for len(text) < eventBytes {
		text = fmt.Appendf(text, `{"event_id":"%016x","type":%q,"user_id":%d,"time":"2026-03-01T12:%02d:%02d.%03dZ",`,
			r.Uint64(), kinds[r.IntN(len(kinds))], r.IntN(1e6), r.IntN(2), r.IntN(60), r.IntN(1000))
		text = fmt.Appendf(text, `"page":"/products/%d","amount":%.2f,"currency":"EUR","client":{"os":"android","version":"7.%d.0"}}`,
			r.IntN(5000), 200*r.Float64(), r.IntN(4))
	}
	return text[:eventBytes]
}

// codecLoad produces large compressed batches. Its figures count the bytes before compression.
func codecLoad(codec record.Codec) load {
	return load{
		name: fmt.Sprint("produce, compressed with ", codec), bytes: 2e9, ourConfig: "durability=os", topicConfigs: recyclePages(1), partitions: 1,
		measure: func(b *broker, l load) (r row, err error) {
			err = b.withTopic(l, func(topic string, _ []string) error {
				r, err = b.produceEvents(topic, codec, l.bytes**scale)
				return err
			})
			return r, err
		},
	}
}

func eventRequest(topic string, codec record.Codec, random *rand.Rand) (*kmsg.ProduceRequest, error) {
	q, err := crowd.ProduceRequest(topic, 0, 1)
	builder := record.NewBuilder(record.BuilderOptions{Codec: codec})
	for range codecBatchBytes / eventBytes {
		err = errors.Join(err, builder.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: newEvent(random)}))
	}
	if err == nil {
		_, q.Topics[0].Partitions[0].Records, err = builder.Build(nil)
	}
	return q, err
}

func (b *broker) produceEvents(topic string, codec record.Codec, bytes float64) (r row, err error) {
	var requests [16]*kmsg.ProduceRequest // The processor would learn the branches for a single batch.
	random := rand.New(rand.NewPCG(1, 1))
	for i := range requests {
		if requests[i], err = eventRequest(topic, codec, random); err != nil {
			return r, err
		}
	}
	conn, err := crowd.Endpoint{Addr: b.addr}.Open(context.Background(), "events")
	if err != nil {
		return r, err
	}
	defer conn.Close()
	before, err := processes{b.PID()}.cpu()
	began := time.Now()
	for i := 0; err == nil && float64(r.Records*eventBytes) < bytes; i++ {
		err = conn.Produce(requests[i%len(requests)])
		r.Records += codecBatchBytes / eventBytes
	}
	after, afterErr := processes{b.PID()}.cpu()
	gb := float64(r.Records*eventBytes) / 1e9
	r.Seconds = time.Since(began).Seconds()
	r.MBps, r.BrokerCPU = 1e3*gb/r.Seconds, (after-before).Seconds()/gb
	return r, errors.Join(err, afterErr)
}
