package kafkaapi

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/quota"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// limit sets a quota for the client id that the test clients use.
func (n *node) limit(kind quota.Kind, v float64) {
	n.t.Helper()
	n.change(func(*metadata.Image) ([]metadata.Record, error) {
		return []metadata.Record{{Message: metadata.QuotaRecord(quota.Entity{Client: quota.Named("test")}, kind.Key(), &v)}}, nil
	})
}

// frameBytes returns the size that a request is charged.
func frameBytes(t *testing.T, q wire.Request, version int16) float64 {
	t.Helper()
	b, err := wire.AppendRequest(nil, wire.RequestHeader{Version: version, CorrelationID: 1, ClientID: new("test")}, q)
	if err != nil {
		t.Fatal(err)
	}
	return float64(len(b) - wire.FrameSizeBytes)
}

// elapsed runs f and returns how long it took.
func elapsed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

// A producer above its quota gets its response at once with a throttle time, and its next request is served after
// that time. Other clients are unaffected.
func TestProduceQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		q := produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v"))
		size := frameBytes(t, q, 9)
		n.limit(quota.Produce, size/10) // The quota allows one request per ten seconds.
		c := n.dial()
		f := func(wait time.Duration) {
			t.Helper()
			r := roundTrip[*wire.ProduceResponse](c, q, 9)
			if got := time.Duration(r.ThrottleTimeMs) * time.Millisecond; got != wait || r.Responses[0].PartitionResponses[0].ErrorCode != 0 {
				t.Errorf("throttled %v, want %v: %+v", got, wait, r)
			}
		}
		took := elapsed(func() { f(0); f(10 * time.Second) })
		if took != 0 {
			t.Errorf("the answers came after %v", took)
		}
		if took := elapsed(func() { f(20 * time.Second) }); took != 10*time.Second {
			t.Errorf("muted for %v", took)
		}
		other := n.dial()
		other.id = "other"
		if r := roundTrip[*wire.ProduceResponse](other, q, 9); r.ThrottleTimeMs != 0 {
			t.Errorf("another client waits %d ms", r.ThrottleTimeMs)
		}
		if x := n.api.Throttled()[quota.Produce]; x.Responses != 2 || x.Wait != 30*time.Second || x.Clients != 1 {
			t.Errorf("%+v", x)
		}
	})
}

func TestWaitIsLimitedAndEndsWithItsQuota(t *testing.T) {
	f := func(changed string, to *float64, want time.Duration) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, "durability=os")
			n.topic("t", 1)
			n.limit(quota.Produce, 10)
			c, q := n.dial(), produce("t", 0, -1, batch(t, record.BuilderOptions{}, string(make([]byte, 500_000))))
			if r := roundTrip[*wire.ProduceResponse](c, q, 9); r.ThrottleTimeMs != 30_000 {
				t.Errorf("told to wait %d ms", r.ThrottleTimeMs)
			}
			synctest.Wait()
			n.change(func(*metadata.Image) ([]metadata.Record, error) {
				return []metadata.Record{{Message: metadata.QuotaRecord(quota.Entity{Client: quota.Named(changed)}, quota.Produce.Key(), to)}}, nil
			})
			if took := elapsed(func() { roundTrip[*wire.ProduceResponse](c, q, 9) }); took != want {
				t.Errorf("muted for %v after a change for %s", took, changed)
			}
			c.conn.Close()
			if n.server.Stop(t.Context()); len(n.api.throttle.muted) > 0 {
				t.Error("a closed connection is remembered")
			}
		})
	}
	f("test", nil, 0)
	f("test", new(1e7), 0)
	f("other", new(1e7), maxThrottle)
}

// A producer with acks=0 is muted too.
func TestProduceQuotaWithoutAcks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		q := produce("t", 0, 0, batch(t, record.BuilderOptions{}, "v"))
		n.limit(quota.Produce, frameBytes(t, q, 9)/10)
		c := n.dial()
		c.write(q, 9)
		c.write(q, 9)
		took := elapsed(func() { roundTrip[*wire.ApiVersionsResponse](c, wire.NewApiVersionsRequest(), 0) })
		if took != 10*time.Second {
			t.Errorf("muted for %v", took)
		}
	})
}

