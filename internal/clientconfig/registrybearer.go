package clientconfig

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
)

// RegistryBearer says how to authenticate to a schema registry with a bearer token.
type RegistryBearer struct {
	// Token is a fixed token. If it is empty, OAuth obtains one.
	Token string
	OAuth OAuth
	// LogicalCluster and IdentityPool are sent as headers, which Confluent Cloud requires.
	LogicalCluster, IdentityPool string
}

// readRegistryBearer returns nil if the registry needs no token.
func (p *Properties) readRegistryBearer(s *Settings) *RegistryBearer {
	get := func(key string) string { return p.get("schema.registry.bearer.auth." + key) }
	b := &RegistryBearer{LogicalCluster: get("logical.cluster"), IdentityPool: get("identity.pool.id")}
	source := get("credentials.source")
	switch strings.ToUpper(source) {
	case "", "STATIC_TOKEN":
		if b.Token = get("token"); b.Token == "" {
			return nil
		}
		return b
	case "SASL_OAUTHBEARER_INHERIT":
		b.OAuth = s.OAuth
		b.IdentityPool = cmp.Or(b.IdentityPool, s.OAuth.Grant.Extensions["identityPoolId"])
	case "OAUTHBEARER":
	default:
		p.fail(fmt.Errorf("bearer.auth.credentials.source %s: want STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT", quoteWord(source)))
		return nil
	}
	g := &b.OAuth.Grant
	g.URL, g.Scope = cmp.Or(get("issuer.endpoint.url"), g.URL), cmp.Or(get("scope"), g.Scope)
	g.Client, g.Secret = cmp.Or(get("client.id"), g.Client), cmp.Or(get("client.secret"), g.Secret)
	if !b.OAuth.canRequest() {
		p.fail(fmt.Errorf("bearer.auth.credentials.source %s: set bearer.auth.issuer.endpoint.url, .client.id and .client.secret", source))
	}
	return b
}

type bearerTransport struct {
	next   http.RoundTripper
	bearer *RegistryBearer
	tokens tokenCache
}

func (t *bearerTransport) RoundTrip(q *http.Request) (_ *http.Response, err error) {
	if q.Response != nil { // A redirect may lead to another host.
		return t.next.RoundTrip(q)
	}
	token := t.bearer.Token
	if token == "" {
		if token, err = t.tokens.token(q.Context()); err != nil {
			if q.Body != nil {
				q.Body.Close()
			}
			return nil, fmt.Errorf("get a token for the schema registry: %w", err)
		}
	}
	q = q.Clone(q.Context())
	q.Header.Set("Authorization", "Bearer "+token)
	for name, value := range map[string]string{"target-sr-cluster": t.bearer.LogicalCluster, "Confluent-Identity-Pool-Id": t.bearer.IdentityPool} {
		if value != "" {
			q.Header.Set(name, value)
		}
	}
	return t.next.RoundTrip(q)
}
