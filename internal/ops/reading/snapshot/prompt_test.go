package snapshot_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/silence"
	"github.com/barnabas-log/barnabas/wire"
)

// slowCluster has one broker, which lists itself at once, and takes a fixed time for a probe and another for any other request.
type slowCluster struct {
	probeTakes, requestTakes time.Duration
	probes                   atomic.Int32
	// closesConnection is set when a request has missed a deadline, rather than been canceled.
	closesConnection atomic.Bool
}

type slowConn struct{ *slowCluster }

func (*slowConn) Close() error { return nil }

func (*slowConn) Address() string { return "one:9092" }

func (c *slowConn) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	takes := c.requestTakes
	switch req.Key() {
	case wire.MetadataKey:
		return &wire.MetadataResponse{Brokers: []wire.MetadataResponseBroker{{NodeID: 1, Host: "one", Port: 9092}}}, nil
	case wire.ApiVersionsKey:
		c.probes.Add(1)
		takes = c.probeTakes
	}
	if backoff.Sleep(ctx, takes) {
		return req.NewResponse(), nil
	}
	if req.Key() != wire.ApiVersionsKey {
		c.closesConnection.Store(errors.Is(ctx.Err(), context.DeadlineExceeded))
	}
	return nil, context.Cause(ctx)
}

func TestOnlyASilentBrokerIsGivenUp(t *testing.T) {
	const never = time.Hour
	limits := snapshot.Limits{Silence: 3 * time.Second, Response: 8 * time.Second}

	// Each case sends two requests, the second through a client that is derived from the first.
	f := func(name string, probeTakes, requestTakes, wantTime time.Duration, wantProbes int32) {
		synctest.Test(t, func(t *testing.T) {
			c := &slowCluster{probeTakes: probeTakes, requestTakes: requestTakes}
			first := limits.Prompt(admin.New(cluster.New([]string{"one:9092"}, func(string) cluster.Conn { return &slowConn{c} })))
			began := time.Now()
			for _, a := range []*admin.Client{first, snapshot.Patient().Prompt(first)} {
				b, err := a.Cluster().Node(t.Context(), 1)
				if err != nil {
					t.Fatal(err)
				}
				_, err = b.Do(t.Context(), wire.NewListGroupsRequest())
				if wantTimeout := requestTakes == never; errors.Is(err, context.DeadlineExceeded) != wantTimeout || c.closesConnection.Load() != wantTimeout {
					t.Errorf("%s: the error is %v, and the connection is closed: %t", name, err, c.closesConnection.Load())
				}
			}
			if time.Since(began) != wantTime || c.probes.Load() != wantProbes {
				t.Errorf("%s: %s and %d probes, want %s and %d", name, time.Since(began), c.probes.Load(), wantTime, wantProbes)
			}
		})
	}
	f("healthy", time.Millisecond, time.Millisecond, 2*time.Millisecond, 0)
	f("silent", never, never, 3*time.Second, 1)
	f("slow", time.Millisecond, 6*time.Second, 12*time.Second, 2)
	f("hanging request", time.Millisecond, never, 16*time.Second, 2)
	f("accepts no connection", never, 2500*time.Millisecond, 5*time.Second, 2)
}

func TestClientsOfOneRunWaitOnceForASilentBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &slowCluster{probeTakes: time.Hour, requestTakes: time.Hour}
		ctx := silence.Share(t.Context())
		f := func(client string, limit, wantTime time.Duration) {
			a := admin.New(cluster.New([]string{"one:9092"}, func(string) cluster.Conn { return &slowConn{c} }))
			began := time.Now()
			_, err := snapshot.Within(limit).Prompt(a).LogDirs(ctx, 1)
			if !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != wantTime {
				t.Errorf("%s: the error is %v after %s, want a timeout after %s", client, err, time.Since(began), wantTime)
			}
		}

		go f("the first client", 3*time.Second, 3*time.Second)
		time.Sleep(2 * time.Second)
		f("a concurrent client", 3*time.Second, time.Second)
		f("the next client", 3*time.Second, 0)
		f("a more patient client", 6*time.Second, 6*time.Second)
		f("a much later client", 3*time.Second, 3*time.Second)
	})
}