// A fetch that would exceed the quota gets an empty response at once, and all records after the throttle time.
func TestFetchOverQuotaGetsEmptyResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		c := n.dial()
		roundTrip[*wire.ProduceResponse](c, produce("t", 0, -1, batch(t, record.BuilderOptions{}, string(make([]byte, 1000)))), 9)
		const size = 1000
		n.limit(quota.Fetch, 2.5*size/10)
		q := fetch("t", 0)
		q.SessionEpoch = finalEpoch
		f := func(records, throttled bool) {
			t.Helper()
			r := roundTrip[*wire.FetchResponse](c, q, 12)
			if (r.ThrottleTimeMs > 0) != throttled || (len(r.Responses) > 0) != records || r.ErrorCode != 0 {
				t.Errorf("throttled %d ms, %d topics, %d", r.ThrottleTimeMs, len(r.Responses), r.ErrorCode)
			}
		}
		took := elapsed(func() { f(true, false); f(true, false); f(false, true) })
		if took != 0 {
			t.Errorf("the answers came after %v", took)
		}
		took = elapsed(func() { f(false, true) }) // The samples are still there.
		if took < time.Second || took > 10*time.Second {
			t.Errorf("muted for %v", took)
		}
		time.Sleep(12 * time.Second)
		f(true, false)
		if x := n.api.Throttled()[quota.Fetch]; x.Responses != 2 {
			t.Errorf("%+v", x)
		}
	})
}

// A throttled response does not create a fetch session. An existing session continues, and the withheld records are
// sent later.
func TestThrottledFetchKeepsButCreatesNoSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 2)
		c := n.dial()
		for i := range int32(2) {
			roundTrip[*wire.ProduceResponse](c, produce("t", i, -1, batch(t, record.BuilderOptions{}, string(make([]byte, 1000)))), 9)
		}
		n.limit(quota.Fetch, 120)
		q := fetch("t", 0)
		q.SessionEpoch = initialEpoch
		full := roundTrip[*wire.FetchResponse](c, q, 12)
		if full.SessionID == 0 || full.ThrottleTimeMs != 0 {
			t.Fatalf("%+v", full)
		}
		more := fetch("t", 1)
		more.SessionID, more.SessionEpoch = full.SessionID, 1
		r := roundTrip[*wire.FetchResponse](c, more, 12)
		if r.SessionID != full.SessionID || r.ThrottleTimeMs == 0 || len(r.Responses) != 0 {
			t.Errorf("%+v", r)
		}
		time.Sleep(30 * time.Second)
		more.SessionEpoch = 2
		r = roundTrip[*wire.FetchResponse](c, more, 12)
		if r.ThrottleTimeMs != 0 || len(r.Responses) != 1 || r.ErrorCode != 0 {
			t.Errorf("the fetch session is broken: %+v", r)
		}
		r = roundTrip[*wire.FetchResponse](c, q, 12)
		if r.SessionID != 0 || r.ThrottleTimeMs == 0 || n.api.FetchSessions() != 1 {
			t.Errorf("session %d was created by an empty response, of %d", r.SessionID, n.api.FetchSessions())
		}
	})
}

// No response is larger than the quota allows at once, because such a response could never be sent.
func TestFetchQuotaLimitsResponseSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		c := n.dial()
		for range 20 {
			roundTrip[*wire.ProduceResponse](c, produce("t", 0, -1, batch(t, record.BuilderOptions{}, string(make([]byte, 1000)))), 9)
		}
		n.limit(quota.Fetch, 500)
		q := fetch("t", 0)
		q.MinBytes = 10_000
		r := roundTrip[*wire.FetchResponse](c, q, 11)
		if r.ThrottleTimeMs != 0 || len(r.Responses) == 0 {
			t.Fatalf("%+v", r)
		}
		if got := len(r.Responses[0].Partitions[0].Records); got == 0 || got > 5000 {
			t.Errorf("%d bytes at 500 a second over ten seconds", got)
		}
	})
}

