// Package oauth tells whose a token is, by the keys of who gives tokens out (OAUTHBEARER, KIP-768), and gets this
// node its own. It never knows by which connection a token goes, or what its user may do.
package oauth

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/barnabas-log/barnabas/internal/config"
)

const (
	// maxAnswer bounds what an issuer may say.
	maxAnswer = 1 << 20
	// patience is how long it may take to say it: logins wait.
	patience = 10 * time.Second
	// askAgain is how long an issuer is left alone that did not answer, or lacked a key.
	askAgain = 10 * time.Second
)

// Judge knows the keys of one issuer.
type Judge struct {
	settings *config.Tokens
	now      func() time.Time

	mu     sync.Mutex
	keys   jose.JSONWebKeySet
	loaded time.Time     // When keys came last.
	asked  time.Time     // When they were asked for last.
	asking chan struct{} // Closed when the issuer has answered; nil while nobody asks.
	failed error
}

// New returns a Judge that asks for keys when it is first needed.
func New(s *config.Tokens, now func() time.Time) *Judge { return &Judge{settings: s, now: now} }

// algorithms are those by which nobody can sign who only knows the issuer's public keys.
func algorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}
}

// User tells whose a token is, and until when. The error is for the log, and not for who has shown it.
func (j *Judge) User(ctx context.Context, text string) (user string, until time.Time, err error) {
	token, err := jwt.ParseSigned(text, algorithms())
	if err != nil || len(token.Headers) == 0 {
		return "", until, fmt.Errorf("tokens: no token: %w", err)
	}
	keys, err := j.keysFor(ctx, token.Headers[0].KeyID)
	if err != nil {
		return "", until, err
	}
	var common jwt.Claims
	var all map[string]any
	for _, k := range keys {
		if err = token.Claims(k.Key, &all); err == nil {
			err = token.Claims(k.Key, &common)
			break
		}
	}
	if err != nil {
		return "", until, fmt.Errorf("tokens: not signed by the issuer, or no claims: %w", err)
	}
	s := j.settings
	switch {
	case common.Expiry == nil, common.IssuedAt == nil:
		return "", until, errors.New("tokens: it has no exp or no iat")
	case s.Issuer != "" && common.Issuer != s.Issuer:
		return "", until, fmt.Errorf("tokens: issuer %q, want %q", common.Issuer, s.Issuer)
	}
	if err := common.ValidateWithLeeway(jwt.Expected{AnyAudience: s.Audiences, Time: j.now()}, s.Skew); err != nil {
		return "", until, fmt.Errorf("tokens: %w", err)
	}
	if user, _ = all[s.UserClaim].(string); strings.TrimSpace(user) == "" {
		return "", until, fmt.Errorf("tokens: it has no %s", s.UserClaim)
	}
	return user, common.Expiry.Time(), nil
}

// keysFor are the keys that may have signed a token. They are asked for anew when they are old, or one is missing:
// issuers change them. Who finds that out asks, and nobody else waits for it who has a key.
func (j *Judge) keysFor(ctx context.Context, id string) ([]jose.JSONWebKey, error) {
	found, mine, others := j.look(id)
	switch {
	case mine:
		keys, err := load(ctx, j.settings)
		j.take(keys, err)
	case len(found) > 0:
		return found, nil
	case others != nil:
		select {
		case <-others:
		case <-ctx.Done():
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	found = j.pick(id)
	switch {
	case len(found) > 0:
		return found, nil // Also old ones, if there are no others to be had.
	case j.failed != nil:
		return nil, fmt.Errorf("tokens: keys: %w", j.failed)
	}
	return nil, fmt.Errorf("tokens: the issuer has no key %q", id)
}

// pick returns the keys of an id, all without one. Caller holds mu.
func (j *Judge) pick(id string) []jose.JSONWebKey {
	if id == "" {
		return j.keys.Keys
	}
	return j.keys.Key(id)
}

// look returns what is known, whether the caller is to ask the issuer, and what is closed when others have.
func (j *Judge) look(id string) (found []jose.JSONWebKey, mine bool, others chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	found = j.pick(id)
	now := j.now()
	if wanted := len(found) == 0 || now.Sub(j.loaded) >= j.settings.Refresh; wanted && j.asking == nil && now.Sub(j.asked) >= askAgain {
		j.asking = make(chan struct{})
		return found, true, nil
	}
	return found, false, j.asking
}

// take notes what an issuer has said.
func (j *Judge) take(keys *jose.JSONWebKeySet, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failed = err; err == nil {
		j.keys, j.loaded = *keys, j.now()
	}
	j.asked = j.now()
	close(j.asking)
	j.asking = nil
}

// load reads keys from a file, or asks for them.
func load(ctx context.Context, s *config.Tokens) (*jose.JSONWebKeySet, error) {
	text, err := get(ctx, s.KeysURL, &s.Trust)
	if err != nil {
		return nil, err
	}
	return parseKeys(text)
}
