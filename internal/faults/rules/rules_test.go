package rules

import (
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/faults/proxy"
	"github.com/barnabas-log/barnabas/wire"
	"github.com/barnabas-log/barnabas/wire/wiretest"
)

// fixture plays both ends of a connection to node 1.
type fixture struct {
	*testing.T
	client, broker net.Conn
}

func noTopics(wire.UUID) string { return "" }

func newSet(t *testing.T, specs ...Spec) *Set {
	s := new(Set)
	for _, spec := range specs {
		if _, err := s.Add(spec); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func withRules(t *testing.T, specs []Spec, test func(fixture)) {
	synctest.Test(t, func(t *testing.T) {
		client, outer := net.Pipe()
		inner, broker := net.Pipe()
		go proxy.Run(t.Context(), outer, inner, newSet(t, specs...).Handler(1, noTopics))
		test(fixture{t, client, broker})
	})
}

func (f fixture) must(_ any, err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func (f fixture) produce(id int32, acks int16, topic string) {
	q := wire.NewProduceRequest()
	t := wire.Extend(&q.TopicData)
	q.Acks, t.Name, wire.Extend(&t.PartitionData).Index = acks, topic, 0
	frame, err := wire.AppendRequest(nil, wire.RequestHeader{Version: 9, CorrelationID: id}, q)
	f.must(nil, err)
	f.must(f.client.Write(frame))
}

func (f fixture) respond(id int32) {
	frame, err := wire.AppendResponse(nil, 9, id, wire.NewProduceResponse())
	f.must(nil, err)
	f.must(f.broker.Write(frame))
}

const closed = -1

// expect reads frames and compares their correlation ids.
func (f fixture) expect(from net.Conn, ids ...int32) {
	f.Helper()
	for _, want := range ids {
		got, size := int32(closed), int32(0)
		if binary.Read(from, binary.BigEndian, &size) == nil {
			frame := make([]byte, size)
			f.must(io.ReadFull(from, frame))
			if from == f.broker {
				frame = frame[4:] // Skip the API and its version.
			}
			got = int32(binary.BigEndian.Uint32(frame))
		}
		if got != want {
			f.Fatalf("got frame %d, want %d", got, want)
		}
	}
}

func forTopic(name string) Match { return Match{API: "Produce", Topic: name} }

func TestResponsesKeepTheirOrderWhileRequestsArePipelined(t *testing.T) {
	specs := []Spec{{Match: forTopic("fails"), Effect: Fail, Code: wire.CorruptMessage}, {Match: forTopic("lost"), Effect: Lose}}
	withRules(t, specs, func(f fixture) {
		go func() {
			f.produce(1, 1, "t")
			f.produce(2, 1, "fails")
			f.produce(3, 0, "lost") // It has no response to lose.
			f.produce(4, 1, "t")
			f.produce(5, 1, "lost")
			f.produce(6, 1, "t")
		}()
		f.expect(f.broker, 1, 3, 4, 5, 6)
		for _, id := range []int32{1, 4, 5, 6} {
			f.respond(id)
		}
		f.expect(f.client, 1, 2, 4, closed)
	})
	withRules(t, specs, func(f fixture) {
		f.produce(1, 0, "fails")
		f.expect(f.client, closed)
	})
	withRules(t, nil, func(f fixture) {
		f.broker.Close()
		f.expect(f.client, closed)
	})
}

func TestDelaysOverlap(t *testing.T) {
	specs := []Spec{{Effect: Delay, Delay: time.Minute}}
	withRules(t, specs, func(f fixture) {
		began := time.Now()
		for id := range int32(3) {
			f.produce(id, 1, "t")
			f.expect(f.broker, id)
			f.respond(id)
		}
		if f.expect(f.client, 0, 1, 2); time.Since(began) != time.Minute { // The time is virtual.
			f.Errorf("the responses took %v", time.Since(began))
		}
	})
}

func TestMatch(t *testing.T) {
	for m, want := range map[Match]bool{
		{Node: 1, ClientID: "c", Group: "g"}: true, {Node: 2}: false, {ClientID: "other"}: false, {Group: "other"}: false,
	} {
		m.API, m.Times = "Heartbeat", 1
		handle := newSet(t, Spec{Match: m, Effect: Fail, Code: wire.RebalanceInProgress}).Handler(1, noTopics)
		h, q := wire.RequestHeader{Key: wire.HeartbeatKey, ClientID: new("c")}, &wire.HeartbeatRequest{GroupID: "g"}
		if first, second := handle(h, q).Withhold, handle(h, q).Withhold; first != want || second {
			t.Errorf("%+v matches the first request: %v, and the second: %v", m, first, second)
		}
	}
}

func TestErrorIsNotSpentOnAResponseWithoutTopics(t *testing.T) {
	s := newSet(t, Spec{Match: Match{API: "Metadata"}, Effect: Fail, Code: wire.LeaderNotAvailable})
	plan := s.Handler(1, noTopics)(wire.RequestHeader{Key: wire.MetadataKey}, wire.NewMetadataRequest())
	if err := plan.Intercept(t.Context(), &proxy.Response{Body: wire.NewMetadataResponse()}); err != nil || s.All()[0].Matches() > 0 {
		t.Errorf("the rule has matched, or failed with %v", err)
	}
}

// exchangeRandom passes a random request and response through a handler, and returns the errors that the client decodes.
func exchangeRandom(f fixture, rng *rand.Rand, handle proxy.Handler, api wire.API, version int16) (codes []wire.ErrorCode) {
	h, q := wire.RequestHeader{Key: api.Key, Version: version}, api.NewRequest()
	wiretest.Fill(rng, q, version)
	plan := handle(h, q)
	if plan.Hangup {
		return nil
	}
	r := proxy.Response{Body: plan.Response}
	if !plan.Withhold {
		f.must(wire.AppendRequest(nil, h, q))
		r.Body = q.NewResponse()
		wiretest.Fill(rng, r.Body, version)
		f.must(nil, plan.Intercept(f.Context(), &r))
	}
	frame, err := wire.AppendResponse(nil, version, 0, r.Body)
	f.must(nil, err)
	reader, decoded := wire.NewReader(frame[wire.FrameSizeBytes:]), q.NewResponse()
	f.must(wire.ReadResponseHeader(reader, api.Key, version))
	f.must(nil, decoded.ReadFrom(reader, version))
	decoded.EachError(func(e wire.ErrorCode) { codes = append(codes, e) })
	return codes
}

func TestErrorsReachTheClientInEveryVersion(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	for _, a := range apis() {
		api, _ := wire.LookupAPI(a.key)
		if a.key == wire.AddPartitionsToTxnKey {
			api.MaxVersion = 3 // Only brokers send later versions.
		}
		for _, code := range []wire.ErrorCode{wire.TopicAuthorizationFailed, wire.GroupAuthorizationFailed, wire.FetchSessionIDNotFound} {
			for version := api.MinVersion; version <= api.MaxVersion; version++ {
				handle := newSet(t, Spec{Match: Match{API: api.Name}, Effect: Fail, Code: code}).Handler(1, noTopics)
				var got []wire.ErrorCode
				for range 30 { // Some random requests have no partitions.
					got = append(got, exchangeRandom(fixture{T: t}, rng, handle, api, version)...)
				}
				if !slices.Contains(got, code) {
					t.Errorf("%s v%d never had %v", api.Name, version, code)
				}
			}
		}
	}
}

// FuzzClientBytes checks that no input makes a connection panic or leak a goroutine.
func FuzzClientBytes(f *testing.F) {
	var specs []Spec
	for _, a := range apis() {
		api, _ := wire.LookupAPI(a.key)
		q := api.NewRequest()
		wiretest.Fill(rand.New(rand.NewPCG(1, 1)), q, api.MaxVersion)
		frame, _ := wire.AppendRequest(nil, wire.RequestHeader{Version: api.MaxVersion}, q)
		f.Add(slices.Concat(frame, frame))
		specs = append(specs, Spec{Match: Match{API: api.Name, Times: 1}, Effect: Fail, Code: wire.CorruptMessage})
	}
	f.Add([]byte("GET / HTTP/1.1"))
	f.Fuzz(func(t *testing.T, input []byte) {
		withRules(t, specs, func(f fixture) {
			go func() { _, _ = io.Copy(io.Discard, f.broker) }()
			go func() { _, _ = f.client.Write(input) }()
			synctest.Wait()
		})
	})
}
