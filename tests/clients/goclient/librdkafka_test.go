//go:build integration && cgo

package goclient

import (
	"testing"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/record"
)

type librdkafka struct{}

func withLibrdkafka() otherClient { return librdkafka{} }

func (librdkafka) write(t *testing.T, addr string, codec record.Codec, records []cluster.Record) {
	p, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": addr, "compression.type": codec.String(), "log_level": 0})
	must(t, err)
	defer p.Close()
	outcomes := make(chan kafka.Event, len(records))
	for _, r := range records {
		m := &kafka.Message{TopicPartition: kafka.TopicPartition{Topic: &r.Topic, Partition: kafka.PartitionAny}, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			m.Headers = append(m.Headers, kafka.Header(h))
		}
		must(t, p.Produce(m, outcomes))
	}
	for range records {
		must(t, (<-outcomes).(*kafka.Message).TopicPartition.Error)
	}
}

func (librdkafka) read(t *testing.T, addr, topic string, n int) (lines []string) {
	c, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": addr, "group.id": topic, "auto.offset.reset": "earliest", "check.crcs": true, "log_level": 0})
	must(t, err)
	defer c.Close()
	must(t, c.Subscribe(topic, nil))
	for range n {
		m, err := c.ReadMessage(testTimeout)
		must(t, err)
		r := cluster.Record{Partition: m.TopicPartition.Partition, Timestamp: m.Timestamp, Key: m.Key, Value: m.Value}
		for _, h := range m.Headers {
			r.Headers = append(r.Headers, record.Header(h))
		}
		lines = append(lines, asLines(r)...)
	}
	return lines
}
