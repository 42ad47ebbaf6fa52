// Package sasl implements the client side of the PLAIN, SCRAM and OAUTHBEARER mechanisms. Package conn sends its
// messages.
package sasl

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Mechanism is a SASL mechanism with its credentials. Printing it reveals no secret.
type Mechanism interface {
	// Name returns the mechanism's name, such as "SCRAM-SHA-512".
	Name() string
	// Begin starts an exchange. Each connection needs its own.
	Begin(ctx context.Context) (Exchange, error)
}

// Exchange is one authentication.
type Exchange interface {
	// Next returns the response to the broker's last message, which is nil on the first call. If done is set, only
	// the broker's acceptance is outstanding. An error means that the broker rejected the client or failed to prove
	// its own identity.
	Next(challenge []byte) (response []byte, done bool, err error)
}

type mechanism struct {
	name  string
	begin func(ctx context.Context) (Exchange, error)
}

func (m *mechanism) Name() string                                { return m.name }
func (m *mechanism) Begin(ctx context.Context) (Exchange, error) { return m.begin(ctx) }

// String returns only the name, to keep secrets out of logs.
func (m *mechanism) String() string { return m.name }

// exchangeFunc adapts a function to Exchange.
type exchangeFunc func(challenge []byte) ([]byte, bool, error)

func (f exchangeFunc) Next(challenge []byte) ([]byte, bool, error) { return f(challenge) }

// Plain sends the user name and password in clear text. Use it only with TLS.
func Plain(user, password string) Mechanism {
	return &mechanism{"PLAIN", func(context.Context) (Exchange, error) {
		return exchangeFunc(func([]byte) ([]byte, bool, error) { return []byte("\x00" + user + "\x00" + password), true, nil }), nil
	}}
}

// OAuthBearer authenticates with an OAuth token (RFC 7628) and optional SASL extensions. token is called for each
// connection, so it can renew the token.
func OAuthBearer(token func(ctx context.Context) (string, error), extensions map[string]string) Mechanism {
	return &mechanism{"OAUTHBEARER", func(ctx context.Context) (Exchange, error) {
		t, err := token(ctx)
		if err != nil {
			return nil, fmt.Errorf("sasl: token: %w", err)
		}
		var message strings.Builder
		message.WriteString("n,,\x01auth=Bearer " + t + "\x01")
		for _, key := range slices.Sorted(maps.Keys(extensions)) {
			message.WriteString(key + "=" + extensions[key] + "\x01")
		}
		message.WriteString("\x01")
		return exchangeFunc(func(challenge []byte) ([]byte, bool, error) {
			if len(challenge) > 0 { // The broker sends a message only on failure.
				return nil, false, errors.New("sasl: the broker rejected the token: " + string(challenge))
			}
			return []byte(message.String()), true, nil
		}), nil
	}}
}
