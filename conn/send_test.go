package conn_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/wire"
)

// Requests are written in the order of the Send calls, and their callbacks run in that order, also after errors.
func TestSendKeepsOrder(t *testing.T) {
	var once atomic.Bool
	f := &fakeBroker{serve: func(nc net.Conn) {
		if !once.CompareAndSwap(false, true) || serveApiVersions(nc, metadata()) != nil {
			return
		}
		for i := 0; ; i++ {
			h, req, err := readRequest(nc)
			if err != nil || i == 700 {
				return // The remaining requests get no response.
			}
			resp := wire.NewMetadataResponse()
			resp.Topics = []wire.MetadataResponseTopic{{Name: req.(*wire.MetadataRequest).Topics[0].Name}}
			if respond(nc, h.Version, h.CorrelationID, resp) != nil {
				return
			}
		}
	}}
	c := f.conn(t)
	var all sync.WaitGroup
	next := 0
	for i := range 1000 {
		all.Add(1)
		err := c.Send(t.Context(), requestTopic(fmt.Sprint(i)), func(resp wire.Response, err error) {
			defer all.Done()
			if i != next {
				t.Errorf("callback %d ran at position %d", i, next)
			}
			next++
			if i >= 700 {
				if err == nil {
					t.Errorf("%d was answered", i)
				}
				return
			}
			if err != nil {
				t.Errorf("%d: %v", i, err)
			} else if got := *resp.(*wire.MetadataResponse).Topics[0].Name; got != fmt.Sprint(i) {
				t.Errorf("request %d got the response %s", i, got)
			}
		})
		if err != nil { // The connection has already ended.
			all.Done()
			if i < 700 {
				t.Fatal(err)
			}
			break
		}
	}
	all.Wait()
	if next < 700 {
		t.Errorf("%d outcomes", next)
	}
}

// The callback runs even for a Produce request with acks=0, which has no response.
func TestSendCallbackRunsWithAcksZero(t *testing.T) {
	f := &fakeBroker{serve: echoTopics}
	c := f.conn(t)
	req := wire.NewProduceRequest()
	req.Acks = 0
	done := make(chan error, 3)
	for range 3 {
		if err := c.Send(t.Context(), req, func(_ wire.Response, err error) { done <- err }); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// If a request's deadline passes without a response, the connection is closed and later requests fail too.
func TestMissedDeadlineClosesConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeBroker{serve: func(nc net.Conn) {
			if serveApiVersions(nc, metadata()) != nil {
				return
			}
			for {
				if _, _, err := readRequest(nc); err != nil {
					return
				}
			}
		}}
		c := conn.New("broker:9092", conn.Options{Dial: f.dial})
		began := time.Now()
		outcomes := make(chan error, 2)
		for _, timeout := range []time.Duration{time.Minute, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			if err := c.Send(ctx, requestTopic("a"), func(_ wire.Response, err error) { outcomes <- err }); err != nil {
				t.Fatal(err)
			}
			cancel() // Canceling after Send has returned has no effect.
		}
		for range 2 {
			if err := <-outcomes; !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
		}
		if passed := time.Since(began); passed != time.Minute {
			t.Errorf("it took %s", passed)
		}
		c.Close()
		f.all.Wait()
	})
}

// Observers see every request, including failed ones.
func TestObserverSeesEveryRequest(t *testing.T) {
	f := &fakeBroker{serve: echoTopics}
	seen := make(chan conn.Exchange, 10)
	c := conn.New("broker:9092", conn.Options{Dial: f.dial, Observe: func(e conn.Exchange) { seen <- e }})
	if _, err := c.Do(t.Context(), requestTopic("a")); err != nil {
		t.Fatal(err)
	}
	<-seen // These are two ApiVersions requests: one in an unsupported version, and one in a supported version.
	<-seen
	e := <-seen
	if e.Address != "broker:9092" || e.Key != wire.MetadataKey || e.Version != 9 || e.Sent == 0 || e.Received == 0 || e.Err != nil {
		t.Errorf("%+v", e)
	}
	c.Close()
	f.all.Wait()
}

