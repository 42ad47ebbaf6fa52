package crowd

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/record"
)

// MetadataRequest asks for some topics, or for all if none is given.
func MetadataRequest(topics ...string) *kmsg.MetadataRequest {
	q := &kmsg.MetadataRequest{Version: 12}
	for _, topic := range topics {
		q.Topics = append(q.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	return q
}

// FetchRequest reads the first partitions of a topic from offset 0. It has the Java consumer's size limits, and
// fetch.max.wait.ms=0.
func FetchRequest(topic string, partitions int32) *kmsg.FetchRequest {
	q := kmsg.NewPtrFetchRequest()
	q.Version, q.ReplicaID, q.MinBytes, q.MaxBytes, q.SessionEpoch = 12, -1, 1, 50<<20, -1
	q.Topics = []kmsg.FetchRequestTopic{{Topic: topic}}
	for i := range partitions {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = i, 1<<20
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, p)
	}
	return q
}

// ProduceRequest writes one record of some size with acks=all.
func ProduceRequest(topic string, partition int32, size int) (*kmsg.ProduceRequest, error) {
	b := record.NewBuilder(record.BuilderOptions{})
	if err := b.AddAt(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, size)}); err != nil {
		return nil, err
	}
	_, batch, err := b.Build(nil)
	partitions := []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: partitions}}}, err
}

// Produce sends a request for one partition, and returns an error unless it is acknowledged.
func (c *Conn) Produce(q *kmsg.ProduceRequest) error {
	r, err := c.Request(q)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(r.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}
