package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// MissingNodesError lists the nodes that have not yet responded or promised.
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
	return fmt.Sprintf("%s has not yet proposed the new cluster's id and voters", string(e))
}

// awaitingSeedsError is what a node waits for if it is not one of the seeds.
type awaitingSeedsError struct {
	chosen   []string // The seeds that bootstrap the cluster, if not all do.
	failures error
}

// Error implements error.
func (e awaitingSeedsError) Error() string {
	text := "this node is not in cluster.join, and joins once the nodes there have bootstrapped the cluster"
	if e.chosen != nil {
		text = fmt.Sprintf("cluster.join or cluster.discover names enough nodes for two clusters, so only %s bootstrap one, and this node joins it: start those, or name only %d nodes in cluster.join",
			strings.Join(e.chosen, ", "), len(e.chosen))
	}
	if e.failures != nil {
		text += "; " + e.failures.Error()
	}
	return text
}

// errJoining is the error recorded for a node that is waiting to join a cluster and so takes no part in
// bootstrapping.
var errJoining = errors.New("it is waiting to join a cluster: check that it is listed in its own controller.quorum.* settings, and was not formatted with --no-initial-controllers")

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
	formatted := m.self // A node with a formatted cluster ID, if there is one.
	for _, o := range known {
		all = append(all, o.Address)
		if formatted.Formatted == "" {
			formatted = o.Status
		}
		switch same := ids[o.Node]; {
		case o.Promise != nil:
			return fmt.Errorf("%s has agreed to bootstrap cluster %s with %s; if that is left from an earlier attempt, empty its data directory", o.Address, o.Promise.Cluster, o.Promise.addresses())
		case o.Formatted != "" && o.Formatted != formatted.Formatted:
			return fmt.Errorf("%s is formatted for cluster %s, and %s for cluster %s: empty the data directory of one, and format it with the other's id",
				formatted.Address, formatted.Formatted, o.Address, o.Formatted)
		case o.Size != m.self.Size:
			return fmt.Errorf("%s expects to bootstrap a cluster of %d nodes, but this node expects %d: set the same cluster.bootstrap.expect or controller.quorum.* on both", o.Address, o.Size, m.self.Size)
		case o.Node != model.NoNode && same != "":
			return fmt.Errorf("%s and %s both have node.id %d: change it on one of them", same, o.Address, o.Node)
		}
		ids[o.Node] = o.Address
	}
	slices.Sort(all)
	switch {
	case len(all) > m.self.Size:
		return fmt.Errorf("%d nodes are trying to bootstrap a cluster of %d: %s; stop %d of them and let them join once the cluster exists, or name only %d nodes in cluster.join", len(all), m.self.Size, strings.Join(all, ", "), len(all)-m.self.Size, m.self.Size)
	case len(all) < m.self.Size:
		return &MissingNodesError{Known: all, Size: m.self.Size, Cause: m.failures()}
	}
	return m.checkSeeds(known)
}

// failures returns an error that names each node that does not respond, or nil if all do.
func (m *Machine) failures() error {
	var all []string
	for _, address := range m.Addresses() {
		if o := m.peers[address]; !o.fresh && o.lastErr != nil {
			all = append(all, fmt.Sprintf("waiting for %s: %v", address, o.lastErr))
		}
	}
	if all == nil {
		return nil
	}
	return errors.New(strings.Join(all, "; "))
}

func (p *Promise) addresses() string {
	var all []string
	for _, x := range p.Members {
		all = append(all, x.Address)
	}
	return strings.Join(all, ", ")
}
