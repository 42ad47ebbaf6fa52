package cluster

import (
	"maps"
	"slices"
	"time"
)

const (
	// Failures count as one within failureInterval, and as unrelated after failureMemory, which exceeds a request timeout.
	failureInterval = time.Second
	failureMemory   = 40 * time.Second
	// maxFailures lets an ordinary leader election pass without a switch.
	maxFailures = 4
)

// distrust counts the failures that fresh metadata has not ended.
type distrust struct {
	failures int
	last     time.Time
	switches int
}

// Distrust reports that a request has failed although metadata routed it. If that continues for some seconds, the map asks
// another broker for metadata: one that is cut off from its cluster keeps responding, but never learns of new leaders.
func (m *Map) Distrust() {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, now := &m.mu.distrust, time.Now()
	switch quiet := now.Sub(d.last); {
	case quiet < failureInterval:
		return
	case quiet > failureMemory:
		d.failures = 0
	}
	if d.last, d.failures = now, d.failures+1; d.failures < maxFailures {
		return
	}
	ids := slices.Sorted(maps.Keys(m.mu.brokers))
	for range ids {
		d.switches++
		if next := m.mu.brokers[ids[d.switches%len(ids)]].Address; next != m.mu.lastResponder {
			m.mu.lastResponder, d.failures = next, 0
			return
		}
	}
}
