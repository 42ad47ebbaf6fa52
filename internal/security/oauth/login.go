package oauth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/barnabas-log/barnabas/internal/config"
)

// maxLoginUserBytes is the limit that OpenID Connect sets for the claim sub.
const maxLoginUserBytes = 255

// Login identifies the user of a browser by OpenID Connect's authorization code flow, with PKCE (RFC 7636).
type Login struct {
	settings config.OIDC
	client   *http.Client
	provider atomic.Pointer[oidc.Provider] // Discovered on first use, so that a node starts while the issuer is down.
}

// NewLogin returns a Login without contacting the issuer.
func NewLogin(s config.OIDC) *Login {
	return &Login{settings: s, client: &http.Client{Timeout: requestTimeout, Transport: boundedTransport{}}}
}

type boundedTransport struct{}

func (boundedTransport) RoundTrip(q *http.Request) (*http.Response, error) {
	r, err := http.DefaultTransport.RoundTrip(q)
	if err == nil {
		r.Body = http.MaxBytesReader(nil, r.Body, maxResponseBytes)
	}
	return r, err
}

// Attempt is one login. Only its browser keeps the secret, so unfinished logins cost the node nothing.
type Attempt struct {
	// Secret is the PKCE verifier, from which the state and the nonce are derived.
	Secret      string
	CallbackURL string
}

// NewAttempt returns an Attempt with a random secret.
func NewAttempt(callbackURL string) Attempt { return Attempt{oauth2.GenerateVerifier(), callbackURL} }

// State is the parameter that the issuer must return to the callback.
func (a Attempt) State() string { return oauth2.S256ChallengeFromVerifier("state " + a.Secret) }

func (a Attempt) nonce() string { return oauth2.S256ChallengeFromVerifier("nonce " + a.Secret) }

func (l *Login) discover(ctx context.Context, a Attempt) (*oauth2.Config, error) {
	s := &l.settings
	if l.provider.Load() == nil {
		p, err := oidc.NewProvider(oidc.ClientContext(ctx, l.client), s.IssuerURL)
		if err != nil {
			return nil, fmt.Errorf("oauth: discovery of %s: %.300v", s.IssuerURL, err)
		}
		l.provider.Store(p)
	}
	return &oauth2.Config{
		ClientID: s.ClientID, ClientSecret: s.ClientSecret, Endpoint: l.provider.Load().Endpoint(), RedirectURL: a.CallbackURL,
		Scopes: []string{oidc.ScopeOpenID, "profile", "email"},
	}, nil
}

// Begin returns the URL of the issuer's login page.
func (l *Login) Begin(ctx context.Context, a Attempt) (string, error) {
	flow, err := l.discover(ctx, a)
	if err != nil {
		return "", err
	}
	return flow.AuthCodeURL(a.State(), oidc.Nonce(a.nonce()), oauth2.S256ChallengeOption(a.Secret)), nil
}

// Finish redeems an authorization code, and returns the user that the ID token names. The error is for the log.
func (l *Login) Finish(ctx context.Context, a Attempt, code string) (user string, err error) {
	flow, err := l.discover(ctx, a)
	if err != nil {
		return "", err
	}
	tokens, err := flow.Exchange(oidc.ClientContext(ctx, l.client), code, oauth2.VerifierOption(a.Secret))
	if rejection, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // The rest of the response may echo a secret.
		return "", fmt.Errorf("oauth: the issuer rejected the code: %s %.40s", rejection.Response.Status, rejection.ErrorCode)
	} else if err != nil {
		return "", fmt.Errorf("oauth: %w", err)
	}
	text, _ := tokens.Extra("id_token").(string)
	token, err := l.provider.Load().Verifier(&oidc.Config{ClientID: l.settings.ClientID}).Verify(ctx, text)
	var claims map[string]any
	if err == nil {
		err = token.Claims(&claims)
	}
	claim := l.settings.UserClaim
	switch user, _ = claims[claim].(string); {
	case err != nil:
		return "", fmt.Errorf("oauth: the ID token is invalid: %w", err)
	case token.Nonce != a.nonce():
		return "", errors.New("oauth: the ID token belongs to another login")
	case strings.TrimSpace(user) == "" || len(user) > maxLoginUserBytes:
		return "", fmt.Errorf("oauth: the ID token's claim %s is missing or too long", claim)
	case claim == "email" && claims["email_verified"] != true: // Some issuers let users enter any address.
		return "", fmt.Errorf("oauth: the issuer has not verified the email address %q", user)
	}
	return user, nil
}
