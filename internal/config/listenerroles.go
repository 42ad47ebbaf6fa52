package config

import (
	"slices"
	"strings"
)

// Roles is a set of the kinds of traffic that a listener serves.
type Roles uint8

// The roles of a listener.
const (
	// ClientRole serves the APIs of Kafka's broker listeners.
	ClientRole Roles = 1 << iota
	// InterBrokerRole serves replication, transaction markers and relayed requests.
	InterBrokerRole
	// ControllerRole serves the metadata log, which holds secrets, and the APIs of Kafka's controller listeners.
	ControllerRole

	// NodeRoles are the roles in which nodes connect to each other.
	NodeRoles = InterBrokerRole | ControllerRole
)

// HasAny reports whether the two sets have a role in common.
func (r Roles) HasAny(others Roles) bool { return r&others != 0 }

// String lists the roles, as in "clients, inter-broker".
func (r Roles) String() string {
	var names []string
	for i, name := range []string{"clients", "inter-broker", "controller"} {
		if r.HasAny(1 << i) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// ListenerRoles returns the roles that the configuration gives a listener. Package routes adds those that other nodes
// need during an upgrade or a change of listeners.
func (b *Broker) ListenerRoles(listener string) Roles {
	c, roles := &b.Cluster, ClientRole
	if slices.Contains(c.Controllers, listener) {
		return ControllerRole
	}
	if listener == c.Listener {
		roles |= InterBrokerRole
	}
	// If nothing sets the listeners apart, a local node may join through any of them.
	if !c.SeparatesControllers && (listener == c.Listener || !c.OwnListener && !b.RestrictsAccess() && b.QuorumListener().Plain()) {
		roles |= ControllerRole
	}
	return roles
}

// InterBrokerListener returns the listener on which this node connects to brokers. The error says why its settings do
// not allow that.
func (b *Broker) InterBrokerListener() (Listener, error) {
	if b.Cluster.ControllerOnly && b.Cluster.Remote != nil {
		return *b.Cluster.Remote, nil
	}
	i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Name == b.Cluster.Listener })
	if i < 0 {
		return Listener{}, &InvalidError{"the settings for the inter-broker listener are incomplete"}
	}
	return b.Listeners[i], b.checkInterBrokerListener(b.Listeners[i])
}

// NamesInterBrokerListener reports whether a setting selects the inter-broker listener, rather than a default.
func (b *Broker) NamesInterBrokerListener() bool {
	_, byName := b.static["inter.broker.listener.name"]
	_, byProtocol := b.static["security.inter.broker.protocol"]
	return byName || byProtocol
}

// RequiresCredentials reports whether a listener rejects clients that have neither SASL credentials nor a certificate.
func (b *Broker) RequiresCredentials(l Listener) bool {
	return l.Authenticated() || l.Encrypted() && strings.EqualFold(b.TLS(l.Name).ClientAuth, "required")
}

// IsWeaker reports whether listener l lacks encryption or authentication that the other has.
func (b *Broker) IsWeaker(l, other Listener) bool {
	return other.Encrypted() && !l.Encrypted() || b.RequiresCredentials(other) && !b.RequiresCredentials(l)
}
