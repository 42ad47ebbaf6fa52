package kafkaapi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/security/oauth"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/wire"
)

// authTimeout is how long a client may take to authenticate.
const authTimeout = 30 * time.Second

var errUnknownClient = errors.New("api: the client has not authenticated")

// saslState is a connection's SASL authentication state. Only Handle uses it.
type saslState struct {
	settings         *config.SASL
	users            authn.Users
	began            time.Time
	mechanism        string          // The mechanism of the last SASL handshake.
	exchange         *authn.Exchange // Nil unless a SASL exchange is in progress.
	authenticated    bool
	reauthenticateBy time.Time // When the client must re-authenticate; zero means never.
	failed           bool      // The next request ends the connection.
	rawToken         bool      // The next frame is a raw SASL token, not a request.
	// sentVersions says that an ApiVersions request has succeeded.
	sentVersions bool
}

// newSASLState restricts a connection to SASL authentication.
func (a *API) newSASLState(c *listener.Conn, name string) *saslState {
	image := a.opts.Metadata.Image()
	l := &saslState{settings: a.configs.In(image).SASL(name), began: a.opts.Now()}
	l.users = authn.Users{
		Plain: l.settings.Plain, Secret: a.secret, Cluster: a.opts.ClusterID,
		Scram: a.scramKeysOf, DelegationToken: a.delegationToken, ForEachScramUser: a.eachScramUser,
	}
	c.LimitUnauthenticated(l.settings.MaxBytes, authTimeout)
	return l
}

// eachScramUser calls each for every user of a mechanism.
func (a *API) eachScramUser(mechanism string, each func(user string, k authn.Keys)) {
	a.opts.Metadata.Image().ScramCredentials(scramNumber(mechanism), func(k *wire.UserScramCredentialRecord) {
		each(k.Name, authn.Keys{Salt: k.Salt, StoredKey: k.StoredKey, ServerKey: k.ServerKey, Iterations: int(k.Iterations)})
	})
}

// scramKeysOf scans all users even after a match, so that timing does not reveal whether the user exists.
func (a *API) scramKeysOf(mechanism, user string) (keys authn.Keys, found bool) {
	a.eachScramUser(mechanism, func(name string, k authn.Keys) {
		if name == user {
			keys, found = k, true
		}
	})
	return keys, found
}

// delegationToken returns the secret, owner and expiry time of a valid delegation token.
func (a *API) delegationToken(id string) (secret []byte, owner string, until time.Time) {
	t := a.opts.Metadata.Image().Token(id)
	if t == nil || a.opts.Config.TokenKey == "" || t.ExpirationTimestamp <= a.opts.Now().UnixMilli() {
		return nil, "", until
	}
	return a.tokenSecret(id), strings.TrimPrefix(t.Owner, "User:"), time.UnixMilli(t.ExpirationTimestamp)
}

// scramNumber returns a mechanism's number in the metadata log.
func scramNumber(mechanism string) int8 {
	if mechanism == authn.ScramSHA512 {
		return metadata.ScramSHA512
	}
	return metadata.ScramSHA256
}

// tokenValidator returns the function that validates a listener's OAUTHBEARER tokens, or nil if it accepts none.
func (a *API) tokenValidator(ctx context.Context, listener string, s *config.Tokens) func(string) (string, time.Time, error) {
	if s == nil {
		return nil
	}
	validator := a.validatorFor(listener, s)
	return func(text string) (string, time.Time, error) { return validator.User(ctx, text) }
}

// PrefetchIssuerKeys loads the token issuer's keys for each listener that accepts OAUTHBEARER.
func (a *API) PrefetchIssuerKeys(ctx context.Context) {
	c := a.configs.In(a.opts.Metadata.Image())
	for _, l := range c.AllListeners() {
		if s := c.SASL(l.Name).Tokens; s != nil && l.Authenticated() {
			a.validatorFor(l.Name, s).Prefetch(ctx)
		}
	}
}

// validatorFor returns a listener's token validator, which keeps its cached keys.
func (a *API) validatorFor(listener string, s *config.Tokens) *oauth.Validator {
	fresh := &issuer{s, oauth.New(s, a.opts.Now, a.opts.Log)}
	known, _ := a.tokens.LoadOrStore(listener, fresh)
	if !reflect.DeepEqual(known.(*issuer).settings, s) { // The settings changed, so the previous issuer's keys no longer apply.
		a.tokens.CompareAndSwap(listener, known, fresh)
		known = fresh
	}
	return known.(*issuer).validator
}

