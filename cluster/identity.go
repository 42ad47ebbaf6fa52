package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// verifier is a Conn that can check which broker it has reached each time it connects. A conn.Conn is one.
type verifier interface {
	ExpectBroker(expected func() (clusterID string, node model.NodeID))
}

// connect returns a new connection that only talks to this map's cluster, even if another cluster takes over the address.
func (m *Map) connect(address string) Conn {
	c := m.dial(address)
	if v, ok := c.(verifier); ok {
		v.ExpectBroker(func() (string, model.NodeID) { return m.expectedAt(address) })
	}
	return c
}

// expectedAt returns the cluster id and the node that metadata lists at an address. The node is model.NoNode for a bootstrap
// address, and for an address that several nodes share.
func (m *Map) expectedAt(address string) (clusterID string, node model.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	node = model.NoNode
	for _, n := range m.mu.brokers {
		if n.Address != address {
			continue
		}
		if node != model.NoNode {
			return m.mu.clusterID, model.NoNode
		}
		node = n.ID
	}
	return m.mu.clusterID, node
}

// checkMetadata rejects a Metadata response that comes from another cluster or demands a rebootstrap. The first cluster id
// that the map sees is the one it keeps.
func (m *Map) checkMetadata(address string, r wire.Response) error {
	resp, ok := r.(*wire.MetadataResponse)
	switch {
	case !ok:
		return nil
	case wire.ErrorCode(resp.ErrorCode) == wire.RebootstrapRequired:
		return fmt.Errorf("cluster: metadata from %s: %w", address, wire.RebootstrapRequired)
	case resp.ClusterID == nil || *resp.ClusterID == "":
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.clusterID == "" {
		m.mu.clusterID = strings.Clone(*resp.ClusterID)
	}
	if *resp.ClusterID != m.mu.clusterID {
		return fmt.Errorf("cluster: %w: %s belongs to cluster %q, but this client to cluster %q", wire.RebootstrapRequired, address, *resp.ClusterID, m.mu.clusterID)
	}
	return nil
}

// rebootstrap forgets the brokers and everything that refers to them, so that the next request starts at the bootstrap
// addresses (KIP-899). The brokers' addresses remain as a last resort, since another cluster may have taken over the bootstrap
// addresses while they are only down for a moment. The cluster id stays. It reports whether there were brokers to forget.
func (m *Map) rebootstrap() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	known := len(m.mu.brokers) > 0
	if known {
		m.mu.formerBrokers = nil
	}
	for _, id := range slices.Sorted(maps.Keys(m.mu.brokers)) {
		m.mu.formerBrokers = append(m.mu.formerBrokers, m.mu.brokers[id].Address)
	}
	clear(m.mu.brokers)
	clear(m.mu.topics)
	clear(m.mu.coordinators)
	m.mu.controller, m.mu.lastResponder = model.NoNode, ""
	return known
}
