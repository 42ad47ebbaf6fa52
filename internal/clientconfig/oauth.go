package clientconfig

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/security/oauth"
	"github.com/barnabas-log/barnabas/sasl"
)

// ErrNoToken means that the settings have neither a token nor a way to obtain one.
var ErrNoToken = errors.New("OAUTHBEARER requires a token")

// OAuth says how to obtain an OAUTHBEARER token.
type OAuth struct {
	// Grant has the token endpoint, the client credentials and the SASL extensions (KIP-768).
	Grant config.Grant
	// URLEncode encodes the client credentials as RFC 6749 requires. Kafka does so only if configured to.
	URLEncode bool
	// Assertion is a signed JWT that takes the place of the client secret. With JWTBearer it is the grant itself
	// (KIP-1139).
	Assertion Assertion
	JWTBearer bool
	// UnsecuredClaims are the claims of an unsigned token, which brokers accept only in development setups.
	UnsecuredClaims map[string]any
}

// Assertion is read from File, or is signed with the private key in KeyFile. It is part of [Portable], so its JSON must
// have no file names.
type Assertion struct {
	File, KeyFile string `json:"-"`
	// TemplateFile is JSON with further header fields and claims, under "header" and "payload".
	TemplateFile string `json:"-"`
	// Key and Template are used in place of those files.
	Key        []byte        `json:"key,omitempty"`
	Template   []byte        `json:"template,omitempty"`
	Passphrase string        `json:"passphrase,omitempty"`
	Issuer     string        `json:"issuer,omitempty"`
	Subject    string        `json:"subject,omitempty"`
	Audience   string        `json:"audience,omitempty"`
	Lifetime   time.Duration `json:"lifetimeNs"`
	NotBefore  time.Duration `json:"notBeforeNs"`
	IncludeID  bool          `json:"includeId,omitempty"`
}

// useJAAS fills in unset fields from the options of Kafka's or Strimzi's login module.
func (o *OAuth) useJAAS(options map[string]string) {
	g := &o.Grant
	g.URL = cmp.Or(g.URL, options["oauth.token.endpoint.uri"])
	g.Client = cmp.Or(g.Client, options["clientId"], options["oauth.client.id"])
	g.Secret = cmp.Or(g.Secret, options["clientSecret"], options["oauth.client.secret"])
	g.Scope = cmp.Or(g.Scope, options["scope"], options["oauth.scope"])
	g.Trust.Truststore = cmp.Or(g.Trust.Truststore, options["ssl.truststore.location"], options["oauth.ssl.truststore.location"])
	g.Trust.TruststorePassword = cmp.Or(g.Trust.TruststorePassword, options["ssl.truststore.password"], options["oauth.ssl.truststore.password"])
	g.Trust.Trusted = cmp.Or(g.Trust.Trusted, options["ssl.truststore.certificates"], options["oauth.ssl.truststore.certificates"])
	for name, value := range options {
		switch kind, key, _ := strings.Cut(name, "_"); kind {
		case "extension", "unsecuredLoginExtension":
			put(&g.Extensions, key, value)
		case "unsecuredLoginStringClaim":
			put[any](&o.UnsecuredClaims, key, value)
		case "unsecuredLoginNumberClaim":
			put[any](&o.UnsecuredClaims, key, json.Number(value))
		case "unsecuredLoginListClaim":
			if value != "" { // The first character is the separator.
				put[any](&o.UnsecuredClaims, key, strings.Split(value[1:], value[:1]))
			}
		}
	}
}

func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

func (o *OAuth) hasAssertion() bool {
	return o.Assertion.File != "" || o.Assertion.KeyFile != "" || o.Assertion.Key != nil
}

// canRequest reports whether the settings are enough to get a token from the endpoint.
func (o *OAuth) canRequest() bool {
	return strings.HasPrefix(o.Grant.URL, "file:") || o.Grant.URL != "" && (o.hasAssertion() || o.Grant.Client != "" && o.Grant.Secret != "")
}

func (s *Settings) oauthMechanism() (sasl.Mechanism, error) {
	o := &s.OAuth
	if s.Token == "" && s.getenv("BARNABAS_TOKEN") == "" && !o.canRequest() && o.UnsecuredClaims == nil {
		if err := s.useJAASFile(); err != nil {
			return nil, err
		}
	}
	var token func(context.Context) (string, error)
	switch fixed := cmp.Or(s.Token, s.getenv("BARNABAS_TOKEN")); {
	case s.Token != "" || fixed != "" && !o.canRequest(): // The variable may be left over from another cluster.
		token = func(context.Context) (string, error) { return fixed, nil }
	case o.canRequest():
		token = (&tokenCache{oauth: o}).token
	case o.Grant.URL != "":
		return nil, misuse.Errorf("OAUTHBEARER has a token endpoint but no client credentials: set sasl.oauthbearer.client.credentials.client.id and .secret")
	case o.UnsecuredClaims != nil:
		token = o.unsecuredToken
	default:
		return nil, misuse.Errorf("%w: set BARNABAS_TOKEN, or sasl.oauthbearer.token.endpoint.url with client credentials", ErrNoToken)
	}
	return sasl.OAuthBearer(token, o.Grant.Extensions), nil
}

