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
	CRL                 string   // ssl.crl.location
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
		"ssl.allow.dn.changes", "ssl.allow.san.changes", "ssl.protocol", "ssl.crl.location",
	}
}

// TLS returns a listener's TLS settings, falling back to the broker-wide ones.
func (b *Broker) TLS(listener string) *TLS {
	text := func(key string) string { return b.listenerValue(listener, key).text }
	return &TLS{
		Keystore: text("ssl.keystore.location"), Key: text("ssl.keystore.key"), Chain: text("ssl.keystore.certificate.chain"),
		KeystorePassword: text("ssl.keystore.password"), KeyPassword: text("ssl.key.password"),
		Truststore: text("ssl.truststore.location"), Trusted: text("ssl.truststore.certificates"), TruststorePassword: text("ssl.truststore.password"),
		CRL:        text("ssl.crl.location"),
		ClientAuth: b.clientAuth(listener), PrincipalRules: text("ssl.principal.mapping.rules"), SkipHostnameCheck: text("ssl.endpoint.identification.algorithm") == "",
		Protocols: b.listenerValue(listener, "ssl.enabled.protocols").list, Ciphers: b.listenerValue(listener, "ssl.cipher.suites").list,
		AllowDNChanges: b.listenerValue(listener, "ssl.allow.dn.changes").bool, AllowSANChanges: b.listenerValue(listener, "ssl.allow.san.changes").bool,
		ClientTLS12: strings.EqualFold(text("ssl.protocol"), "TLSv1.2"),
	}
}

// clientAuth returns a listener's ssl.client.auth. A prefix that is not in lower case, which Kafka ignores, can only make it
// stricter. The exception is a listener for nodes, which may depend on that prefix to reach each other: see
// hiddenByMiscasedPrefixes.
func (b *Broker) clientAuth(listener string) string {
	key, _ := LookupBrokerKey("ssl.client.auth")
	own, isSet := b.ofListener(listener, &key)
	mayRelax := listener == HTTPListener || slices.Contains(b.Cluster.NodeListenerNames(), listener)
	if onKafka := b.clientAuthOnKafka(listener); !isSet || !mayRelax && isStricter(onKafka, own.text) {
		return onKafka
	}
	return own.text
}

// clientAuthOnKafka is clientAuth without the prefixes that are not in lower case.
func (b *Broker) clientAuthOnKafka(listener string) string {
	name := listenerPrefix + strings.ToLower(listener) + ".ssl.client.auth"
	if own := cmp.Or(b.dynamic[name], b.clusterDefaults[name], b.static[name]); own != "" {
		return javaTrim(own)
	}
	if slices.ContainsFunc(b.AllListeners(), func(l Listener) bool { return l.Name == listener && l.Authenticated() }) {
		return "none" // A SASL listener uses only its own ssl.client.auth (KIP-684).
	}
	general, _ := b.value("ssl.client.auth")
	return general.text
}

// isStricter compares two values of ssl.client.auth.
func isStricter(a, b string) bool {
	ascending := []string{"requested", "required"}
	return slices.Index(ascending, a) > slices.Index(ascending, b)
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
