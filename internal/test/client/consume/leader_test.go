package consume_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// fakeCluster is a fake cluster of two brokers with one partition, which broker 1 leads.
type fakeCluster struct {
	mu          sync.Mutex
	log         []model.Epoch // The leader epoch of each record.
	epoch       model.Epoch   // The current leader epoch.
	readReplica int32         // The preferred read replica, or -1.
	fetchedFrom []int32       // The brokers that received a Fetch.
	// diverges makes Fetch responses report a diverging epoch (Kafka 2.7). Otherwise only OffsetForLeaderEpoch reveals
	// it.
	diverges bool
}

type fakeBroker struct {
	*fakeCluster
	id int32
}

func (s *fakeCluster) Any(context.Context) (cluster.Broker, error) { return fakeBroker{s, 1}, nil }
func (s *fakeCluster) Controller(context.Context) (cluster.Broker, error) {
	return fakeBroker{s, 1}, nil
}
func (s *fakeCluster) Forget(string) {}

func (s *fakeCluster) Leader(context.Context, string, int32) (cluster.Broker, error) {
	return fakeBroker{s, 1}, nil
}

func (s *fakeCluster) Nodes(context.Context) ([]cluster.Node, error) { return nil, nil }

func (s *fakeCluster) Node(_ context.Context, id model.NodeID) (cluster.Broker, error) {
	return fakeBroker{s, int32(id)}, nil
}

func (s *fakeCluster) Topic(_ context.Context, name string) (cluster.Topic, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cluster.Topic{Name: name, Partitions: []cluster.Partition{{Leader: 1, Epoch: s.epoch}}}, nil
}

// end returns the largest epoch up to the given one, and its end offset.
func (s *fakeCluster) end(epoch model.Epoch) (model.Epoch, model.Offset) {
	i := len(s.log)
	for i > 0 && s.log[i-1] > epoch {
		i--
	}
	if i == 0 {
		return epoch, 0
	}
	return s.log[i-1], model.Offset(i)
}

func (b fakeBroker) Do(_ context.Context, q wire.Request) (wire.Response, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch q := q.(type) {
	case *wire.ListOffsetsRequest:
		r := wire.NewListOffsetsResponse()
		r.Topics = []wire.ListOffsetsResponseListOffsetsTopicResponse{{Name: "t", Partitions: []wire.ListOffsetsResponseListOffsetsPartitionResponse{{}}}}
		return r, nil
	case *wire.OffsetForLeaderEpochRequest:
		epoch, end := b.end(model.Epoch(q.Topics[0].Partitions[0].LeaderEpoch))
		r := wire.NewOffsetForLeaderEpochResponse()
		r.Topics = []wire.OffsetForLeaderEpochResponseOffsetForLeaderTopicResult{{
			Topic: "t", Partitions: []wire.OffsetForLeaderEpochResponseEpochEndOffset{{LeaderEpoch: int32(epoch), EndOffset: int64(end)}},
		}}
		return r, nil
	case *wire.FetchRequest:
		return b.fetch(q), nil
	}
	return nil, errors.New("not in the script")
}