// recordingBroker returns a broker that reports each request and its version.
func recordingBroker(keys map[wire.Key][2]int16, requests chan<- any) *fakeBroker {
	return &fakeBroker{serve: func(nc net.Conn) {
		if serveApiVersions(nc, keys) != nil {
			return
		}
		for {
			h, req, err := readRequest(nc)
			if err != nil {
				return
			}
			requests <- h.Version
			requests <- req
			if respond(nc, h.Version, h.CorrelationID, req.NewResponse()) != nil {
				return
			}
		}
	}}
}

// The client uses the newest version that has every field that is set.
func TestVersionHasAllSetFields(t *testing.T) {
	requests := make(chan any, 2)
	all := map[wire.Key][2]int16{wire.ProduceKey: {3, 13}, wire.FetchKey: {4, 18}, wire.FindCoordinatorKey: {0, 6}, wire.OffsetCommitKey: {2, 10}}
	c := recordingBroker(all, requests).conn(t)
	f := func(name string, req wire.Request, want int16) {
		t.Helper()
		if _, err := c.Do(t.Context(), req); err != nil {
			t.Errorf("%s: %v", name, err)
			return
		}
		if got := <-requests; got != want {
			t.Errorf("%s: version %d, want %d", name, got, want)
		}
		<-requests
	}
	id := wire.UUID{1}
	produce := func(name string, id wire.UUID) wire.Request {
		return &wire.ProduceRequest{Acks: 1, TopicData: []wire.ProduceRequestTopicProduceData{{Name: name, TopicID: id}}}
	}
	f("produce by name", produce("a", wire.UUID{}), 12)
	f("produce by id", produce("", id), 13)
	f("produce by both", produce("a", id), 13)
	f("produce up to 9", wire.UpTo{Request: produce("a", wire.UUID{}), Version: 9}, 9)
	f("produce nothing", produce("", wire.UUID{}), 13)
	f("fetch by name", &wire.FetchRequest{Topics: []wire.FetchRequestFetchTopic{{Topic: "a"}}}, 12)
	f("fetch by id", &wire.FetchRequest{Topics: []wire.FetchRequestFetchTopic{{TopicID: id}}}, 18)
	f("several keys", &wire.FindCoordinatorRequest{CoordinatorKeys: []string{"castle"}}, 6)
	f("commit by name", &wire.OffsetCommitRequest{GroupID: "castle", Topics: []wire.OffsetCommitRequestTopic{{Name: "a"}}}, 9)
}

func TestVersionsArePinned(t *testing.T) {
	requests := make(chan any, 2)
	f := recordingBroker(map[wire.Key][2]int16{wire.FetchKey: {4, 18}, wire.MetadataKey: {0, 13}}, requests)
	c := conn.New("broker:9092", conn.Options{Dial: f.dial, Versions: map[wire.Key]int16{wire.FetchKey: 11, wire.MetadataKey: 14}})
	t.Cleanup(func() {
		c.Close()
		f.all.Wait()
	})
	if v, err := c.Version(t.Context(), wire.FetchKey); v != 11 || err != nil {
		t.Errorf("version %d, %v", v, err)
	}
	if _, err := c.Do(t.Context(), wire.NewFetchRequest()); err != nil {
		t.Fatal(err)
	}
	if got := <-requests; got != int16(11) {
		t.Errorf("version %d was sent", got)
	}
	<-requests
	if _, err := c.Do(t.Context(), requestTopic("a")); !errors.Is(err, conn.ErrUnsupported) {
		t.Errorf("a version that the broker lacks: %v", err)
	}
	byID := &wire.FetchRequest{ForgottenTopicsData: []wire.FetchRequestForgottenTopic{{TopicID: wire.UUID{1}}}}
	if _, err := c.Do(context.Background(), byID); err != nil { // Kafka's schema marks the id as ignorable.
		t.Errorf("a field that the version lacks: %v", err)
	}
}

