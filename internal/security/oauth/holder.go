package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/barnabas-log/barnabas/internal/config"
)

const (
	// leastRest is the minimum refresh interval. It protects an issuer that returns the same token until it
	// expires.
	leastRest = time.Second
	// readAgain is the longest interval between reads of a token file.
	readAgain = 10 * time.Second
)

// Holder keeps this node's token for inter-broker authentication. It refreshes the token ahead of time, so that a
// heartbeat that needs a new connection never waits for the issuer.
type Holder struct {
	settings *config.Grant
	now      func() time.Time
	tried    chan struct{} // Closed after the first attempt.
	held     atomic.Pointer[held]
}

// held is the latest token and the error of any failed refresh since.
type held struct {
	text, user string
	until      time.Time
	failed     error
}

// NewHolder returns a Holder that has no token until Run is called.
func NewHolder(s *config.Grant, now func() time.Time) *Holder {
	h := &Holder{settings: s, now: now, tried: make(chan struct{})}
	h.held.Store(new(held))
	return h
}

// Token returns an unexpired token or an error. It waits only for the first attempt to get one.
func (h *Holder) Token(ctx context.Context) (string, error) {
	select {
	case <-h.tried:
	case <-ctx.Done():
		return "", fmt.Errorf("tokens: the issuer has not answered: %w", ctx.Err())
	}
	t := h.held.Load()
	if !h.now().Before(t.until) {
		return "", fmt.Errorf("tokens: %w", cmp.Or(t.failed, errEnded))
	}
	return t.text, nil
}

var errEnded = errors.New("the token has ended")

// User returns the user of the latest token, or "" before the first.
func (h *Holder) User() string { return h.held.Load().user }

// Run refreshes the token until ctx ends, and calls failed for each failed attempt.
func (h *Holder) Run(ctx context.Context, failed func(error)) {
	s, tried := h.settings, sync.OnceFunc(func() { close(h.tried) })
	var backoff time.Duration
	for {
		rest, err := h.renew(ctx)
		if tried(); err != nil && ctx.Err() == nil {
			failed(err)
			backoff = max(min(max(2*backoff, s.Backoff), s.MaxBackoff), time.Millisecond)
			rest = backoff
		} else {
			backoff = 0
		}
		select {
		case <-time.After(rest):
		case <-ctx.Done():
			return
		}
	}
}

// renew gets a token and returns the time until the next refresh.
func (h *Holder) renew(ctx context.Context) (time.Duration, error) {
	next, err := h.next(ctx)
	if err != nil {
		old := *h.held.Load()
		old.failed = err
		h.held.Store(&old)
		return 0, err
	}
	h.held.Store(next)
	rest := max(time.Duration(float64(next.until.Sub(h.now()))*h.settings.Share), leastRest)
	if _, ok := fileOf(h.settings.URL); ok {
		rest = min(rest, readAgain)
	}
	return rest, nil
}

// next obtains and parses a new token. Verifying it is left to the peers that receive it.
func (h *Holder) next(ctx context.Context) (*held, error) {
	text, err := obtain(ctx, h.settings)
	if err != nil {
		return nil, err
	}
	var common jwt.Claims
	var all map[string]any
	token, err := jwt.ParseSigned(text, algorithms())
	if err != nil || token.UnsafeClaimsWithoutVerification(&common, &all) != nil {
		return nil, errors.New("the token is no JWT that public keys could prove") // The parser's error may quote the token.
	}
	user, _ := all[h.settings.UserClaim].(string)
	switch {
	case user == "" || common.Expiry == nil:
		return nil, fmt.Errorf("the token has no exp or no %s", h.settings.UserClaim)
	case !h.now().Before(common.Expiry.Time()):
		return nil, errEnded
	}
	return &held{text: text, user: user, until: common.Expiry.Time()}, nil
}

// obtain reads a token from a file or requests one with the client credentials grant (RFC 6749, 4.4).
func obtain(ctx context.Context, s *config.Grant) (string, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if s.Scope != "" {
		form.Set("scope", s.Scope)
	}
	token, _, err := RequestToken(ctx, s, form)
	return token, err
}
