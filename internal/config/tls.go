package config

import (
	"cmp"
	"slices"
	"strings"
)

// plaintext is the security protocol without encryption or authentication.
const plaintext = "PLAINTEXT"

// TLS holds a listener's ssl.* settings.
type TLS struct {
	// Keystore is the file with the private key and its certificates. Key and Chain hold the same as inline PEM.
	Keystore, Key, Chain          string
	KeystorePassword, KeyPassword string
	// Truststore is the file with the CA certificates that are trusted to sign client certificates. Trusted holds the
	// same as inline PEM.
	Truststore, Trusted string
	TruststorePassword  string
	ClientAuth          string   // none, requested or required
	PrincipalRules      string   // ssl.principal.mapping.rules
	SkipHostnameCheck   bool     // Hostname verification is off for inter-broker connections.
	Protocols           []string // TLSv1.2, TLSv1.3
	Ciphers             []string // empty means all secure suites
	// AllowDNChanges and AllowSANChanges allow a new keystore to change the subject or drop host names
	// (ssl.allow.dn.changes, ssl.allow.san.changes).
	AllowDNChanges, AllowSANChanges bool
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

// TLS returns a listener's TLS settings, falling back to the broker-wide ones.
func (b *Broker) TLS(listener string) *TLS {
	text := func(key string) string { return b.listenerValue(listener, key).text }
	clientAuth := text("ssl.client.auth")
	if key, _ := LookupBrokerKey("ssl.client.auth"); slices.ContainsFunc(b.AllListeners(), func(l Listener) bool { return l.Name == listener && l.Authenticated() }) {
		own, _ := b.ofListener(listener, &key) // A SASL listener uses only its own ssl.client.auth (KIP-684).
		clientAuth = cmp.Or(own.text, "none")
	}
	return &TLS{
		Keystore: text("ssl.keystore.location"), Key: text("ssl.keystore.key"), Chain: text("ssl.keystore.certificate.chain"),
		KeystorePassword: text("ssl.keystore.password"), KeyPassword: text("ssl.key.password"),
		Truststore: text("ssl.truststore.location"), Trusted: text("ssl.truststore.certificates"), TruststorePassword: text("ssl.truststore.password"),
		ClientAuth: clientAuth, PrincipalRules: text("ssl.principal.mapping.rules"), SkipHostnameCheck: text("ssl.endpoint.identification.algorithm") == "",
		Protocols: b.listenerValue(listener, "ssl.enabled.protocols").list, Ciphers: b.listenerValue(listener, "ssl.cipher.suites").list,
		AllowDNChanges: b.listenerValue(listener, "ssl.allow.dn.changes").bool, AllowSANChanges: b.listenerValue(listener, "ssl.allow.san.changes").bool,
		ClientTLS12: strings.EqualFold(text("ssl.protocol"), "TLSv1.2"),
	}
}

// Plain reports whether a listener uses PLAINTEXT.
func (l Listener) Plain() bool { return l.Protocol == plaintext }

// Encrypted reports whether the listener requires TLS.
func (l Listener) Encrypted() bool { return strings.HasSuffix(l.Protocol, "SSL") }

// listenerValue returns a listener's override of a setting, or the broker-wide value.
func (b *Broker) listenerValue(listener, name string) value {
	key, _ := LookupBrokerKey(name)
	if v, ok := b.ofListener(listener, &key); ok {
		return v
	}
	v, _ := b.value(name)
	return v
}

// nodeListener returns the default inter-broker listener: the first with security.inter.broker.protocol, else the
// first PLAINTEXT one, else the first.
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

// HTTPListener is the listener name of the HTTP port in per-listener settings.
const HTTPListener = "HTTP"

// httpLogin accepts name:password.
func httpLogin(name string, v value) (value, error) {
	if user, password, ok := strings.Cut(v.text, ":"); !ok || user == "" || password == "" {
		return v, invalid(name, "[hidden]", "want NAME:PASSWORD")
	}
	return v, nil
}
