package kafkaapi

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// deleteRecords deletes the records before an offset in partition 0 of each topic.
func deleteRecords(offset int64, topics ...string) *wire.DeleteRecordsRequest {
	q := wire.NewDeleteRecordsRequest()
	for _, name := range topics {
		t := wire.Extend(&q.Topics)
		t.Name = name
		wire.Extend(&t.Partitions).Offset = offset
	}
	return q
}

// DeleteRecords does not disturb a long-polling fetch at the log end offset, and a fetch below the new log start
// offset is rejected. Records of internal topics cannot be deleted.
func TestDeleteRecordsMovesLogStartForFetches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		n.topic("__consumer_offsets", 1)
		reader, admin := n.dial(), n.dial()
		for range 3 {
			roundTrip[*wire.ProduceResponse](admin, produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
		}
		q := fetch("t", 0)
		q.MaxWaitMs, q.Topics[0].Partitions[0].FetchOffset = 1000, 3
		began := time.Now()
		reader.write(q, 12)
		time.Sleep(100 * time.Millisecond)
		r := roundTrip[*wire.DeleteRecordsResponse](admin, deleteRecords(-1, "t", "__consumer_offsets", "unknown"), 2)
		f := func(topic int, low int64, code wire.ErrorCode) {
			t.Helper()
			p := r.Topics[topic].Partitions[0]
			if p.LowWatermark != low || p.ErrorCode != int16(code) {
				t.Errorf("%s: %+v, want %d %v", r.Topics[topic].Name, p, low, code)
			}
		}
		f(0, 3, wire.None)
		f(1, invalidLowWatermark, wire.InvalidTopicException)
		f(2, invalidLowWatermark, wire.UnknownTopicOrPartition)
		got := decode[*wire.FetchResponse](t, reader.frame(), 12).Responses[0].Partitions[0]
		if took := time.Since(began); took != time.Second || got.ErrorCode != 0 || got.LogStartOffset != 3 {
			t.Errorf("after %v: %+v", took, got)
		}
		q.Topics[0].Partitions[0].FetchOffset = 2
		got = roundTrip[*wire.FetchResponse](reader, q, 12).Responses[0].Partitions[0]
		if got.ErrorCode != int16(wire.OffsetOutOfRange) {
			t.Errorf("%+v", got)
		}
	})
}

func TestDeleteRecordsFailsIfNotDurable(t *testing.T) {
	n := newNode(t, "durability=os")
	n.topic("good", 1)
	n.topic("bad", 1)
	n.replace(func(o *Options) { o.Disks = badDisk{n} })
	c := n.dial()
	r := roundTrip[*wire.DeleteRecordsResponse](c, deleteRecords(0, "bad", "unknown", "good"), 2)
	for i, want := range []wire.ErrorCode{wire.KafkaStorageError, wire.UnknownTopicOrPartition, wire.None} {
		if got := r.Topics[i].Partitions[0]; got.ErrorCode != int16(want) || (got.LowWatermark == 0) != (want == wire.None) {
			t.Errorf("%s: %+v", r.Topics[i].Name, got)
		}
	}
}

// badDisk fails to persist the log start offset of the topic "bad".
type badDisk struct{ *node }

func (d badDisk) PersistLogStarts(ps []model.Partition) []error {
	errs := make([]error, len(ps))
	for i, p := range ps {
		if p.Topic == "bad" {
			errs[i] = replicas.ErrDirFailed
		}
	}
	return errs
}