// issuer is a listener's token validator and its settings.
type issuer struct {
	settings  *config.Tokens
	validator *oauth.Validator
}

func newSecret() []byte { return []byte(rand.Text()) }

var errSessionExpired = errors.New("the SASL session has expired, and the client has not re-authenticated")

// rejection returns why admits has rejected a request.
func (l *saslState) rejection() error {
	if l.authenticated && !l.failed {
		return errSessionExpired
	}
	return errUnknownClient
}

// admits reports whether a request is allowed in the current authentication state.
func (l *saslState) admits(k wire.Key, now time.Time) bool {
	switch {
	case l.failed || !l.authenticated && now.Sub(l.began) > authTimeout:
		return false
	case k == wire.ApiVersionsKey, k == wire.SaslHandshakeKey, k == wire.SaslAuthenticateKey:
		return true
	}
	return l.authenticated && (l.reauthenticateBy.IsZero() || now.Before(l.reauthenticateBy))
}

// saslHandshake starts SASL authentication. An authenticated client may re-authenticate if its session has a
// lifetime (KIP-368).
func (s *session) saslHandshake(c *call, q *wire.SaslHandshakeRequest) wire.Response {
	r, l := wire.NewSaslHandshakeResponse(), s.sasl
	if l == nil || l.authenticated && l.reauthenticateBy.IsZero() {
		r.ErrorCode = int16(wire.IllegalSaslState)
		return r
	}
	if l.exchange != nil { // Allowing a new handshake during an exchange would let a client try many tokens without the failure delay.
		l.failed, r.ErrorCode = true, int16(wire.IllegalSaslState)
		return r
	}
	l.settings = s.configs.In(s.opts.Metadata.Image()).SASL(s.listener) // A password may have changed since the last authentication.
	l.users.Plain, l.users.Token = l.settings.Plain, s.tokenValidator(s.ctx, s.listener, l.settings.Tokens)
	r.Mechanisms = l.settings.Mechanisms
	if !slices.Contains(l.settings.Mechanisms, q.Mechanism) {
		l.failed, r.ErrorCode = true, int16(wire.UnsupportedSaslMechanism)
		return r
	}
	if l.authenticated && q.Mechanism != l.mechanism { // Kafka also returns no error and closes the connection.
		l.failed = true
		return r
	}
	var err error
	l.mechanism = strings.Clone(q.Mechanism)
	if l.exchange, err = l.users.Begin(l.mechanism); err != nil {
		l.failed, r.ErrorCode = true, int16(wire.UnsupportedSaslMechanism)
	}
	l.rawToken = err == nil && c.Version == 0
	return r
}

// authenticateRaw is saslAuthenticate for old clients, which send raw SASL tokens (KIP-43).
func (s *session) authenticateRaw(words []byte, a *listener.Response) {
	q := wire.NewSaslAuthenticateRequest()
	q.AuthBytes = words
	r := s.saslAuthenticate(new(call), q).(*wire.SaslAuthenticateResponse)
	if r.ErrorCode != 0 { // The raw protocol cannot carry an error.
		a.Hangup()
		return
	}
	s.sasl.rawToken = s.sasl.exchange != nil
	out, start := wire.BeginFrame(a.Buffer())
	a.Send(wire.EndFrame(append(out, r.AuthBytes...), start))
}

func (s *session) saslAuthenticate(c *call, q *wire.SaslAuthenticateRequest) wire.Response {
	r, l := wire.NewSaslAuthenticateResponse(), s.sasl
	r.AuthBytes = []byte{}
	if l == nil || l.authenticated && l.exchange == nil {
		r.ErrorCode, r.ErrorMessage = int16(wire.IllegalSaslState), new("SaslAuthenticate request received after successful authentication")
		return r
	}
	if l.exchange == nil {
		l.failed, r.ErrorCode, r.ErrorMessage = true, int16(wire.IllegalSaslState), new("SaslAuthenticate request received before a handshake")
		return r
	}
	resp, done, err := l.exchange.Next(q.AuthBytes)
	if done && checkUser(l.exchange.User()) != nil {
		err = &authn.AuthError{Message: "Authentication failed: the user name is not allowed"}
	}
	if done && l.authenticated && l.exchange.User() != s.user {
		err = &authn.AuthError{Message: "Authentication failed: another user than before"}
	}
	if err != nil {
		s.failAuthentication(err, r)
		return r
	}
	r.AuthBytes = append(r.AuthBytes, resp...)
	if cause := l.exchange.FailureCause(); cause != nil && s.logLimit.allow() { // Log the cause now, because the client gets less detail and may never send another message.
		s.opts.Log.Warn("OAUTHBEARER token rejected", "peer", s.conn.RemoteAddr(), "err", cause)
	}
	if !done {
		return r
	}
	ends := l.exchange.Expiry()
	if !l.authenticated {
		l.authenticated, s.user = true, strings.Clone(l.exchange.User())
		s.conn.LimitUnauthenticated(0, 0)
	}
	s.byToken, l.exchange = l.exchange.ByToken(), nil // A client that re-authenticates with a token must not create tokens.
	l.reauthenticateBy = time.Time{}
	lifetime := l.settings.SessionLifetime[l.mechanism]
	if left := ends.Sub(s.opts.Now()); !ends.IsZero() && (lifetime <= 0 || left < lifetime) {
		lifetime = max(left, time.Millisecond)
	}
	if lifetime > 0 {
		l.reauthenticateBy = s.opts.Now().Add(lifetime)
		if c.Version >= 1 { // Older clients do not learn the lifetime, and reconnect.
			r.SessionLifetimeMs = lifetime.Milliseconds()
		}
	}
	return r
}

