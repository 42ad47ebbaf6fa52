package cluster_test

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// coordinating is a fake cluster of two brokers that responds to FindCoordinator.
type coordinating struct {
	*fake
	old         bool // The brokers predate Kafka 3.0.
	coordinator int32
	code        wire.ErrorCode
	questions   int
}

type coordinatingConn struct {
	fakeConn
	c *coordinating
}

func (c coordinatingConn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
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
	c.c.questions++
	return resp, nil
}

func TestCoordinator(t *testing.T) {
	for _, old := range []bool{false, true} {
		f := &coordinating{fake: newFake(), old: old, coordinator: 2}
		m := cluster.New([]string{"seed:1"}, func(a string) cluster.Conn { return coordinatingConn{fakeConn{f.fake, a}, f} })
		is := func(want string, wantErr error, questions int) {
			t.Helper()
			b, err := m.Coordinator(t.Context(), cluster.OfGroup, "castle")
			got := "none"
			if c, ok := b.(coordinatingConn); ok {
				got = c.address
			}
			if got != want || !errors.Is(err, wantErr) || f.questions != questions {
				t.Errorf("coordinator %s, %v after %d questions; want %s, %v, %d", got, err, f.questions, want, wantErr, questions)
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

func TestNodes(t *testing.T) {
	f := newFake()
	f.answer.Brokers[1].Rack = new("east")
	got, err := f.cluster("seed:1").Nodes(t.Context())
	if d := cmp.Diff([]cluster.Node{{ID: 1, Address: "a:1"}, {ID: 2, Address: "[::1]:2", Rack: "east"}}, got); d != "" || err != nil {
		t.Error(err, d)
	}
}
