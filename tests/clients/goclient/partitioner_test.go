//go:build integration

package goclient

import (
	"fmt"
	"testing"

	"github.com/IBM/sarama"
	kafkago "github.com/segmentio/kafka-go"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/produce"
)

func TestSaramaPartitionerKeepsKeysInPlace(t *testing.T) {
	for i := range 1000 {
		key, partitions := fmt.Append(nil, i*7919), 1+i%37
		if i == 10 {
			key = []byte{}
		}
		got := produce.SaramaPartitioner(&barnabas.Record{Key: key}, partitions)
		bySarama, err := sarama.NewHashPartitioner("").Partition(&sarama.ProducerMessage{Key: sarama.ByteEncoder(key)}, int32(partitions))
		byKafkaGo := new(kafkago.Hash).Balance(kafkago.Message{Key: key}, make([]int, partitions)...)
		if err != nil || got != int(bySarama) || got != byKafkaGo {
			t.Fatalf("key %q: partition %d of %d; Sarama: %d, %v; kafka-go: %d", key, got, partitions, bySarama, err, byKafkaGo)
		}
	}
}

func TestKafkaGoBalancersHaveAPartitioner(t *testing.T) {
	var partitions []int
	for i := range 300 {
		partitions = append(partitions, i)
		r := &barnabas.Record{Key: fmt.Append(nil, i*7919)}
		for balancer, ours := range map[kafkago.Balancer]produce.Partitioner{
			new(kafkago.CRC32Balancer): produce.LibrdkafkaPartitioner, new(kafkago.Murmur2Balancer): produce.JavaPartitioner,
		} {
			if got, want := ours(r, len(partitions)), balancer.Balance(kafkago.Message{Key: r.Key}, partitions...); got != want {
				t.Fatalf("%T, key %q: partition %d, want %d", balancer, r.Key, got, want)
			}
		}
	}
}
