package config

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Grant configures how a node obtains OAUTHBEARER tokens (KIP-768).
type Grant struct {
	URL                   string // the issuer's URL, or the URL of a file with a token
	Client, Secret, Scope string
	Trust                 TLS               // truststore for the issuer's certificate
	UserClaim             string            // the claim that holds the principal
	Extensions            map[string]string // SASL extensions (KIP-342)
	RefreshFactor         float64           // fraction of a token's lifetime after which it is refreshed
	Backoff, MaxBackoff   time.Duration     // the wait after a failed attempt
}

// grantKeys returns the token settings, which may have a listener and mechanism prefix.
func grantKeys() []string {
	return []string{
		"sasl.oauthbearer.token.endpoint.url", "sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.scope",
		"sasl.login.refresh.window.factor", "sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms",
	}
}

// isUnusedGrantKey reports whether name is a token setting that has no effect because nodes do not use OAUTHBEARER.
func isUnusedGrantKey(values map[string]string, name string) bool {
	return !strings.Contains(values["sasl.mechanism.inter.broker.protocol"]+values["sasl.mechanism.controller.protocol"], bearerMechanism) &&
		slices.ContainsFunc(grantKeys(), func(k string) bool { return strings.HasSuffix(name, k) })
}

// grant returns a listener's Grant, or the names of the missing settings. Settings take precedence over JAAS options
// (KIP-1139).
func (b *Broker) grant(listener string) (g *Grant, missing string) {
	of := func(key string) value { return b.mechanismValue(listener, bearerMechanism, "sasl."+key) }
	options := JAASOptions(of("jaas.config").text)
	g = &Grant{
		URL:        of("oauthbearer.token.endpoint.url").text,
		Client:     cmp.Or(of("oauthbearer.client.credentials.client.id").text, options["clientId"]),
		Secret:     cmp.Or(of("oauthbearer.client.credentials.client.secret").text, options["clientSecret"]),
		Scope:      cmp.Or(of("oauthbearer.scope").text, options["scope"]),
		Trust:      b.issuerTrust(listener),
		UserClaim:  of("oauthbearer.sub.claim.name").text,
		Extensions: prefixed(options, "extension_"),
		// Connections are reopened at 90% of the session lifetime, so the next token must be ready by then.
		RefreshFactor: min(max(of("login.refresh.window.factor").num, 0.5), 0.85),
		Backoff:       time.Duration(of("login.retry.backoff.ms").int) * time.Millisecond,
		MaxBackoff:    time.Duration(of("login.retry.backoff.max.ms").int) * time.Millisecond,
	}
	switch scheme, _, _ := strings.Cut(g.URL, ":"); {
	case scheme == "file":
	case scheme != "http" && scheme != "https":
		return nil, "sasl.oauthbearer.token.endpoint.url to https://… or file://…"
	case g.Client == "" || g.Secret == "":
		return nil, "sasl.oauthbearer.client.credentials.client.id and .secret"
	}
	return g, ""
}

// issuerTrust returns the truststore for the issuer. As in Kafka, it comes from the JAAS options, not from the
// listener.
func (b *Broker) issuerTrust(listener string) TLS {
	options := prefixed(JAASOptions(b.mechanismValue(listener, bearerMechanism, "sasl.jaas.config").text), "ssl.truststore.")
	return TLS{Truststore: options["location"], Trusted: options["certificates"], TruststorePassword: options["password"]}
}
