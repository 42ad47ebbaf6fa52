package cluster_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/wire"
)

// requestLog has a line for each request, with its address.
type requestLog struct {
	mu    sync.Mutex
	lines []string
}

// seed behaves as its address says.
type seed struct {
	address string
	log     *requestLog
}

func (seed) Close() error { return nil }

func (s seed) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	s.log.mu.Lock()
	s.log.lines = append(s.log.lines, s.address+" "+req.Key().String())
	s.log.mu.Unlock()

	takes := map[string]time.Duration{"silent": time.Hour, "slow": time.Second}[s.address]
	if !backoff.Sleep(ctx, takes) {
		return nil, context.Cause(ctx)
	}
	if s.address == "dead" {
		return nil, errors.New("connection refused")
	}
	return req.NewResponse(), nil
}

func TestSeedsAreRacedButAChangeGoesToOne(t *testing.T) {
	f := func(seeds string, wantTime time.Duration, wantRequests ...string) {
		synctest.Test(t, func(t *testing.T) {
			log := new(requestLog)
			m := cluster.New(strings.Fields(seeds), func(address string) cluster.Conn { return seed{address, log} })
			m.SetSeedDelay(400 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			began := time.Now()
			_, err := m.Do(ctx, wire.NewCreateTopicsRequest())

			wantsError := !strings.HasSuffix(wantRequests[len(wantRequests)-1], "CreateTopics")
			if diff := cmp.Diff(wantRequests, log.lines); diff != "" || time.Since(began) != wantTime || errors.Is(err, cluster.ErrNoBroker) != wantsError {
				t.Errorf("%s: the error is %v after %s, want %s; requests, want -, got +:\n%s", seeds, err, time.Since(began), wantTime, diff)
			}
		})
	}
	f("healthy", 0, "healthy CreateTopics")
	f("healthy silent", 0, "healthy Metadata", "healthy CreateTopics")
	f("dead healthy", 0, "dead Metadata", "healthy Metadata", "healthy CreateTopics")
	f("silent healthy other", 400*time.Millisecond, "silent Metadata", "healthy Metadata", "healthy CreateTopics")
	f("slow silent", 2*time.Second, "slow Metadata", "silent Metadata", "slow CreateTopics")
	f("silent dead", 30*time.Second, "silent Metadata", "dead Metadata")
}

// The seeds may belong to different clusters by mistake.
func TestSlowFirstSeedGetsAChangeByDefault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(requestLog)
		m := cluster.New([]string{"slow", "healthy"}, func(address string) cluster.Conn { return seed{address, log} })
		_, err := m.Do(t.Context(), wire.NewCreateTopicsRequest())
		if diff := cmp.Diff([]string{"slow Metadata", "slow CreateTopics"}, log.lines); diff != "" || err != nil {
			t.Errorf("%v; requests, want -, got +:\n%s", err, diff)
		}
	})
}
