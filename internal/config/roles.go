package config

import (
	"cmp"
	"slices"
)

// fillControllerListener selects the listener with which a dedicated controller connects to brokers. As in Kafka's
// controller.properties, the controller need not have that listener itself. If its settings are incomplete, the
// controller cannot reach brokers through it.
func (b *Broker) fillControllerListener() error {
	if len(b.Listeners) > 0 {
		listeners, _ := b.value("listeners")
		return invalid("listeners", listeners.String(), "with process.roles=controller it must only contain the listeners in controller.listener.names: remove "+b.Listeners[0].Name)
	}
	name, _ := b.value("inter.broker.listener.name")
	protocol, _ := b.value("security.inter.broker.protocol")
	protocols, _ := b.protocols() // The protocols have been validated.
	l := Listener{Name: cmp.Or(name.text, protocol.text)}
	l.Protocol = protocols[l.Name]
	b.Cluster.Listener = b.ControllerListeners[0].Name
	if b.checkOutgoing(l) == nil && !slices.ContainsFunc(b.ControllerListeners, func(d Listener) bool { return d.Name == l.Name }) {
		b.Cluster.Listener, b.Cluster.Remote = l.Name, &l
	}
	return nil
}

// NeedsControllerListeners reports whether the node requires the listeners in controller.listener.names.
func (c *Cluster) NeedsControllerListeners() bool { return c.Joins() || c.ControllerOnly }
