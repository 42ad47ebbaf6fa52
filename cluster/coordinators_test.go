package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// coordinatorCluster is a fake cluster of two brokers that responds to FindCoordinator.
type coordinatorCluster struct {
	*fakeCluster
	old         bool // The brokers predate Kafka 3.0.
	coordinator int32
	code        wire.ErrorCode
	requests    int
}

type coordinatorConn struct {
	fakeConn
	c *coordinatorCluster
}

func (c coordinatorConn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	q, ok := req.(*wire.FindCoordinatorRequest)
	if !ok {
		return c.fakeConn.Do(ctx, req)
	}
	resp := wire.NewFindCoordinatorResponse()
	switch {
	case c.c.old && len(q.CoordinatorKeys) > 0:
		return nil, &wire.EncodeError{Struct: "FindCoordinatorRequest", Field: "CoordinatorKeys", Version: 3}
	case c.c.old:
		resp.NodeID, resp.ErrorCode = c.c.coordinator, int16(c.c.code)
	default:
		resp.Coordinators = []wire.FindCoordinatorResponseCoordinator{{Key: q.CoordinatorKeys[0], NodeID: c.c.coordinator, ErrorCode: int16(c.c.code)}}
	}
	c.c.requests++
	return resp, nil
}

func TestCoordinatorIsFoundAndCached(t *testing.T) {
	for _, old := range []bool{false, true} {
		f := &coordinatorCluster{fakeCluster: newFakeCluster(), old: old, coordinator: 2}
		m := cluster.New([]string{"seed:1"}, func(a string) cluster.Conn { return coordinatorConn{fakeConn{f.fakeCluster, a}, f} })
		is := func(want string, wantErr error, requests int) {
			t.Helper()
			b, err := m.Coordinator(t.Context(), cluster.OfGroup, "castle")
			got := "none"
			if c, ok := b.(coordinatorConn); ok {
				got = c.address
			}
			if got != want || !errors.Is(err, wantErr) || f.requests != requests {
				t.Errorf("coordinator %s, %v after %d questions; want %s, %v, %d", got, err, f.requests, want, wantErr, requests)
			}
		}
		is("[::1]:2", nil, 1)
		f.coordinator = 1
		is("[::1]:2", nil, 1) // This lookup is cached.
		m.ForgetCoordinator(cluster.OfGroup, "castle")
		is("a:1", nil, 2)
		m.ForgetCoordinator(cluster.OfGroup, "castle")
		f.coordinator = 3 // This broker is no longer in the metadata.
		is("none", wire.CoordinatorNotAvailable, 3)
		f.code = wire.CoordinatorLoadInProgress
		is("none", wire.CoordinatorLoadInProgress, 4)
	}
}

func TestNodesListsLiveBrokers(t *testing.T) {
	f := newFakeCluster()
	f.response.Brokers[1].Rack = new("east")
	got, err := f.cluster("seed:1").Nodes(t.Context())
	if d := cmp.Diff([]cluster.Node{{ID: 1, Address: "a:1"}, {ID: 2, Address: "[::1]:2", Rack: "east"}}, got); d != "" || err != nil {
		t.Error(err, d)
	}
}
