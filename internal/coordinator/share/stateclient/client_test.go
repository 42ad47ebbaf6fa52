package stateclient

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// cluster has a state topic with one partition on the client's node and one on another node. Each coordinator returns
// a share partition's index as its start offset.
type cluster struct {
	t        *testing.T
	image    atomic.Pointer[metadata.Image]
	down     atomic.Bool // The other node cannot be reached.
	requests atomic.Int32
}

func newClient(t *testing.T) (*Client, *cluster) {
	c := &cluster{t: t}
	c.image.Store(metadata.Empty())
	client := New(Options{
		Self: 0, Image: c.image.Load, Send: c.send, CreateTopic: c.createTopic,
		Submit: func(_ int32, o *share.Operation, done func(share.Result)) { done(c.perform(0, o)) },
	})
	t.Cleanup(client.Close)
	return client, c
}

func (c *cluster) createTopic(context.Context) {
	id := model.TopicID{1}
	records := []metadata.Record{{Message: &wire.TopicRecord{Name: metadata.ShareStateTopic, TopicID: id}}}
	for i := range int32(2) {
		records = append(records, metadata.Record{Message: &wire.PartitionRecord{TopicID: id, PartitionID: i, Replicas: []int32{i}, Isr: []int32{i}, Leader: i}})
	}
	tracker := metadata.NewTracker(metadata.Empty())
	if _, err := tracker.Apply(0, records); err != nil {
		c.t.Error(err)
	}
	c.image.Store(tracker.Image())
}

func (c *cluster) perform(node int32, o *share.Operation) share.Result {
	if coordinator.Partition(o.Key.String(), 2) != node {
		c.t.Errorf("%v was sent to node %d", o.Key, node)
	}
	return share.Result{State: share.State{Start: model.Offset(o.Partition)}}
}

func (c *cluster) send(_ context.Context, to model.NodeID, q wire.Request) (wire.Response, error) {
	if c.down.Load() {
		return nil, errors.New("connection refused")
	}
	c.requests.Add(1)
	time.Sleep(time.Millisecond)
	ops, seen := share.Operations(q), map[share.Key]bool{}
	var results []share.Result
	for i := range ops {
		if seen[ops[i].Key] {
			c.t.Errorf("%v is twice in one request", ops[i].Key)
		}
		seen[ops[i].Key], results = true, append(results, c.perform(int32(to), &ops[i]))
	}
	return share.Response(q.Key(), ops, results), nil
}

func summaryRequest(partitions int32) *wire.ReadShareGroupStateSummaryRequest {
	q := &wire.ReadShareGroupStateSummaryRequest{GroupID: "g"}
	t := wire.Extend(&q.Topics)
	for i := range partitions {
		wire.Extend(&t.Partitions).Partition = i
	}
	return q
}

func TestRequestsAreSplitBatchedAndMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, c := newClient(t)
		var callers sync.WaitGroup
		for range 2 {
			callers.Go(func() {
				got := client.ReadSummary(t.Context(), summaryRequest(3000)).Results[0].Partitions
				for i, p := range got {
					if p.ErrorCode != 0 || int(p.Partition) != i || int(p.StartOffset) != i || len(got) != 3000 {
						t.Errorf("result %d of %d: %+v", i, len(got), p)
						return
					}
				}
			})
		}
		if callers.Wait(); c.requests.Load() > 10 {
			t.Errorf("%d requests", c.requests.Load())
		}
	})
}

func TestRetriesUntilTheContextEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, c := newClient(t)
		c.down.Store(true)
		time.AfterFunc(8*time.Second, func() { c.down.Store(false) })
		for _, want := range []int{1, 0} {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			failed := 0
			client.ReadSummary(ctx, summaryRequest(2)).EachError(func(e wire.ErrorCode) {
				if e == wire.CoordinatorNotAvailable {
					failed++
				}
			})
			if cancel(); failed != want {
				t.Errorf("%d partitions failed, want %d", failed, want)
			}
		}
	})
}
