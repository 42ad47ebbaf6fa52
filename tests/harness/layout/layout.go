// Package layout describes the listeners and access control of Kafka clusters, renders them as server.properties files that
// both Kafka and Barnabas start from, and holds the credentials of their clients. It must not start a broker.
package layout

import (
	"slices"
	"testing"
)

// Security is the protection of a listener.
type Security string

// The kinds of listeners.
const (
	Plaintext Security = "plaintext"
	TLS       Security = "TLS"
	MTLS      Security = "mTLS"
	SASL      Security = "PLAIN without TLS"
	SASLTLS   Security = "PLAIN over TLS"
	SASLMTLS  Security = "PLAIN over mTLS"
	SCRAMTLS  Security = "SCRAM over TLS"
	// Shared, as [Layout.InterBroker], means that brokers replicate over the client listener.
	Shared Security = ""
)

// Encrypts reports whether the listener uses TLS.
func (s Security) Encrypts() bool { return s != Plaintext && s != SASL }

// NeedsCertificate reports whether the listener requires a client certificate.
func (s Security) NeedsCertificate() bool { return s == MTLS || s == SASLMTLS }

// Mechanism returns the listener's SASL mechanism, or "".
func (s Security) Mechanism() string {
	switch s {
	case SASL, SASLTLS, SASLMTLS:
		return "PLAIN"
	case SCRAMTLS:
		return "SCRAM-SHA-256"
	}
	return ""
}

func (s Security) protocol() string {
	protocol := "PLAINTEXT"
	if s.Encrypts() {
		protocol = "SSL"
	}
	if s.Mechanism() != "" {
		return "SASL_" + protocol
	}
	return protocol
}

// Authorization says whether there is an authorizer, and whom it allows without an ACL.
type Authorization int

// With an authorizer, the identity [Node] is always a super user.
const (
	NoAuthorizer Authorization = iota
	Authorizer
	AllowEveryone
	AnonymousSuperUser
)

// Topology assigns process.roles to the nodes.
type Topology int

// The topologies.
const (
	Combined    Topology = iota // Each node is a broker and a controller.
	Dedicated                   // Node 1 is the only controller, and is not a broker.
	ExtraBroker                 // Combined, with one more node that is only a broker.
)

// Layout is the part of a cluster's configuration that decides who can do what on which port.
type Layout struct {
	Name                            string
	Topology                        Topology
	Client, InterBroker, Controller Security
	Authorization                   Authorization
}

// All returns the named layouts. Those that start with "apache-ssl" have the listeners of Apache Kafka's SSL example for Docker.
func All() []Layout {
	return []Layout{
		{"plaintext", Combined, Plaintext, Shared, Plaintext, NoAuthorizer},
		{"plaintext-allow-everyone", Combined, Plaintext, Shared, Plaintext, AllowEveryone},
		{"tls", Combined, TLS, Shared, TLS, NoAuthorizer},
		{"apache-ssl", Combined, MTLS, Shared, Plaintext, NoAuthorizer},
		{"apache-ssl-allow-everyone", Combined, MTLS, Shared, Plaintext, AllowEveryone},
		{"apache-ssl-anonymous-super", Combined, MTLS, Shared, Plaintext, AnonymousSuperUser},
		{"mtls-authorizer", Combined, MTLS, Shared, MTLS, Authorizer},
		{"mtls-inter-broker", Combined, TLS, MTLS, Plaintext, NoAuthorizer},
		{"mtls-nodes-authorizer", Combined, Plaintext, MTLS, MTLS, Authorizer},
		{"mtls-controller", Combined, MTLS, Plaintext, MTLS, NoAuthorizer},
		{"mtls-controller-anonymous-super", Combined, SASLTLS, Plaintext, MTLS, AnonymousSuperUser},
		{"mtls-controller-extra-broker", ExtraBroker, Plaintext, Shared, MTLS, NoAuthorizer},
		{"sasl", Combined, SASL, Shared, SASL, NoAuthorizer},
		{"sasl-authorizer", Combined, SASLTLS, SASLTLS, SASL, Authorizer},
		{"sasl-clients", Combined, SASLTLS, Plaintext, Plaintext, NoAuthorizer},
		{"sasl-inter-broker", Combined, SASLTLS, SASLTLS, Plaintext, NoAuthorizer},
		{"sasl-with-certificate", Combined, SASLMTLS, Shared, TLS, AnonymousSuperUser},
		{"scram-allow-everyone", Combined, SCRAMTLS, Shared, SASLTLS, AllowEveryone},
		{"dedicated-apache-ssl", Dedicated, MTLS, Shared, Plaintext, NoAuthorizer},
		{"dedicated-mtls-controller", Dedicated, Plaintext, Shared, MTLS, NoAuthorizer},
		{"dedicated-authorizer", Dedicated, SCRAMTLS, MTLS, MTLS, Authorizer},
		{"dedicated-allow-everyone", Dedicated, SASL, TLS, SASL, AllowEveryone},
		{"dedicated-anonymous-super", Dedicated, SASL, Plaintext, MTLS, AnonymousSuperUser},
	}
}

// Named returns one of [All].
func Named(t *testing.T, name string) Layout {
	t.Helper()
	all := All()
	i := slices.IndexFunc(all, func(l Layout) bool { return l.Name == name })
	if i < 0 {
		t.Fatalf("there is no layout %q", name)
	}
	return all[i]
}
