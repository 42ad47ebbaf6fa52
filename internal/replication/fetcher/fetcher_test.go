package fetcher

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// fixture is the Manager of broker 1, which follows broker 2. It starts no goroutines: tests drive the fetcher.
type fixture struct {
	*Manager
	t          *testing.T
	partitions map[string]*partition.Partition
}

func newFixture(t *testing.T, options ...string) *fixture {
	t.Helper()
	cfg, _, err := config.Load(config.Sources{Flags: map[string]string{"log.dirs": "/a"}, Options: options, MemoryBytes: 1 << 30})
	if err != nil {
		t.Fatal(err)
	}
	m := NewManager(Options{
		Self: 1, Config: func() *config.Broker { return cfg }, BrokerEpoch: func() int64 { return 1 },
		Send: func(context.Context, model.NodeID, int, wire.Request) (wire.Response, error) {
			return nil, errors.New("unreachable")
		},
		Go: func(func(context.Context)) {}, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	}, nil)
	m.opts.SendBulk = m.opts.Send
	return &fixture{m, t, map[string]*partition.Partition{}}
}

func topicID(name string) (id model.TopicID) {
	copy(id[:], name)
	return id
}

// follow starts a new leader epoch for the topic's only partition, which it creates if needed.
func (w *fixture) follow(topic string) {
	w.t.Helper()
	p := w.partitions[topic]
	if p == nil {
		fs := vfs.NewMem()
		err := fs.MkdirAll("/log")
		if err == nil {
			p, err = partition.Open(partition.Options{FS: fs, Dir: "/log", ID: model.Partition{Topic: topic}, Self: 1, Config: &w.opts.Config().Topic})
		}
		if err != nil {
			w.t.Fatal(err)
		}
		w.t.Cleanup(func() { p.Close() })
		w.partitions[topic] = p
	}
	epoch, _ := p.Epoch()
	both := []model.NodeID{2, 1}
	p.Assign(isr.Assignment{Epoch: epoch + 1, Leader: 2, ISR: both, Replicas: both})
	w.Follow(p, topicID(topic), &metadata.Partition{Leader: 2, LeaderEpoch: epoch + 1, ISR: both, Replicas: both})
	w.Apply()
}

func (w *fixture) fetcher() *fetcher { return w.mu.bySource[source{peer: 2}] }

// A partition that goes offline is removed from the fetch session and is not retried.
func TestOfflinePartitionIsDropped(t *testing.T) {
	w := newFixture(t)
	w.follow("x")
	w.follow("y")
	f := w.fetcher()
	f.applyUpdates()
	f.buildRequest()
	w.partitions["x"].Fail(partition.ErrOffline)
	resp := wire.NewFetchResponse()
	resp.SessionID = 5
	topic := wire.Extend(&resp.Responses)
	topic.TopicID = topicID("x")
	wire.Extend(&topic.Partitions)
	f.handleResponse(resp)
	q := f.buildRequest()
	if len(f.backingOff) > 0 || f.sessionSize != 1 || len(q.ForgottenTopicsData) != 1 {
		t.Errorf("%d partitions in backoff, %d in the session, forgotten: %v", len(f.backingOff), f.sessionSize, q.ForgottenTopicsData)
	}
}

// A response from an earlier leader epoch is discarded along with its high watermark. The leader resends the high
// watermark only if the partition has been removed from the fetch session in between.
func TestPartitionLeavesSessionAfterStaleResponse(t *testing.T) {
	w := newFixture(t)
	w.follow("x")
	w.follow("y")
	c := w.fetcher()
	expectRequest := func(epoch int32, forgotten int, names ...string) *wire.FetchRequest {
		t.Helper()
		c.applyUpdates()
		q := c.buildRequest()
		var got []string
		for _, x := range q.Topics {
			got = append(got, x.Topic)
		}
		slices.Sort(got)
		if !slices.Equal(got, names) || len(q.ForgottenTopicsData) != forgotten || q.SessionEpoch != epoch || (q.MaxWaitMs == 0) != (forgotten > 0) {
			t.Errorf("lists %v, forgets %v, in epoch %d, waits %d ms", got, q.ForgottenTopicsData, q.SessionEpoch, q.MaxWaitMs)
		}
		return q
	}
	respond := func(topics ...string) {
		a := wire.NewFetchResponse()
		a.SessionID = 5
		for _, name := range topics {
			p := wire.FetchResponsePartitionData{}
			p.Reset()
			a.Responses = append(a.Responses, wire.FetchResponseFetchableTopicResponse{TopicID: topicID(name), Partitions: []wire.FetchResponsePartitionData{p}})
		}
		c.handleResponse(a)
	}
	expectRequest(0, 0, "x", "y")
	w.follow("x")
	respond("x", "y")
	expectRequest(1, 1)
	respond()
	expectRequest(2, 0, "x")
	w.follow("x")
	w.follow("y")
	respond("x", "y")
	expectRequest(0, 0, "x", "y") // Nothing is left of the session.
}

// The settings determine the sizes in a fetch request, its timeout, and the backoff after the leader fails to respond.
func TestFetchSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFixture(t, "replica.fetch.min.bytes=11", "replica.fetch.max.bytes=12", "replica.fetch.response.max.bytes=13",
			"replica.fetch.wait.max.ms=1400", "replica.fetch.backoff.ms=7000", "replica.socket.timeout.ms=16000")
		var sent []*wire.FetchRequest
		var times []time.Duration
		began := time.Now()
		w.opts.Send = func(ctx context.Context, _ model.NodeID, _ int, q wire.Request) (wire.Response, error) {
			sent = append(sent, q.(*wire.FetchRequest))
			times = append(times, time.Since(began))
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}
		w.opts.SendBulk = w.opts.Send
		w.follow("x")
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
		defer cancel()
		w.fetcher().run(ctx)
		q := sent[0]
		if got := []int32{q.MinBytes, q.Topics[0].Partitions[0].PartitionMaxBytes, q.MaxBytes, q.MaxWaitMs}; got[0] != 11 || got[1] != 12 || got[2] != 13 || got[3] != 1400 {
			t.Errorf("fetches with %v", got)
		}
		if took := times[1] - times[0]; took != 16*time.Second+initialBackoff {
			t.Errorf("retries after %v", took)
		}
		if n := len(times); times[n-1]-times[n-2] != 23*time.Second {
			t.Errorf("at the longest backoff it retries after %v", times[n-1]-times[n-2])
		}
	})
}