// The processing time of any request counts toward the quota, and the throttle time is at most one second.
func TestRequestTimeCountsTowardQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("t", 1)
		n.limit(quota.Request, 1) // 1 percent, which is 100 ms in ten seconds.
		c := n.dial()
		q := produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v"))
		f := func(slow, want time.Duration) {
			t.Helper()
			n.slow.Store(int64(slow))
			r := roundTrip[*wire.ProduceResponse](c, q, 9)
			if got := time.Duration(r.ThrottleTimeMs) * time.Millisecond; got != want {
				t.Errorf("%v of work: throttled %v, want %v", slow, got, want)
			}
		}
		f(90*time.Millisecond, 0)
		f(20*time.Millisecond, 980*time.Millisecond)
		if took := elapsed(func() { f(0, time.Second) }); took != 980*time.Millisecond {
			t.Errorf("muted for %v", took)
		}
		time.Sleep(time.Minute)
		f(200*time.Millisecond, time.Second)
		r := roundTrip[*wire.MetadataResponse](c, wire.NewMetadataRequest(), 9)
		if r.ThrottleTimeMs == 0 {
			t.Error("other requests do not wait")
		}
	})
}

// Waiting for a sync, for records or for the metadata log does not count as processing time.
func TestRequestQuotaExcludesWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=fsync")
		n.topic("t", 1)
		n.limit(quota.Request, 0.1)
		c := n.dial()
		q := fetch("t", 0)
		q.MaxWaitMs = 5000
		r := roundTrip[*wire.FetchResponse](c, q, 11)
		if r.ThrottleTimeMs != 0 {
			t.Errorf("a fetch that waited is throttled %d ms", r.ThrottleTimeMs)
		}
		c.write(produce("t", 0, -1, batch(t, record.BuilderOptions{}, "v")), 9)
		time.Sleep(3 * time.Second)
		n.sync(model.Partition{Topic: "t", Index: 0})
		if r := decode[*wire.ProduceResponse](t, c.frame(), 9); r.ThrottleTimeMs != 0 {
			t.Errorf("a produce that waited is throttled %d ms", r.ThrottleTimeMs)
		}
		n.slowLog.Store(int64(3 * time.Second))
		if r := roundTrip[*wire.CreateTopicsResponse](c, createTopics(1, "new"), 5); r.ThrottleTimeMs != 0 {
			t.Errorf("a change that waited is throttled %d ms", r.ThrottleTimeMs)
		}
	})
}

// slowCoordinator is a coordinator with one shard that responds after a delay.
type slowCoordinator struct {
	answer any
	takes  time.Duration
}

func (s *slowCoordinator) Shards() []int32 { return []int32{0} }

func (s *slowCoordinator) Submit(_ int32, _ any, done coordinator.Done) error {
	time.AfterFunc(s.takes, func() { done(s.answer, nil) })
	return nil
}

// Waiting for a coordinator, as a group member does for the others, does not count either. A client that
// disconnects meanwhile is no longer counted as waiting.
func TestRequestQuotaExcludesCoordinatorWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.topic("__consumer_offsets", 1)
		n.limit(quota.Request, 0.1)
		n.replace(func(o *Options) { o.Groups = &slowCoordinator{wire.NewHeartbeatResponse(), 3 * time.Second} })
		c := n.dial()
		q := wire.NewHeartbeatRequest()
		q.GroupID = "g"
		if r := roundTrip[*wire.HeartbeatResponse](c, q, 4); r.ErrorCode != 0 || r.ThrottleTimeMs != 0 {
			t.Errorf("%+v", r)
		}
		of := func() (found APIStats) {
			n.api.Stats().APIs(func(k wire.Key, s *APIStats) {
				if k == wire.HeartbeatKey {
					found = *s
				}
			})
			return found
		}
		if s := of(); s.Waited.Sum != 3*time.Second || s.Processing.Sum != 0 {
			t.Errorf("waited %v, worked %v", s.Waited.Sum, s.Processing.Sum)
		}
		c.write(q, 4)
		synctest.Wait()
		if s := of(); s.Parked != 1 {
			t.Errorf("%d wait", s.Parked)
		}
		c.conn.Close()
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if s := of(); s.Parked != 0 {
			t.Errorf("the connection is gone and %d wait", s.Parked)
		}
	})
}

