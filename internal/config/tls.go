package config

import (
	"cmp"
	"slices"
	"strings"
)

// plaintext is the protocol of listeners that neither encrypt nor ask who comes.
const plaintext = "PLAINTEXT"

// TLS says how a listener proves who it is, and whom it lets in: Kafka's ssl keys.
type TLS struct {
	// Keystore is the file with the private key and its certificates; Key and Chain are the same as text in PEM.
	Keystore, Key, Chain          string
	KeystorePassword, KeyPassword string
	// Truststore is the file with the certificates that clients may be signed by; Trusted is the same as text in PEM.
	Truststore, Trusted string
	TruststorePassword  string
	ClientAuth          string   // none, requested or required
	Names               string   // ssl.principal.mapping.rules
	AnyHost             bool     // Whom nodes call need not have the host's name in its certificate.
	Protocols           []string // TLSv1.2, TLSv1.3
	Ciphers             []string // all good ones if there is none
	// AnySubject and FewerHosts say what another keystore may have (ssl.allow.dn.changes, ssl.allow.san.changes).
	AnySubject, FewerHosts bool
	// ClientTLS12 limits connections to other nodes to TLS 1.2 (ssl.protocol).
	ClientTLS12 bool
}

func tlsKeys() []string {
	return []string{
		"ssl.keystore.location", "ssl.keystore.type", "ssl.keystore.key", "ssl.keystore.certificate.chain", "ssl.keystore.password", "ssl.key.password",
		"ssl.truststore.location", "ssl.truststore.type", "ssl.truststore.certificates", "ssl.truststore.password",
		"ssl.client.auth", "ssl.enabled.protocols", "ssl.cipher.suites", "ssl.principal.mapping.rules", "ssl.endpoint.identification.algorithm",
		"ssl.allow.dn.changes", "ssl.allow.san.changes", "ssl.protocol",
	}
}

// TLS returns the settings of a listener: its own, and for the rest those of all.
func (b *Broker) TLS(listener string) *TLS {
	text := func(key string) string { return b.listenerValue(listener, key).text }
	clientAuth := text("ssl.client.auth")
	if key, _ := LookupBrokerKey("ssl.client.auth"); slices.ContainsFunc(b.Doors(), func(l Listener) bool { return l.Name == listener && l.Authenticated() }) {
		own, _ := b.ofListener(listener, &key) // Who logs in needs a certificate only if the listener itself says so (KIP-684).
		clientAuth = cmp.Or(own.text, "none")
	}
	return &TLS{
		Keystore: text("ssl.keystore.location"), Key: text("ssl.keystore.key"), Chain: text("ssl.keystore.certificate.chain"),
		KeystorePassword: text("ssl.keystore.password"), KeyPassword: text("ssl.key.password"),
		Truststore: text("ssl.truststore.location"), Trusted: text("ssl.truststore.certificates"), TruststorePassword: text("ssl.truststore.password"),
		ClientAuth: clientAuth, Names: text("ssl.principal.mapping.rules"), AnyHost: text("ssl.endpoint.identification.algorithm") == "",
		Protocols: b.listenerValue(listener, "ssl.enabled.protocols").list, Ciphers: b.listenerValue(listener, "ssl.cipher.suites").list,
		AnySubject: b.listenerValue(listener, "ssl.allow.dn.changes").bool, FewerHosts: b.listenerValue(listener, "ssl.allow.san.changes").bool,
		ClientTLS12: strings.EqualFold(text("ssl.protocol"), "TLSv1.2"),
	}
}

// Plain reports whether a listener neither encrypts nor asks who comes.
func (l Listener) Plain() bool { return l.Protocol == plaintext }

// Encrypted reports whether clients have to speak TLS.
func (l Listener) Encrypted() bool { return strings.HasSuffix(l.Protocol, "SSL") }

// listenerValue is a key's value for a listener, or that for all.
func (b *Broker) listenerValue(listener, name string) value {
	key, _ := LookupBrokerKey(name)
	if v, ok := b.ofListener(listener, &key); ok {
		return v
	}
	v, _ := b.value(name)
	return v
}

// nodeListener is the listener that nodes use if none is named: the first of security.inter.broker.protocol, or that they can speak.
func (b *Broker) nodeListener() string {
	protocol, _ := b.value("security.inter.broker.protocol")
	if i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Protocol == protocol.text }); i >= 0 {
		return b.Listeners[i].Name
	}
	if i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Protocol == plaintext }); i >= 0 {
		return b.Listeners[i].Name
	}
	return b.Listeners[0].Name
}

// HTTPListener is how keys of one listener name the port of metrics.
const HTTPListener = "HTTP"

// httpLogin takes a name and a password.
func httpLogin(name string, v value) (value, error) {
	if user, password, ok := strings.Cut(v.text, ":"); !ok || user == "" || password == "" {
		return v, invalid(name, "[hidden]", "want NAME:PASSWORD")
	}
	return v, nil
}
