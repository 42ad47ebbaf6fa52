package kafkaapi

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// endOf sends ListOffsets for partition 0 of a topic.
func endOf(topic string, timestamp int64) *wire.ListOffsetsRequest {
	q := wire.NewListOffsetsRequest()
	q.ReplicaID = -1
	t := wire.Extend(&q.Topics)
	t.Name = topic
	p := wire.Extend(&t.Partitions)
	p.Timestamp, p.CurrentLeaderEpoch = timestamp, int32(model.NoEpoch)
	return q
}

// With acks=1 a producer is acknowledged before its records are on disk. A later ListOffsets for the end, or
// DeleteRecords up to it, waits for the disk.
func TestRequestsSeeAcknowledgedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.topic("t", 1)
		at := model.Partition{Topic: "t"}
		producer, c := n.dial(), n.dial()
		put := func() {
			t.Helper()
			if r := roundTrip[*wire.ProduceResponse](producer, produce("t", 0, 1, batch(t, record.BuilderOptions{}, "v")), 9); r.Responses[0].PartitionResponses[0].ErrorCode != 0 {
				t.Fatalf("%+v", r)
			}
		}
		// waits sends a request, delays the sync, and returns when the response arrived.
		waits := func(q wire.Request, version int16) (frame []byte, after time.Duration) {
			began := time.Now()
			c.write(q, version)
			go func() {
				time.Sleep(time.Second)
				n.sync(at)
			}()
			frame = c.frame()
			after = time.Since(began)
			time.Sleep(2 * time.Second)
			return frame, after
		}
		offset := func(what string, timestamp, want int64, wantAfter time.Duration) {
			t.Helper()
			frame, after := waits(endOf("t", timestamp), 7)
			p := decode[*wire.ListOffsetsResponse](t, frame, 7).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.Offset != want || after != wantAfter {
				t.Errorf("%s: %+v after %v, want %d after %v", what, p, after, want, wantAfter)
			}
		}
		deletes := func(what string, to, want int64, wantAfter time.Duration) {
			t.Helper()
			frame, after := waits(deleteRecords(to, "t"), 2)
			p := decode[*wire.DeleteRecordsResponse](t, frame, 2).Topics[0].Partitions[0]
			if p.ErrorCode != 0 || p.LowWatermark != want || after != wantAfter {
				t.Errorf("%s: %+v after %v, want %d after %v", what, p, after, want, wantAfter)
			}
		}
		put()
		offset("the end", latestOffset, 1, time.Second)
		offset("the end, which the disk has", latestOffset, 1, 0)
		put()
		offset("the start", earliestOffset, 0, 0)
		put()
		offset("the greatest time", maxTimestampOffset, 0, time.Second)
		put()
		offset("a time", longAgo, 0, time.Second)
		put()
		deletes("what the disk has", 2, 2, 0)
		put()
		deletes("up to the end", 6, 6, time.Second)
		put()
		deletes("everything", -1, 7, time.Second)
	})
}

// A write with acks=all is not acknowledged before its sync, so a tool that polls end offsets need not wait for that.
func TestListOffsetsDoesNotWaitForUnacknowledgedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.topic("t", 1)
		c := n.dial()
		put := func(acks int16) {
			n.dial().write(produce("t", 0, acks, batch(t, record.BuilderOptions{}, "v")), 9)
			synctest.Wait()
		}
		expect := func(what string, code wire.ErrorCode, offset int64) {
			t.Helper()
			if p := roundTrip[*wire.ListOffsetsResponse](c, endOf("t", latestOffset), 7).Topics[0].Partitions[0]; p.ErrorCode != int16(code) || p.Offset != offset {
				t.Errorf("%s: %+v, want %v and offset %d", what, p, code, offset)
			}
		}
		put(acksAll)
		put(acksAll)
		expect("after acks=all", wire.None, 0)
		for i, acks := range []int16{0, 1} {
			put(acks)
			put(acksAll)
			expect("with an unsynced write that did not wait", wire.OffsetNotAvailable, -1)
			n.sync(model.Partition{Topic: "t"})
			put(acksAll)
			expect("after its sync", wire.None, int64(4+3*i))
		}
	})
}

func TestSlowDiskNeverYieldsStaleEndOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.topic("t", 1)
		c := n.dial()
		roundTrip[*wire.ProduceResponse](c, produce("t", 0, 1, batch(t, record.BuilderOptions{}, "v")), 9)
		for version, want := range map[int16]wire.ErrorCode{4: wire.LeaderNotAvailable, 5: wire.OffsetNotAvailable} {
			if p := roundTrip[*wire.ListOffsetsResponse](c, endOf("t", latestOffset), version).Topics[0].Partitions[0]; p.ErrorCode != int16(want) {
				t.Errorf("version %d: %+v, want %v", version, p, want)
			}
		}
		if p := roundTrip[*wire.DeleteRecordsResponse](c, deleteRecords(-1, "t"), 2).Topics[0].Partitions[0]; p.ErrorCode != int16(wire.RequestTimedOut) {
			t.Errorf("%+v", p)
		}
	})
}

// A pipelined request does not see older state than the response before it: the end offset is not below the high
// watermark that the preceding fetch reported.
func TestPipelinedRequestsNeverSeeOlderState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		reader, writer := n.dial(), n.dial()
		q := fetch("t", 0)
		q.MaxWaitMs = 1000
		reader.write(q, 12)
		reader.write(endOf("t", latestOffset), 7)
		synctest.Wait()
		roundTrip[*wire.ProduceResponse](writer, produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
		reported := decode[*wire.FetchResponse](t, reader.frame(), 12).Responses[0].Partitions[0].HighWatermark
		if end := decode[*wire.ListOffsetsResponse](t, reader.frame(), 7).Topics[0].Partitions[0].Offset; reported != 1 || end != 1 {
			t.Errorf("the end is %d after a high watermark of %d, want 1", end, reported)
		}
	})
}
