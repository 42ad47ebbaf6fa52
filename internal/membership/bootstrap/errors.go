package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// MissingNodesError is an error that lists the nodes whose response or promise is outstanding.
type MissingNodesError struct {
	Promised  string // The cluster ID, or "" if there is no promise yet.
	Addresses []string
	Known     []string // The nodes present, including this one.
	Size      int
	Cause     error // Why other nodes do not respond.
}

// Error implements error.
func (e *MissingNodesError) Error() string {
	if e.Promised == "" {
		text := fmt.Sprintf("%d of %d nodes are present: %s", len(e.Known), e.Size, strings.Join(e.Known, ", "))
		if e.Cause != nil {
			text += "; " + e.Cause.Error()
		}
		return text
	}
	return fmt.Sprintf("%s have not yet agreed to bootstrap cluster %s; if one of them is gone for good, empty the data directories of all bootstrapping nodes", strings.Join(e.Addresses, ", "), e.Promised)
}

type awaitingProposalError string

// Error implements error.
func (e awaitingProposalError) Error() string {
	return fmt.Sprintf("%s has not proposed the cluster yet", string(e))
}

// duplicateAddressError reports another node that advertises this node's address.
type duplicateAddressError struct{ at, address string }

// Error implements error.
func (e duplicateAddressError) Error() string {
	return fmt.Sprintf("the node at %s advertises %s, as this node does: give each node its own address (advertised.listeners)", e.at, e.address)
}

// checkMembers returns why this node and the known ones cannot bootstrap a cluster, or nil.
func (m *Machine) checkMembers(known []*peer) error {
	all := []string{m.self.Address}
	ids := map[model.NodeID]string{m.self.Node: m.self.Address}
	for _, o := range known {
		all = append(all, o.Address)
		switch same := ids[o.Node]; {
		case o.Promise != nil:
			return fmt.Errorf("%s has agreed to bootstrap cluster %s with %s; if that is left from an earlier attempt, empty its data directory", o.Address, o.Promise.Cluster, o.Promise.addresses())
		case o.Size != m.self.Size:
			return fmt.Errorf("%s expects to bootstrap a cluster of %d nodes, but this node expects %d: set the same cluster.bootstrap.expect on both", o.Address, o.Size, m.self.Size)
		case o.Node != model.NoNode && same != "":
			return fmt.Errorf("%s and %s both have node.id %d: change it on one of them", same, o.Address, o.Node)
		}
		ids[o.Node] = o.Address
	}
	slices.Sort(all)
	switch {
	case len(all) > m.self.Size:
		return fmt.Errorf("%d nodes are trying to bootstrap a cluster of %d: %s; stop %d of them, and let them join once the cluster exists", len(all), m.self.Size, strings.Join(all, ", "), len(all)-m.self.Size)
	case len(all) < m.self.Size:
		return &MissingNodesError{Known: all, Size: m.self.Size, Cause: m.firstFailure()}
	}
	return nil
}

// firstFailure returns the error of a node that does not respond, or nil if all do.
func (m *Machine) firstFailure() error {
	for _, address := range m.Addresses() {
		if o := m.peers[address]; !o.fresh && o.lastErr != nil {
			return o.lastErr
		}
	}
	return nil
}

func (p *Promise) addresses() string {
	var all []string
	for _, x := range p.Members {
		all = append(all, x.Address)
	}
	return strings.Join(all, ", ")
}
