package crowd

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/sasl"
)

func (c *Conn) authenticate(ctx context.Context, m sasl.Mechanism) error {
	r, err := c.Request(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: m.Name()})
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(r.(*kmsg.SASLHandshakeResponse).ErrorCode); err != nil {
		return err
	}
	exchange, err := m.Begin(ctx)
	if err != nil {
		return err
	}
	for challenge := []byte(nil); ; {
		message, done, err := exchange.Next(challenge)
		if done || err != nil {
			return err
		}
		if r, err = c.Request(&kmsg.SASLAuthenticateRequest{Version: 2, SASLAuthBytes: message}); err != nil {
			return err
		}
		response := r.(*kmsg.SASLAuthenticateResponse)
		if err := kerr.ErrorForCode(response.ErrorCode); err != nil {
			return err
		}
		challenge = response.SASLAuthBytes
	}
}

// Scram returns a SCRAM-SHA-256 client that derives the salted password only once. Deriving it for every connection would
// cost more than the broker's whole part. It does not verify the broker.
func Scram(user, password string) sasl.Mechanism { return &cachedScram{user: user, password: password} }

type cachedScram struct {
	user, password string
	derive         sync.Once
	salted         []byte
}

// Name implements [sasl.Mechanism].
func (*cachedScram) Name() string { return "SCRAM-SHA-256" }

// Begin implements [sasl.Mechanism].
func (s *cachedScram) Begin(context.Context) (sasl.Exchange, error) { return s, nil }

// Next implements [sasl.Exchange].
func (s *cachedScram) Next(text []byte) (_ []byte, done bool, err error) {
	first := "n=" + s.user + ",r=crowd"
	if len(text) == 0 {
		return []byte("n,," + first), false, nil
	}
	if text[0] == 'v' {
		return nil, true, nil
	}
	nonce, salt64, rounds := "", "", 0
	if _, err := fmt.Sscanf(strings.ReplaceAll(string(text), ",", " "), "r=%s s=%s i=%d", &nonce, &salt64, &rounds); err != nil {
		return nil, false, err
	}
	s.derive.Do(func() {
		salt, _ := base64.StdEncoding.DecodeString(salt64) // A malformed salt makes the authentication fail.
		s.salted, err = pbkdf2.Key(sha256.New, s.password, salt, rounds, sha256.Size)
	})
	mac := func(key []byte, text string) []byte {
		m := hmac.New(sha256.New, key)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	key, last := mac(s.salted, "Client Key"), "c=biws,r="+nonce
	stored := sha256.Sum256(key)
	subtle.XORBytes(key, key, mac(stored[:], first+","+string(text)+","+last))
	return []byte(last + ",p=" + base64.StdEncoding.EncodeToString(key)), false, err
}
