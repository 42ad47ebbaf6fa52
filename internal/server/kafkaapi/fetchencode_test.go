package kafkaapi

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// The hand-written encoder produces the same bytes as the generated one in every version, for any response without
// records: with and without sessions, errors, aborted transactions and diverging epochs.
func TestFetchEncoderMatchesGeneratedCode(t *testing.T) {
	view := &nodeView{log: slog.New(slog.DiscardHandler), now: time.Now, logLimit: newLogLimit(time.Now)}
	h := &fetchHandler{nodeView: view, responder: &responder{nodeView: view}, auditor: &auditor{nodeView: view}, stats: new(Stats)}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		for v := int16(4); v <= 18; v++ {
			f := randomFetchOp(r, h, v)
			want, err := wire.AppendResponse(nil, v, f.call.CorrelationID, generated(f))
			if err != nil {
				t.Fatal(err)
			}
			if got := f.encode(nil); string(got) != string(want) {
				t.Fatalf("seed %d, version %d:\n got %x\nwant %x", seed, v, got, want)
			}
		}
	}
}

func randomFetchOp(r *rand.Rand, h *fetchHandler, v int16) *fetchOp {
	f := &fetchOp{handler: h, isolation: partition.Isolation(r.IntN(2))}
	f.call = call{RequestHeader: wire.RequestHeader{Key: wire.FetchKey, Version: v, CorrelationID: int32(r.Uint32())}, response: new(listener.Response)}
	if v >= fetchDiverging {
		f.yield = time.Duration(r.IntN(2)) * time.Second
	}
	if v >= fetchInSessions && r.IntN(2) == 0 {
		f.sessionID, f.failed = int32(r.Uint32()), wire.ErrorCode(r.IntN(130)-1)
	}
	for topic := range r.IntN(4) {
		name := string(rune('a'+topic)) + "-topic"
		for range r.IntN(3) {
			f.parts = append(f.parts, randomFetchPart(r, name, model.TopicID{byte(topic)}))
		}
	}
	for i := range f.parts {
		p := &f.parts[i]
		if p.leader.LeaderID, p.leader.LeaderEpoch = -1, -1; v >= fetchNamesLeaders && r.IntN(2) == 0 {
			p.leader.LeaderID, p.leader.LeaderEpoch = r.Int32N(9)-1, r.Int32()
		}
	}
	for id := range r.Int32N(3) {
		if rack := "a rack"; v >= fetchNamesLeaders {
			f.endpoints = append(f.endpoints, wire.FetchResponseNodeEndpoint{NodeID: id, Host: "a host", Port: r.Int32(), Rack: []*string{nil, &rack}[r.IntN(2)]})
		}
	}
	return f
}

func randomFetchPart(r *rand.Rand, topic string, id model.TopicID) fetchPart {
	p := fetchPart{topic: topic, id: id, index: int32(r.Uint32()), preferredReplica: model.NoNode}
	p.read.State = partition.State{Start: model.Offset(r.Int64()), HighWatermark: model.Offset(r.Int64()), LastStable: model.Offset(r.Int64())}
	for range r.IntN(3) {
		p.aborted = append(p.aborted, commitlog.AbortedTxn{ProducerID: model.ProducerID(r.Int64()), First: model.Offset(r.Int64())})
	}
	switch r.IntN(5) {
	case 0:
		p.err, p.missing = wire.UnknownTopicOrPartition, true
	case 1:
		p.err = partition.ErrOutOfRange
	case 2:
		p.read.Diverged = &partition.EpochEnd{Epoch: model.Epoch(r.Int32()), End: model.Offset(r.Int64())}
	}
	return p
}

