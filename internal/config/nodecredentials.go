package config

import "slices"

// AuthenticatesClients reports whether a listener asks clients for SASL credentials or a certificate.
func (b *Broker) AuthenticatesClients(l Listener) bool {
	return l.Authenticated() || l.Encrypted() && b.clientAuth(l.Name) != "none"
}

// RestrictsAccess reports whether an authorizer, or authentication on any listener, is configured. If so, a peer is
// not treated as a node just because of its address or its client software name.
func (b *Broker) RestrictsAccess() bool {
	return b.Authorizer != nil || slices.ContainsFunc(b.Listeners, b.AuthenticatesClients) || slices.ContainsFunc(b.ControllerListeners, b.AuthenticatesClients)
}
