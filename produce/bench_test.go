package produce_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// discardCluster is a one-broker cluster that acknowledges records without storing them. It encodes each request, as a
// connection would.
type discardCluster struct{ frame []byte }

func (s *discardCluster) Any(context.Context) (cluster.Broker, error)        { return s, nil }
func (s *discardCluster) Controller(context.Context) (cluster.Broker, error) { return s, nil }
func (s *discardCluster) Forget(string)                                      {}
func (s *discardCluster) Leader(context.Context, string, int32) (cluster.Broker, error) {
	return s, nil
}

func (s *discardCluster) Topic(_ context.Context, name string) (cluster.Topic, error) {
	return cluster.Topic{Name: name, Partitions: []cluster.Partition{{Index: 0}, {Index: 1}, {Index: 2}, {Index: 3}}}, nil
}

func (s *discardCluster) Do(_ context.Context, req wire.Request) (wire.Response, error) {
	r, ok := req.(*wire.ProduceRequest)
	if !ok {
		return req.NewResponse(), nil
	}
	var err error
	if s.frame, err = wire.AppendRequest(s.frame[:0], wire.RequestHeader{Version: 12}, req); err != nil {
		return nil, err
	}
	resp := wire.NewProduceResponse()
	for _, t := range r.TopicData {
		a := wire.Extend(&resp.Responses)
		a.Name = t.Name
		for _, p := range t.PartitionData {
			wire.Extend(&a.PartitionResponses).Index = p.Index
		}
	}
	return resp, nil
}

func BenchmarkSend(b *testing.B) {
	for _, size := range []int{100, 1024} {
		b.Run(fmt.Sprintf("%dB", size), func(b *testing.B) {
			p := produce.New(new(discardCluster), produce.Options{})
			r := cluster.Record{Topic: "letters", Value: make([]byte, size)}
			done := func(r produce.Result) {
				if r.Err != nil {
					b.Error(r.Err)
				}
			}
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				if err := p.Send(b.Context(), r, done); err != nil {
					b.Fatal(err)
				}
			}
			if err := p.Close(context.Background()); err != nil {
				b.Fatal(err)
			}
		})
	}
}