// principalMappingOf returns a function that gives a listener's current principal mapping rules. The rules are nil on
// listeners where certificates do not determine the principal.
func (a *API) principalMappingOf(by config.Listener) func() keystore.PrincipalMapper {
	if !by.Encrypted() || by.Authenticated() {
		return func() keystore.PrincipalMapper { return nil }
	}
	type parsed struct {
		of    *config.Broker
		names keystore.PrincipalMapper
	}
	var last atomic.Pointer[parsed]
	return func() keystore.PrincipalMapper {
		now := a.configs.In(a.opts.Metadata.Image())
		if p := last.Load(); p != nil && p.of == now {
			return p.names
		}
		names, err := keystore.ParsePrincipalRules(now.TLS(by.Name).PrincipalRules)
		if err != nil { // If the dynamic rules are invalid, the listener uses the static configuration.
			names, _ = keystore.ParsePrincipalRules(a.opts.Config.TLS(by.Name).PrincipalRules)
		}
		last.Store(&parsed{now, names})
		return names
	}
}

// identify derives the principal from the client certificate, if there is one. The certificate is available once
// the first request has arrived.
func (s *session) identify() bool {
	names := s.names
	s.names = nil
	shown := s.conn.Certificate()
	if shown == nil {
		return true
	}
	user, err := names.Principal(shown)
	if err == nil {
		err = checkUser(user)
	}
	if err != nil {
		if s.logLimit.allow() {
			s.opts.Log.Warn("cannot determine the client's principal, closing the connection", "peer", s.conn.RemoteAddr(), "err", err)
		}
		return false
	}
	s.user = user
	return true
}

// failAuthentication fails authentication after a delay, to slow down password guessing.
func (s *session) failAuthentication(err error, r *wire.SaslAuthenticateResponse) {
	s.sasl.failed, s.sasl.exchange = true, nil
	s.stats.FailedAuthentications.Add(1)
	select {
	case <-time.After(s.sasl.settings.FailureDelay):
	case <-s.ctx.Done():
	}
	if s.logLimit.allow() {
		s.opts.Log.Warn("SASL authentication failed", "peer", s.conn.RemoteAddr(), "err", err)
	}
	r.ErrorCode, r.ErrorMessage = int16(wire.SaslAuthenticationFailed), truncateMessage(err.Error())
}

// maxUser is the maximum length of a user name in bytes.
const maxUser = 4096

// checkUser rejects user names that could not be forwarded between nodes.
func checkUser(name string) error {
	if name == "" || len(name) > maxUser {
		return fmt.Errorf("api: the principal name is empty or too long: %d bytes", len(name))
	}
	return nil
}

// principal serializes a user for forwarding, as version 0 of Kafka's DefaultPrincipalData.
func principal(user string, byToken bool) []byte {
	p := wire.NewDefaultPrincipalData()
	p.Type, p.Name, p.TokenAuthenticated = "User", user, byToken
	b, _ := p.AppendTo(wire.AppendInt16(nil, 0), 0) // Encoding cannot fail for a user that checkUser accepted.
	return b
}

// userOf parses a principal serialized by principal or by a Kafka node. It returns false if that is not a user.
func userOf(b []byte) (user string, byToken, ok bool) {
	r, p := wire.NewReader(b), wire.NewDefaultPrincipalData()
	if version := r.Int16(); version != 0 || p.ReadFrom(r, 0) != nil || p.Type != "User" || p.Name == "" {
		return "", false, false
	}
	return strings.Clone(p.Name), p.TokenAuthenticated, true
}