// unsecuredToken returns an unsigned JWT (RFC 7519, section 6).
func (o *OAuth) unsecuredToken(context.Context) (string, error) {
	claims := map[string]any{"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, o.UnsecuredClaims)
	payload, err := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
}

// tokenCache shares a token among the connections of a command, because issuers limit their request rate.
type tokenCache struct {
	oauth   *OAuth
	mu      sync.Mutex // Held during a request, so that concurrent connections wait for the same token.
	current string
	renewAt time.Time
}

// unknownLifetime is assumed for a token from a file, or from an issuer that omits expires_in.
const unknownLifetime = 10 * time.Second

func (c *tokenCache) token(ctx context.Context) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.renewAt) {
		token, lifetime, err := c.oauth.request(ctx)
		if err != nil {
			return "", err
		}
		// Connections are reopened at 90% of their token's lifetime, and must get a new token then.
		c.current, c.renewAt = token, now.Add(cmp.Or(lifetime, unknownLifetime)/2)
	}
	return c.current, nil
}

func (o *OAuth) request(ctx context.Context) (token string, lifetime time.Duration, err error) {
	grant, form := o.Grant, url.Values{"grant_type": {"client_credentials"}}
	if grant.Scope != "" {
		form.Set("scope", grant.Scope)
	}
	if o.URLEncode {
		grant.Client, grant.Secret = url.QueryEscape(grant.Client), url.QueryEscape(grant.Secret)
	}
	if !o.hasAssertion() {
		return oauth.RequestToken(ctx, &grant, form)
	}
	assertion, err := o.Assertion.create(time.Now())
	if err != nil {
		return "", 0, fmt.Errorf("create the assertion: %w", err)
	}
	grant.Secret = ""
	if o.JWTBearer { // RFC 7523, section 2.1
		form.Set("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
		form.Set("assertion", assertion)
	} else { // Section 2.2
		form.Set("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer")
		form.Set("client_assertion", assertion)
		if o.Grant.Client != "" {
			form.Set("client_id", o.Grant.Client)
		}
	}
	return oauth.RequestToken(ctx, &grant, form)
}

func (a *Assertion) create(now time.Time) (string, error) {
	if a.File != "" {
		text, err := inputfile.ReadText(a.File, inputfile.Secret)
		return strings.TrimSpace(text), err
	}
	template := struct {
		Header  map[jose.HeaderKey]any
		Payload map[string]any
	}{Payload: map[string]any{}}
	if a.TemplateFile != "" || a.Template != nil {
		text, err := fileOr(a.TemplateFile, a.Template)
		if err == nil {
			err = json.Unmarshal(text, &template)
		}
		if err != nil {
			return "", fmt.Errorf("%s: %w", a.TemplateFile, err)
		}
	}
	key, err := a.signingKey()
	if err != nil {
		return "", fmt.Errorf("%s: %w", a.KeyFile, err)
	}
	delete(template.Header, "alg") // The algorithm is derived from the key.
	signer, err := jose.NewSigner(key, (&jose.SignerOptions{ExtraHeaders: template.Header}).WithType("JWT"))
	if err != nil {
		return "", err
	}
	claims := jwt.Claims{Issuer: a.Issuer, Subject: a.Subject}
	if a.Audience != "" {
		claims.Audience = jwt.Audience{a.Audience}
	}
	times := jwt.Claims{IssuedAt: jwt.NewNumericDate(now), Expiry: jwt.NewNumericDate(now.Add(a.Lifetime)), NotBefore: jwt.NewNumericDate(now.Add(-a.NotBefore))}
	if a.IncludeID {
		times.ID = rand.Text()
	}
	return jwt.Signed(signer).Claims(claims).Claims(template.Payload).Claims(times).Serialize() // Later claims take precedence.
}

func (a *Assertion) signingKey() (jose.SigningKey, error) {
	text, err := fileOr(a.KeyFile, a.Key)
	if err != nil {
		return jose.SigningKey{}, err
	}
	key, err := keystore.ReadPrivateKey(text, a.Passphrase)
	if _, isRSA := key.(*rsa.PrivateKey); isRSA {
		return jose.SigningKey{Algorithm: jose.RS256, Key: key}, err
	}
	return jose.SigningKey{Algorithm: jose.ES256, Key: key}, err
}