// Waiting for the verification of a transaction's first batch does not count, although the request is not parked
// meanwhile.
func TestRequestQuotaExcludesVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("__transaction_state", 1)
		n.topic("t", 1)
		n.limit(quota.Request, 0.1)
		added := wire.NewAddPartitionsToTxnResponse()
		wire.Extend(&wire.Extend(&wire.Extend(&added.ResultsByTransaction).TopicResults).ResultsByPartition).PartitionIndex = 0
		n.replace(func(o *Options) { o.Transactions = &slowCoordinator{added, 3 * time.Second} })
		c := n.dial()
		q := produce("t", 0, -1, batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 1}, Transactional: true}, "v"))
		q.TransactionalID = new("x")
		var r *wire.ProduceResponse
		if took := elapsed(func() { r = roundTrip[*wire.ProduceResponse](c, q, 12) }); took != 3*time.Second {
			t.Errorf("verified in %v", took)
		}
		if r.ThrottleTimeMs != 0 || r.Responses[0].PartitionResponses[0].ErrorCode != 0 {
			t.Errorf("%+v", r)
		}
	})
}

func createTopics(partitions int32, names ...string) *wire.CreateTopicsRequest {
	q := wire.NewCreateTopicsRequest()
	q.TimeoutMs = 10_000
	for _, name := range names {
		x := wire.Extend(&q.Topics)
		x.Name, x.NumPartitions, x.ReplicationFactor = name, partitions, 1
	}
	return q
}

func deleteTopics(names ...string) *wire.DeleteTopicsRequest {
	q := wire.NewDeleteTopicsRequest()
	q.TopicNames, q.TimeoutMs = names, 10_000
	return q
}

// Newer API versions reject changes above the quota. Older ones apply them and throttle the client afterwards.
func TestMutationQuotaRejectsOrThrottlesByVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.limit(quota.Mutation, 1) // The token bucket holds eleven mutations.
		c := n.dial()
		create := func(version int16, partitions int32, name string, want wire.ErrorCode, wait time.Duration) {
			t.Helper()
			r := roundTrip[*wire.CreateTopicsResponse](c, createTopics(partitions, name), version)
			if got := wire.ErrorCode(r.Topics[0].ErrorCode); got != want || time.Duration(r.ThrottleTimeMs)*time.Millisecond != wait {
				t.Errorf("%s: %v, throttled %d ms", name, got, r.ThrottleTimeMs)
			}
			if made := n.Image().Topic(name) != nil; made != (want == wire.None) {
				t.Errorf("%s: made is %v", name, made)
			}
		}
		create(6, 10, "ten", wire.None, 0)
		create(6, 5, "five", wire.None, 0) // This request overdraws the quota.
		create(6, 1, "one", wire.ThrottlingQuotaExceeded, 4*time.Second)
		took := elapsed(func() { create(5, 1, "old", wire.None, time.Second) })
		if took != 4*time.Second {
			t.Errorf("muted for %v", took)
		}
		time.Sleep(time.Minute)
		remove := func(name string, want wire.ErrorCode, wait time.Duration) {
			t.Helper()
			r := roundTrip[*wire.DeleteTopicsResponse](c, deleteTopics(name), 5)
			if got := wire.ErrorCode(r.Responses[0].ErrorCode); got != want || time.Duration(r.ThrottleTimeMs)*time.Millisecond != wait {
				t.Errorf("%s: %v, throttled %d ms", name, got, r.ThrottleTimeMs)
			}
		}
		more := wire.NewCreatePartitionsRequest()
		more.TimeoutMs, more.Topics = 10_000, []wire.CreatePartitionsRequestCreatePartitionsTopic{{Name: "old", Count: 2}}
		if r := roundTrip[*wire.CreatePartitionsResponse](c, more, 3); r.Results[0].ErrorCode != 0 || r.ThrottleTimeMs != 0 {
			t.Errorf("%+v", r)
		}
		more.Topics[0].Count = 20
		if r := roundTrip[*wire.CreatePartitionsResponse](c, more, 3); r.Results[0].ErrorCode != 0 || r.ThrottleTimeMs != 0 {
			t.Errorf("%+v", r)
		}
		more.Topics[0].Count = 21
		r := roundTrip[*wire.CreatePartitionsResponse](c, more, 3)
		if wire.ErrorCode(r.Results[0].ErrorCode) != wire.ThrottlingQuotaExceeded || r.ThrottleTimeMs != 8000 {
			t.Errorf("%+v", r)
		}
		time.Sleep(time.Minute)
		remove("ten", wire.None, 0)
		remove("five", wire.None, 0)
		remove("old", wire.ThrottlingQuotaExceeded, 4*time.Second)
		time.Sleep(4 * time.Second)
		remove("old", wire.None, 0)
		q := wire.NewMetadataRequest()
		q.Topics, q.AllowAutoTopicCreation = []wire.MetadataRequestTopic{{Name: new("auto")}}, true
		time.Sleep(time.Minute)
		create(6, 30, "thirty", wire.None, 0)
		if r := roundTrip[*wire.MetadataResponse](c, q, 9); wire.ErrorCode(r.Topics[0].ErrorCode) != wire.UnknownTopicOrPartition {
			t.Errorf("created above the quota: %+v", r.Topics[0])
		}
	})
}

