package kafkaapi

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// formatCounters formats the counters.
func (n *node) formatCounters() map[string]uint64 {
	out := map[string]uint64{}
	n.api.Stats().Errors(func(k wire.Key, e wire.ErrorCode, count uint64) {
		if count > 0 {
			out[fmt.Sprint(k, " ", e)] = count
		}
	})
	return out
}

// Every returned error is counted by API and error code, wherever it arose.
func TestErrorsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 1)
		c := n.dial()
		roundTrip[*wire.ProduceResponse](c, produce("missing", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
		roundTrip[*wire.ProduceResponse](c, produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9) // The batch is never synced.
		roundTrip[*wire.FetchResponse](c, fetch("missing", 0, 1), 11)
		q := fetch("t", 0)
		q.SessionID, q.SessionEpoch = 99, 5
		roundTrip[*wire.FetchResponse](c, q, 11)
		m := wire.NewMetadataRequest()
		m.Topics = []wire.MetadataRequestTopic{{Name: new("missing")}, {Name: new("no good")}}
		m.AllowAutoTopicCreation = false
		roundTrip[*wire.MetadataResponse](c, m, 9)
		want := map[string]uint64{
			"Produce UNKNOWN_TOPIC_OR_PARTITION":  1,
			"Produce REQUEST_TIMED_OUT":           1,
			"Fetch UNKNOWN_TOPIC_OR_PARTITION":    2,
			"Fetch FETCH_SESSION_ID_NOT_FOUND":    1,
			"Metadata UNKNOWN_TOPIC_OR_PARTITION": 1,
			"Metadata INVALID_TOPIC_EXCEPTION":    1,
		}
		if d := cmp.Diff(want, n.formatCounters()); d != "" {
			t.Error(d)
		}
	})
}

// Total, processing and waiting time are recorded separately, and pending requests are counted.
func TestTimesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 1)
		c := n.dial()
		of := func(k wire.Key) (found APIStats) {
			n.api.Stats().APIs(func(x wire.Key, s *APIStats) {
				if x == k {
					found = *s
				}
			})
			return found
		}
		n.slow.Store(int64(2 * time.Second))
		c.write(produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
		time.Sleep(5 * time.Second)
		if s := of(wire.ProduceKey); s.Received != 1 || s.Parked != 1 || s.Total.Total() != 0 || s.ResponseBytes != 0 {
			t.Errorf("%+v", s)
		}
		n.slow.Store(0)
		n.sync(model.Partition{Topic: "t", Index: 0})
		resp := c.frame()
		s := of(wire.ProduceKey)
		if s.Parked != 0 || s.Total.Total() != 1 || s.Total.Sum != 5*time.Second || s.Processing.Sum != 2*time.Second || s.Waited.Sum != 3*time.Second {
			t.Errorf("whole %v, work %v, wait %v, %d parked", s.Total.Sum, s.Processing.Sum, s.Waited.Sum, s.Parked)
		}
		if s.ResponseBytes != uint64(len(resp)+wire.FrameSizeBytes) || s.RequestBytes < 50 {
			t.Errorf("%d and %d bytes", s.RequestBytes, s.ResponseBytes)
		}
		roundTrip[*wire.ApiVersionsResponse](c, wire.NewApiVersionsRequest(), 0)
		if s := of(wire.ApiVersionsKey); s.Total.Total() != 1 || s.Processing.Total() != 1 || s.Waited.Total() != 0 {
			t.Errorf("%+v", s)
		}
		c.write(produce("t", 0, 0, batch(t, record.BuilderOptions{}, "v")), 9)
		q := fetch("t", 0)
		q.MaxWaitMs, q.Topics[0].Partitions[0].FetchOffset = 60_000, 1
		c.write(q, 11)
		synctest.Wait()
		if s := of(wire.ProduceKey); s.Received != 2 || s.Parked != 0 {
			t.Errorf("acks=0 waits: %+v", s)
		}
		if s := of(wire.FetchKey); s.Parked != 1 {
			t.Errorf("%+v", s)
		}
		c.conn.Close()
		time.Sleep(time.Minute)
		synctest.Wait()
		if s := of(wire.FetchKey); s.Parked != 0 {
			t.Errorf("the connection is gone and its fetch waits: %+v", s)
		}
	})
}

func TestUnknownAPIKeysAreNotMiscounted(t *testing.T) {
	var s Stats
	for _, k := range []wire.Key{-32768, -1, apiSlots, apiSlots + wire.MetadataKey, 32767} {
		s.received(k, 10)
		s.unanswered(k)
		s.failed(&call{RequestHeader: wire.RequestHeader{Key: k}}, wire.UnknownServerError)
	}
	s.APIs(func(k wire.Key, a *APIStats) { t.Errorf("%v: %+v", k, a) })
	s.Errors(func(k wire.Key, e wire.ErrorCode, n uint64) {
		if n > 0 {
			t.Errorf("%v: %d %v", k, n, e)
		}
	})
}

// Errors that warrant an alert are exported at zero, because an alert on their rate would otherwise miss the first
// one.
func TestCriticalErrorCountersStartAtZero(t *testing.T) {
	var s Stats
	found := map[string]bool{}
	s.Errors(func(k wire.Key, e wire.ErrorCode, n uint64) {
		if n != 0 {
			t.Errorf("%v: %d %v", k, n, e)
		}
		found[fmt.Sprint(k, " ", e)] = true
	})
	for _, want := range []string{"Produce UNKNOWN_SERVER_ERROR", "Produce KAFKA_STORAGE_ERROR", "Fetch UNKNOWN_SERVER_ERROR", "PushTelemetry UNKNOWN_SERVER_ERROR"} {
		if !found[want] {
			t.Errorf("no %s", want)
		}
	}
	if len(found) != 2*len(supportedAPIs()) {
		t.Errorf("%d", len(found))
	}
}
