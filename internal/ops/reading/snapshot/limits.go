package snapshot

import (
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/silence"
)

// These limits let a terminal or a page show what is known within five seconds.
const (
	// ResponseLimit is how long a read that can do without a broker waits for it.
	ResponseLimit = 3 * time.Second
	// ControllerLimit is how long a read that can do without the controller waits for it. It outlasts a controller failover, and
	// leaves time for a silent bootstrap address.
	ControllerLimit = 4200 * time.Millisecond
	// sizesLimit is how long a broker may take for the sizes of all its replicas.
	sizesLimit = 5 * time.Second
)

// Limits are the waits of a client from [Limits.Prompt].
type Limits silence.Limits

// Within returns limits that make no difference between a silent broker and a slow one.
func Within(limit time.Duration) Limits { return Limits{Silence: limit, Response: limit} }

// Patient returns the limits of a read that gives up early only on a silent broker.
func Patient() Limits { return Limits{Silence: ResponseLimit, Response: time.Minute} }

// Prompt is [Limits.Prompt] with [ResponseLimit].
func Prompt(a *admin.Client) *admin.Client { return Within(ResponseLimit).Prompt(a) }

// Prompt returns a strict client that does not retry, and keeps the limits. Unlike with [admin.Client.Prompt], they also apply to the
// requests that the caller sends through the client's Cluster. Use a new one for each page or poll.
//
// If a is such a client already, the result keeps its limits too, and both know the same brokers to be silent.
func (l Limits) Prompt(a *admin.Client) *admin.Client {
	if MapOf(a.Cluster()) == nil {
		return a.Strict().Prompt(l.Silence)
	}
	return admin.New(l.apply(a.Cluster())).Strict().Once()
}

// apply returns c itself unless that is based on a [cluster.Map].
func (l Limits) apply(c admin.Cluster) admin.Cluster {
	switch c := c.(type) {
	case *promptCluster:
		return &promptCluster{Map: c.Map, watcher: c.watcher.Within(silence.Limits(l))}
	case *cluster.Map:
		return &promptCluster{Map: c, watcher: silence.NewWatcher(silence.Limits(l))}
	}
	return c
}

// MapOf returns the map behind the Cluster of a client, which has no limits, or nil if it has none.
func MapOf(b cluster.Broker) *cluster.Map {
	if c, ok := b.(*promptCluster); ok {
		return c.Map
	}
	m, _ := b.(*cluster.Map)
	return m
}