// Every response with a throttle time field gets it set, in every version.
func TestEveryResponseCarriesThrottleTime(t *testing.T) {
	for _, op := range supportedAPIs() {
		for v := op.min; v <= op.max; v++ {
			api, _ := wire.LookupAPI(op.key)
			r := api.NewRequest().NewResponse()
			r.Reset()
			c := call{throttleTime: 1234 * time.Millisecond}
			c.setThrottleTime(r)
			b, err := r.AppendTo(nil, v)
			if err != nil {
				t.Errorf("%s, version %d: %v", op.key, v, err)
				continue
			}
			again := api.NewRequest().NewResponse()
			again.Reset()
			if err := wire.ReadExactly(wire.NewReader(b), again, v); err != nil {
				t.Errorf("%s, version %d: %v", op.key, v, err)
			}
			if v == op.max && !hasThrottleTime(again) {
				t.Errorf("%s lacks the throttle time", op.key)
			}
		}
	}
}

// hasThrottleTime reports whether a response has a throttle time of 1234 ms, or no field for it.
func hasThrottleTime(r wire.Response) bool {
	f := reflect.ValueOf(r).Elem().FieldByName("ThrottleTimeMs")
	return !f.IsValid() || f.Int() == 1234
}

// Without quotas the checks allocate nothing.
func TestNoQuotaCostsNothing(t *testing.T) {
	n := newNode(t)
	c := &call{conn: new(connection), client: "somebody", bytes: 100, began: time.Now()}
	now := c.began
	if a := testing.AllocsPerRun(100, func() { n.quotaChecks(c, now) }); a != 0 {
		t.Errorf("%v allocations", a)
	}
}

// quotaChecks runs the quota checks of a Produce request.
func (n *node) quotaChecks(c *call, now time.Time) {
	n.api.produce.chargeProduce(c)
	n.api.responder.chargeTime(c, now)
	c.setThrottleTime(nil)
}

func BenchmarkNoQuota(b *testing.B) {
	n := newNode(b)
	c := &call{conn: new(connection), client: "somebody", bytes: 100, began: time.Now()}
	now := c.began
	b.ReportAllocs()
	for b.Loop() {
		n.quotaChecks(c, now)
	}
}

func TestClientQuotasDoNotLimitFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newLeaderFixture(t, 1)
		f.limit(quota.Fetch, 1)
		one := batch(t, record.BuilderOptions{}, "v")
		for range 3 {
			roundTrip[*wire.ProduceResponse](f.client, produce("t", 0, 1, one), 9)
		}
		if got := len(roundTrip[*wire.FetchResponse](f.client, f.fetch, 17).Responses[0].Partitions[0].Records); got != 3*len(one) {
			t.Errorf("%d bytes of %d", got, 3*len(one))
		}
	})
}
