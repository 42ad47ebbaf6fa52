package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
)

// Missing is an error that lists the nodes whose response or promise is outstanding.
type Missing struct {
	Promised  string // The cluster ID, or "" if there is no promise yet.
	Addresses []string
	Known     []string // The nodes present, including this one.
	Founders  int
	Silent    error // Why other nodes do not respond.
}

// Error implements error.
func (e *Missing) Error() string {
	if e.Promised == "" {
		text := fmt.Sprintf("%d of %d nodes are there: %s", len(e.Known), e.Founders, strings.Join(e.Known, ", "))
		if e.Silent != nil {
			text += "; " + e.Silent.Error()
		}
		return text
	}
	return fmt.Sprintf("%s have not promised to found the cluster %s; if one of them will not come back, empty the data directories of all", strings.Join(e.Addresses, ", "), e.Promised)
}

type errFirst string

// Error implements error.
func (e errFirst) Error() string { return fmt.Sprintf("%s proposes a cluster", string(e)) }

// errTwin reports another node that advertises this node's address.
type errTwin struct{ at, address string }

// Error implements error.
func (e errTwin) Error() string {
	return fmt.Sprintf("the node at %s says that it is reached at %s, as this one does: give each an address of its own (advertised.listeners)", e.at, e.address)
}

// hindrance returns why this node and the known ones cannot bootstrap a cluster, or nil.
func (m *Machine) hindrance(known []*other) error {
	all := []string{m.me.Address}
	ids := map[model.NodeID]string{m.me.Node: m.me.Address}
	for _, o := range known {
		all = append(all, o.Address)
		switch same := ids[o.Node]; {
		case o.Promise != nil:
			return fmt.Errorf("%s has promised to found the cluster %s with %s; if that is of an earlier attempt, empty its data directory", o.Address, o.Promise.Cluster, o.Promise.addresses())
		case o.Founders != m.me.Founders:
			return fmt.Errorf("%s wants to found a cluster of %d nodes, and this one a cluster of %d: give both the same number", o.Address, o.Founders, m.me.Founders)
		case o.Node != model.NoNode && same != "":
			return fmt.Errorf("%s and %s both have node.id %d: give one another", same, o.Address, o.Node)
		}
		ids[o.Node] = o.Address
	}
	slices.Sort(all)
	switch {
	case len(all) > m.me.Founders:
		return fmt.Errorf("%d nodes want to found a cluster of %d: %s; stop %d of them, and let them join when it is there", len(all), m.me.Founders, strings.Join(all, ", "), len(all)-m.me.Founders)
	case len(all) < m.me.Founders:
		return &Missing{Known: all, Founders: m.me.Founders, Silent: m.silent()}
	}
	return nil
}

// silent returns the error of a node that does not respond, or nil if all do.
func (m *Machine) silent() error {
	for _, address := range m.Addresses() {
		if o := m.others[address]; !o.fresh && o.why != nil {
			return o.why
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