// generated builds the same response as f with the generated types.
func generated(f *fetchOp) *wire.FetchResponse {
	v := f.call.Version
	m := wire.NewFetchResponse()
	m.BusyMs = int32(f.yield / time.Millisecond)
	m.SessionID, m.ErrorCode, m.NodeEndpoints = f.sessionID, int16(f.failed), f.endpoints
	for i := range f.parts {
		p := &f.parts[i]
		if n := len(m.Responses); n == 0 || f.parts[i-1].topic != p.topic {
			x := wire.Extend(&m.Responses)
			if x.Topic = p.topic; v >= fetchByID {
				x.Topic, x.TopicID = "", p.id
			}
		}
		y := wire.Extend(&m.Responses[len(m.Responses)-1].Partitions)
		generatedPart(f, p, y)
	}
	return m
}

func generatedPart(f *fetchOp, p *fetchPart, y *wire.FetchResponsePartitionData) {
	v := f.call.Version
	y.PartitionIndex, y.ErrorCode = p.index, int16(code(p.err))
	y.HighWatermark, y.LastStableOffset, y.LogStartOffset = -1, -1, -1
	y.PreferredReadReplica, y.Records, y.AbortedTransactions = -1, []byte{}, nil
	y.CurrentLeader = p.leader
	if p.err == nil {
		y.HighWatermark, y.LastStableOffset = int64(p.read.State.HighWatermark), int64(p.read.State.LastStable)
		if y.LogStartOffset = int64(p.read.State.Start); v < 5 {
			y.LogStartOffset = -1
		}
	}
	switch {
	case p.missing:
		y.AbortedTransactions = []wire.FetchResponseAbortedTransaction{}
	case p.err == nil && f.isolation == partition.ReadCommitted:
		y.AbortedTransactions = []wire.FetchResponseAbortedTransaction{}
		for _, a := range p.aborted {
			y.AbortedTransactions = append(y.AbortedTransactions, wire.FetchResponseAbortedTransaction{ProducerID: int64(a.ProducerID), FirstOffset: int64(a.First)})
		}
	}
	if d := p.read.Diverged; d != nil && v >= fetchDiverging {
		y.DivergingEpoch.Epoch, y.DivergingEpoch.EndOffset = int32(d.Epoch), int64(d.End)
	}
}

// With records, which are inserted between the encoded bytes, the frame decodes and matches the generated encoder's
// output.
func TestFetchWithRecordsMatchesGeneratedEncoder(t *testing.T) {
	n := newNode(t, "durability=os")
	id := n.topic("t", 3).ID
	c := n.dial()
	for i, values := range [][]string{{"a", "b"}, nil, {"c"}} {
		if values != nil {
			roundTrip[*wire.ProduceResponse](c, produce("t", int32(i), -1, batch(t, record.BuilderOptions{}, values...)), 9)
		}
	}
	var first []byte
	for v := int16(4); v <= 18; v++ {
		for isolation := range int8(2) {
			q := fetch("t", 0, 1, 2, 7)
			if q.IsolationLevel = isolation; v >= fetchByID {
				q.Topics[0].Topic, q.Topics[0].TopicID = "", id
			}
			c.write(q, v)
			frame := c.frame()
			m := decode[*wire.FetchResponse](t, frame, v)
			again, err := wire.AppendResponse(nil, v, c.next, m)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(again[wire.FrameSizeBytes:], frame); d != "" {
				t.Errorf("version %d: (-generated +ours)\n%s", v, d)
			}
			p := m.Responses[0].Partitions
			if len(p) != 4 || len(p[0].Records) == 0 || len(p[1].Records) != 0 || len(p[2].Records) == 0 || p[3].ErrorCode != 3 {
				t.Errorf("version %d: %+v", v, p)
			}
			if first == nil {
				first = p[0].Records
			}
			if string(first) != string(p[0].Records) {
				t.Errorf("version %d: other records", v)
			}
		}
	}
}

func TestWrappedErrorMapsToItsErrorCode(t *testing.T) {
	if got := code(errors.Join(errors.New("context"), partition.ErrDiskFull)); got != wire.KafkaStorageError {
		t.Errorf("%v", got)
	}
	if got := code(errors.New("nobody foresaw")); got != wire.UnknownServerError {
		t.Errorf("%v", got)
	}
}