// A request written as a struct literal gets Kafka's defaults, and the caller's value is not modified.
func TestStructLiteralsGetDefaults(t *testing.T) {
	requests := make(chan any, 2)
	c := recordingBroker(map[wire.Key][2]int16{wire.FetchKey: {4, 18}, wire.ListOffsetsKey: {1, 11}, wire.OffsetCommitKey: {2, 10}}, requests).conn(t)
	f := func(req, want wire.Request) {
		t.Helper()
		before := cmp.Diff(nil, req)
		if _, err := c.Do(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		<-requests
		if d := cmp.Diff(want, <-requests, cmpopts.EquateEmpty()); d != "" {
			t.Error(d)
		}
		if cmp.Diff(nil, req) != before {
			t.Errorf("%T was changed", req)
		}
	}
	fetch := func(p wire.FetchRequestFetchPartition) *wire.FetchRequest {
		r := wire.NewFetchRequest()
		r.Topics = []wire.FetchRequestFetchTopic{{TopicID: wire.UUID{1}, Partitions: []wire.FetchRequestFetchPartition{p}}}
		return r
	}
	none := wire.FetchRequestFetchPartition{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1, FetchOffset: 5, HighWatermark: math.MaxInt64}
	literal := fetch(wire.FetchRequestFetchPartition{FetchOffset: 5})
	f(&wire.FetchRequest{Topics: literal.Topics}, fetch(none))
	f(literal, fetch(none))
	first := none
	first.CurrentLeaderEpoch = 0 // The caller started from the defaults, so this zero is intended.
	f(fetch(first), fetch(first))
	follower := literal
	follower.ReplicaState = wire.FetchRequestReplicaState{ReplicaID: 2, ReplicaEpoch: 7}
	follower.Topics[0].Partitions[0].HighWatermark = 3
	f(follower, follower)

	list := func(epoch int32) *wire.ListOffsetsRequest {
		r := wire.NewListOffsetsRequest()
		r.Topics = []wire.ListOffsetsRequestListOffsetsTopic{{Name: "a", Partitions: []wire.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: epoch, Timestamp: 3}}}}
		return r
	}
	f(list(0), list(-1))
	f(list(4), list(4))
	commit := wire.NewOffsetCommitRequest()
	commit.GroupID, commit.Topics = "castle", []wire.OffsetCommitRequestTopic{}
	f(&wire.OffsetCommitRequest{GroupID: "castle"}, commit)
}

// If the context ends during the dial, the error wraps it, whatever the dialer returns.
func TestContextEndsDuringDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := conn.New("castle:1", conn.Options{Dial: func(context.Context, string) (net.Conn, error) {
			time.Sleep(time.Second)
			return nil, errors.New("i/o timeout")
		}})
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := c.Do(ctx, wire.NewMetadataRequest()); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// Nothing is sent for a context that has ended, and the shared connection stays open.
func TestEndedContextSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests atomic.Int32
		f := &fakeBroker{serve: func(nc net.Conn) {
			for err := serveApiVersions(nc, metadata()); err == nil; {
				var h wire.RequestHeader
				if h, _, err = readRequest(nc); err == nil {
					requests.Add(1)
					err = respond(nc, h.Version, h.CorrelationID, wire.NewMetadataResponse())
				}
			}
		}}
		c := f.conn(t)
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()
		late, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		for _, ctx := range []context.Context{t.Context(), cancelled, late, t.Context()} {
			if _, err := c.Do(ctx, requestTopic("a")); !errors.Is(err, ctx.Err()) {
				t.Errorf("Do: %v, want %v", err, ctx.Err())
			}
			if err := c.Send(ctx, requestTopic("b"), func(wire.Response, error) {}); !errors.Is(err, ctx.Err()) {
				t.Errorf("Send: %v, want %v", err, ctx.Err())
			}
			synctest.Wait()
		}
		if requests.Load() != 4 || f.dials.Load() != 1 {
			t.Errorf("%d requests came over %d connections, want 4 over 1", requests.Load(), f.dials.Load())
		}
	})
}
