package cli_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/cli/stream"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// fakeBroker responds by calling a function that the test provides.
type fakeBroker struct {
	respond func(wire.Request) wire.Response
}

func (b *fakeBroker) Do(_ context.Context, req wire.Request) (wire.Response, error) {
	return b.respond(req), nil
}

func (b *fakeBroker) Close() error { return nil }

// fakeCluster returns a client for a cluster of one fakeBroker.
func fakeCluster(resp func(wire.Request) wire.Response) *cluster.Map {
	return cluster.New([]string{"k:1"}, func(string) cluster.Conn { return &fakeBroker{resp} })
}

// topicMetadata returns the metadata of a topic with one partition.
func topicMetadata(id byte, code wire.ErrorCode) *wire.MetadataResponse {
	resp := wire.NewMetadataResponse()
	resp.Brokers = []wire.MetadataResponseBroker{{NodeID: 1, Host: "k", Port: 1}}
	name := "letters"
	t := wire.MetadataResponseTopic{Name: &name, ErrorCode: int16(code), TopicID: wire.UUID{id}}
	if code == wire.None {
		t.Partitions = []wire.MetadataResponsePartition{{LeaderID: 1}}
	}
	resp.Topics = []wire.MetadataResponseTopic{t}
	return resp
}

// Records that arrive one by one are printed one by one, even if the pauses between them are short.
func TestReaderFlushesEachRecord(t *testing.T) {
	//test:race
	synctest.Test(t, func(t *testing.T) {
		b := testnode.StartPrivate(t)
		m := cluster.New([]string{b.Address()}, func(a string) cluster.Conn { return conn.New(a, conn.Options{Dial: b.Dial}) })
		defer m.Close()
		p := produce.New(m, produce.Options{})
		defer p.Close(t.Context())
		r, start := browse.NewReader(m, consume.Options{}, browse.FailIfDeleted), lookup.Offsets{{Topic: "letters"}: 0}
		ctx, cancel := context.WithCancel(t.Context())
		var reading sync.WaitGroup
		defer reading.Wait()
		defer cancel()
		var read, shown atomic.Int32
		for i := range int32(3) {
			if err := p.Produce(ctx, cluster.Record{Topic: "letters"}); err != nil {
				t.Fatal(err)
			}
			if i == 0 { // Now there is a topic.
				reading.Go(func() {
					_ = r.Run(ctx, start, nil, func(*cluster.Record) error { read.Add(1); return nil }, func() error { shown.Store(read.Load()); return nil })
				})
			}
			if time.Sleep(browse.IdleInterval / 2); shown.Load() != i+1 {
				t.Fatalf("%d of %d records are shown", shown.Load(), i+1)
			}
		}
	})
}

// If the broker's disk is full, the user is notified within a second while the write is retried.
func TestWriterReportsFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var reported strings.Builder
		var after time.Duration
		m := fakeCluster(func(req wire.Request) wire.Response {
			if _, ok := req.(*wire.MetadataRequest); ok {
				return topicMetadata(1, wire.None)
			}
			if after == 0 && reported.Len() > 0 {
				after = time.Since(began)
			}
			resp := wire.NewProduceResponse()
			code := wire.KafkaStorageError
			if time.Since(began) > 3*time.Second {
				code = wire.None
			}
			resp.Responses = []wire.ProduceResponseTopicProduceResponse{{Name: "letters", PartitionResponses: []wire.ProduceResponsePartitionProduceResponse{{ErrorCode: int16(code)}}}}
			return resp
		})
		defer m.Close()
		o := stream.WriterOptions{Timeout: 30 * time.Second, Acks: produce.LeaderAck, Notes: &reported}
		w := stream.NewWriter(t.Context(), m, "letters", o)
		w.WriteLine(&cluster.Record{Value: []byte("one")}, 0)
		if err := w.Close(); err != nil || w.Records.Load() != 1 {
			t.Errorf("%d written, %v", w.Records.Load(), err)
		}
		if after > time.Second || strings.Count(reported.String(), "disk full?") != 1 {
			t.Errorf("after %v: %q", after, reported.String())
		}
	})
}