func (b fakeBroker) fetch(q *wire.FetchRequest) wire.Response {
	b.fetchedFrom = append(b.fetchedFrom, b.id)
	asked := q.Topics[0].Partitions[0]
	var a wire.FetchResponsePartitionData
	a.Reset()
	a.HighWatermark = int64(len(b.log))
	epoch, end := b.end(model.Epoch(asked.LastFetchedEpoch))
	switch {
	case b.id == 1 && b.readReplica >= 0:
		a.PreferredReadReplica = b.readReplica
	case model.Epoch(asked.CurrentLeaderEpoch) < b.epoch:
		a.ErrorCode = int16(wire.FencedLeaderEpoch)
	case model.Epoch(asked.CurrentLeaderEpoch) > b.epoch:
		a.ErrorCode = int16(wire.UnknownLeaderEpoch)
	case b.diverges && asked.LastFetchedEpoch >= 0 && (end < model.Offset(asked.FetchOffset) || epoch < model.Epoch(asked.LastFetchedEpoch)):
		a.DivergingEpoch.Epoch, a.DivergingEpoch.EndOffset = int32(epoch), int64(end)
	case asked.FetchOffset > int64(len(b.log)):
		a.ErrorCode = int16(wire.OffsetOutOfRange)
	case asked.FetchOffset < int64(len(b.log)):
		at := model.Offset(asked.FetchOffset)
		w := record.NewBuilder(record.BuilderOptions{BaseOffset: at, LeaderEpoch: b.log[at]})
		if err := w.Add(record.Record{Value: []byte{byte('0' + b.log[at])}}); err != nil {
			panic(err)
		}
		_, a.Records, _ = w.Build(nil)
	}
	r := wire.NewFetchResponse()
	r.Responses = []wire.FetchResponseFetchableTopicResponse{{Topic: "t", Partitions: []wire.FetchResponsePartitionData{a}}}
	return r
}

func (s *fakeCluster) set(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

// The consumer detects that the leader lacks records that were already consumed, however the leader reveals it.
// Consumption continues at the offset where the logs diverge.
func TestTruncationIsDetected(t *testing.T) {
	t.Parallel()
	f := func(name string, start consume.Start, change func(*fakeCluster)) {
		t.Run(name, func(t *testing.T) {
			s := &fakeCluster{log: []model.Epoch{1, 1, 1, 1, 1}, epoch: 1, readReplica: -1}
			r := newReader(t, s, consume.Options{Topics: []string{"t"}, Start: start})
			if start == consume.Fail {
				if _, err := r.Poll(testContext(t)); !errors.As(err, new(*consume.OffsetError)) {
					t.Fatalf("Poll: %v", err)
				}
				if err := r.SeekTo(consume.Earliest); err != nil {
					t.Fatal(err)
				}
			}
			r.readN(5)
			s.set(func() { change(s) })
			_, err := r.Poll(testContext(t))
			var e *consume.TruncatedError
			if !errors.As(err, &e) || e.Offset != 5 || e.End != 3 {
				t.Fatalf("Poll: %v", err)
			}
			clear(r.next)
			if start == consume.Fail {
				if err := r.Seek(e.Partition, e.End); err != nil {
					t.Fatal(err)
				}
			}
			if got := r.readN(3); !slices.Equal(got, []string{"2", "2", "2"}) {
				t.Errorf("%q come", got)
			}
		})
	}
	elected := func(s *fakeCluster) { s.log, s.epoch = []model.Epoch{1, 1, 1, 2, 2, 2}, 2 }
	f("a new epoch", consume.Earliest, elected)
	f("a new epoch, and the program decides", consume.Fail, elected)
	f("the same epoch", consume.Earliest, func(s *fakeCluster) { s.log, s.diverges = []model.Epoch{1, 1, 1, 2, 2, 2}, true })
}

// A recreated topic's leader epochs restart at 0. The topic is still consumed, even without topic ids.
func TestLeaderEpochRestartsWithoutTopicID(t *testing.T) {
	t.Parallel()
	s := &fakeCluster{log: []model.Epoch{3}, epoch: 3, readReplica: -1}
	r := newReader(t, s, consume.Options{Topics: []string{"t"}})
	r.readN(1)
	s.set(func() { s.log, s.epoch = []model.Epoch{0, 0}, 0 })
	r.readN(1)
}

// Records are fetched from the preferred read replica.
func TestPreferredReadReplica(t *testing.T) {
	t.Parallel()
	s := &fakeCluster{log: []model.Epoch{1, 1}, epoch: 1, readReplica: 2}
	r := newReader(t, s, consume.Options{Topics: []string{"t"}, Rack: "here"})
	r.readN(2)
	s.set(func() {
		if s.fetchedFrom[0] != 1 || s.fetchedFrom[1] != 2 {
			t.Errorf("fetched from brokers %d", s.fetchedFrom)
		}
	})
}
