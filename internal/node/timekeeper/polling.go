package timekeeper

import (
	"context"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// updateInterval is how often the node looks at its own clock and at the list of nodes.
	updateInterval = time.Second
	// pollInterval is how often it reads the other clocks, and the timeout for that.
	pollInterval = clustertime.MaxRoundTrip
	// startTimeout is how long a start waits for a node that hangs, if the others do not settle the time.
	startTimeout = time.Second
)

// Peer is another node whose clock counts.
type Peer struct {
	ID model.NodeID
	// Read asks for its wall clock. It is nil if this node cannot connect to the peer, which then has to send its clock.
	Read func(context.Context) (time.Time, error)
}

// Start keeps the time until ctx ends, in goroutines that it starts with run. It waits briefly for the first readings, so
// that a node with a wrong clock has the right time before it serves a client.
func (k *Keeper) Start(ctx context.Context, peers func() []Peer, run func(func())) {
	starting, settled := context.WithTimeout(ctx, startTimeout)
	defer settled()
	first := peers()
	k.setPeers(first)
	run(func() {
		k.poll(ctx, first, settled)
		settled()
	})
	<-starting.Done()
	run(func() { k.keepPolling(ctx, peers, len(first)) })
}

func (k *Keeper) keepPolling(ctx context.Context, list func() []Peer, count int) {
	var polls sync.WaitGroup
	defer polls.Wait()
	var logged clustertime.View
	polledAt, wall := k.instant(), k.Wall()
	for backoff.Sleep(ctx, updateInterval) {
		k.logChanges(&logged)
		peers, elapsed := list(), k.instant()-polledAt
		k.setPeers(peers)
		// After a pause of the machine, it is the readings that are wrong.
		hasStepped := (k.Wall().Sub(wall) - elapsed).Abs() > clustertime.Tolerance
		if elapsed >= pollInterval || hasStepped || len(peers) != count {
			polledAt, wall, count = k.instant(), k.Wall(), len(peers)
			polls.Go(func() { k.poll(ctx, peers, func() {}) })
		}
	}
}

// poll reads each peer's clock once. It calls agreed after each reading that leaves no doubt.
func (k *Keeper) poll(ctx context.Context, peers []Peer, agreed func()) {
	ctx, cancel := context.WithTimeout(ctx, pollInterval)
	defer cancel()
	var reading sync.WaitGroup
	for _, p := range peers {
		if p.Read == nil {
			continue
		}
		reading.Go(func() {
			sent := k.instant()
			clock, err := p.Read(ctx)
			if err != nil {
				return // Other components report a node that does not respond.
			}
			k.observe(p.ID, clock, sent)
			if v := k.View(); v.Latest.Sub(v.Expiry) <= clustertime.Tolerance {
				agreed()
			}
		})
	}
	reading.Wait()
}

// logChanges logs what has gone wrong since the view that was logged last.
func (k *Keeper) logChanges(logged *clustertime.View) {
	v := k.View()
	for id, ahead := range v.Errors {
		if ahead.Abs() >= clustertime.MaxError && logged.Errors[id].Abs() < clustertime.MaxError {
			k.log.Warn("a node's clock differs from the cluster time; correct the wrong clock",
				"of", id, "ahead", ahead.Round(time.Second), "disputed", v.IsDisputed)
		}
	}
	if v.Jump > logged.Jump {
		k.log.Warn("system clock jumped forward: time-based retention and offset expiry use the old time for an hour; if the clock is wrong, correct it now",
			"by", v.Jump.Round(time.Second))
	}
	*logged = v
}
