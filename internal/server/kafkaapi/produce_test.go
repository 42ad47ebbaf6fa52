package kafkaapi

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Response objects are reused. Parked, committed, timed-out and canceled responses follow each other on one
// connection, and each must report only its own batches. Run it with -race.
func TestProduceResponsesAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 4)
		c := n.dial()
		next := int64(0)
		for round := range 30 {
			inFlight := 1 + round%5
			for i := range inFlight {
				q := produce("t", 0, -1, batch(t, record.BuilderOptions{}, fmt.Sprint(round, i)))
				if i%2 == 1 { // Some responses are larger, and one of their partitions does not exist.
					q.TopicData[0].PartitionData = append(q.TopicData[0].PartitionData, wire.ProduceRequestPartitionProduceData{
						Index: 9, Records: batch(t, record.BuilderOptions{}, "lost"),
					})
				}
				c.write(q, 9)
			}
			synctest.Wait() // All are appended, none is committed.
			want, began := wire.None, time.Now()
			if round%3 == 2 {
				want = wire.RequestTimedOut
			} else {
				go n.sync(model.Partition{Topic: "t", Index: 0})
			}
			for i := range inFlight {
				p := decode[*wire.ProduceResponse](t, c.frame(), 9).Responses[0].PartitionResponses
				if wire.ErrorCode(p[0].ErrorCode) != want || p[0].BaseOffset != next || p[0].Index != 0 {
					t.Fatalf("round %d, answer %d: %+v, want offset %d and %v", round, i, p[0], next, want)
				}
				if wanted := 1 + i%2; len(p) != wanted || wanted == 2 && p[1].ErrorCode != int16(wire.UnknownTopicOrPartition) {
					t.Fatalf("round %d, answer %d: %+v", round, i, p)
				}
				next++
			}
			if took := time.Since(began); want != wire.None && took != minDiskWait {
				t.Errorf("timed out after %v: the disk has %v, whatever the client says", took, minDiskWait)
			}
			n.sync(model.Partition{Topic: "t", Index: 0})
		}
	})
}

func TestProduceWaitsForFollowersUntilTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 1)
		id := model.Partition{Topic: "t", Index: 0}
		p, err := n.Partition(id)
		if err != nil {
			t.Fatal(err)
		}
		both := []model.NodeID{1, 2}
		p.Assign(isr.Assignment{Epoch: 0, PartitionEpoch: 1, Leader: 1, ISR: both, Replicas: both})
		c := n.dial()
		q := produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v"))
		q.TimeoutMs = 300
		began := time.Now()
		c.write(q, 9)
		synctest.Wait()
		n.sync(id)
		got := wire.ErrorCode(decode[*wire.ProduceResponse](t, c.frame(), 9).Responses[0].PartitionResponses[0].ErrorCode)
		if took := time.Since(began); got != wire.RequestTimedOut || took != 300*time.Millisecond {
			t.Errorf("%v after %v", got, took)
		}
	})
}

// A closed connection leaves no waiters in the partitions.
func TestClosedConnectionCancelsProduce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 1)
		for range 20 {
			c := n.dial()
			for range 5 {
				c.write(produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
			}
			q := fetch("t", 0)
			q.MaxWaitMs, q.MinBytes = 60_000, 1<<20
			c.write(q, 12)
			synctest.Wait()
			c.conn.Close()
			synctest.Wait()
			n.sync(model.Partition{Topic: "t", Index: 0}) // No waiter is left to wake.
		}
		c := n.dial()
		if p := roundTrip[*wire.FetchResponse](c, fetch("t", 0), 12).Responses[0].Partitions[0]; p.HighWatermark != 100 {
			t.Errorf("high watermark %d, want 100", p.HighWatermark)
		}
	})
}

// With acks=0 there is no response, and an error closes the connection.
func TestProduceWithoutAcks(t *testing.T) {
	n := newNode(t, "durability=os")
	n.topic("t", 1)
	c := n.dial()
	c.write(produce("t", 0, 0, batch(t, record.BuilderOptions{}, "v")), 9)
	if r := roundTrip[*wire.FetchResponse](c, fetch("t", 0), 12); r.Responses[0].Partitions[0].HighWatermark != 1 {
		t.Errorf("%+v", r.Responses)
	}
	c.write(produce("nothing", 0, 0, batch(t, record.BuilderOptions{}, "v")), 9)
	if f := c.frame(); f != nil {
		t.Errorf("answered with %x", f)
	}
}

// If a request names a partition twice, the last batch applies and there is one result. The partitions of a topic
// are grouped together.
func TestProduceMergesDuplicates(t *testing.T) {
	n := newNode(t, "durability=os")
	n.topic("t", 40)
	c := n.dial()
	q := produce("t", 0, -1, batch(t, record.BuilderOptions{}, "first"))
	for i := range int32(40) { // More partitions than keyIndex searches linearly.
		q.TopicData = append(q.TopicData, produce("t", i, -1, batch(t, record.BuilderOptions{}, "second")).TopicData...)
	}
	r := roundTrip[*wire.ProduceResponse](c, q, 9)
	if len(r.Responses) != 1 || len(r.Responses[0].PartitionResponses) != 40 {
		t.Fatalf("%+v", r.Responses)
	}
	for i, p := range r.Responses[0].PartitionResponses {
		if p.Index != int32(i) || p.ErrorCode != 0 || p.BaseOffset != 0 {
			t.Errorf("%d: %+v", i, p)
		}
	}
	records := record.Batch(roundTrip[*wire.FetchResponse](c, fetch("t", 0), 12).Responses[0].Partitions[0].Records)
	for x, err := range records.Records(0) {
		if err != nil || string(x.Value) != "second" {
			t.Errorf("%q, %v", x.Value, err)
		}
	}
}
