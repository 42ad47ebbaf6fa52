package config

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Grant says how a node comes by the tokens that it logs in with (KIP-768).
type Grant struct {
	URL                   string // of the issuer, or of a file with a token
	Client, Secret, Scope string
	Trust                 TLS               // who has signed the issuer's certificate
	UserClaim             string            // which part of a token is the user
	Extensions            map[string]string // said beside the token (KIP-342)
	Share                 float64           // of a token's life, after which the next is due
	Backoff, MaxBackoff   time.Duration     // after an attempt that failed
}

// grantKeys may have a listener and the mechanism before them.
func grantKeys() []string {
	return []string{
		"sasl.oauthbearer.token.endpoint.url", "sasl.oauthbearer.client.credentials.client.id", "sasl.oauthbearer.client.credentials.client.secret", "sasl.oauthbearer.scope",
		"sasl.login.refresh.window.factor", "sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms",
	}
}

// isIdleGrantKey reports whether a key is one of them where nodes show no tokens: it has no effect.
func isIdleGrantKey(values map[string]string, name string) bool {
	return !strings.Contains(values["sasl.mechanism.inter.broker.protocol"]+values["sasl.mechanism.controller.protocol"], bearerMechanism) &&
		slices.ContainsFunc(grantKeys(), func(k string) bool { return strings.HasSuffix(name, k) })
}

// grant returns that of a listener, or the keys that it lacks. They go before the options of the login module (KIP-1139).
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
		// Connections are made anew after nine tenths of their logins: the next token has to be there by then.
		Share:      min(max(of("login.refresh.window.factor").num, 0.5), 0.85),
		Backoff:    time.Duration(of("login.retry.backoff.ms").int) * time.Millisecond,
		MaxBackoff: time.Duration(of("login.retry.backoff.max.ms").int) * time.Millisecond,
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

// issuerTrust is not the truststore of the listener: Kafka takes it from the options of the login module.
func (b *Broker) issuerTrust(listener string) TLS {
	options := prefixed(JAASOptions(b.mechanismValue(listener, bearerMechanism, "sasl.jaas.config").text), "ssl.truststore.")
	return TLS{Truststore: options["location"], Trusted: options["certificates"], TruststorePassword: options["password"]}
}
