package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// ErrAuthentication says that the broker did not believe who we are.
var ErrAuthentication = errors.New("conn: authentication failed")

// errRetired ends a session whose authentication runs out. Its requests are answered; others
// take the next one.
var errRetired = errors.New("conn: the session has ended")

// dial opens a connection, with TLS if that is wanted.
func (c *Conn) dial(ctx context.Context) (net.Conn, error) {
	nc, err := c.opts.Dial(ctx, c.address)
	if err != nil || c.opts.TLS == nil {
		return nc, err
	}
	config := c.opts.TLS
	if config.ServerName == "" { // Proxies route by the server name (SNI), so it is sent even if it is not verified.
		host, _, err := net.SplitHostPort(c.address)
		if err != nil && !config.InsecureSkipVerify {
			return nil, errors.Join(err, nc.Close())
		}
		config = config.Clone()
		config.ServerName = host
	}
	secure := tls.Client(nc, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		if errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w; the broker may not speak it there", err)
		}
		return nil, errors.Join(fmt.Errorf("TLS: %w", err), nc.Close())
	}
	return secure, nil
}

// hangUp closes a connection of which nothing is left to be lost. TLS would say farewell, and wait five seconds
// for a broker that takes nothing any more; requests have sizes, and need none.
func hangUp(nc net.Conn) {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// authenticate proves who we are, if the program says how (KIP-43, KIP-152).
func (s *session) authenticate(ctx context.Context) error {
	m := s.opts.SASL
	if m == nil {
		return nil
	}
	hello := wire.NewSaslHandshakeRequest()
	hello.Mechanism = m.Name()
	agreed := wire.NewSaslHandshakeResponse()
	if err := s.exchange(ctx, hello, 1, agreed); err != nil {
		return err
	}
	if code := wire.ErrorCode(agreed.ErrorCode); code != wire.None {
		return fmt.Errorf("%w: %w: the broker knows %v, not %s", ErrAuthentication, code, agreed.Mechanisms, m.Name())
	}
	talk, err := m.Begin(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrAuthentication, err)
	}
	_, newest, err := s.spoken(wire.SaslAuthenticateKey)
	if err != nil {
		return err
	}
	var said []byte
	for began := time.Now(); ; {
		words, done, err := talk.Next(said)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrAuthentication, err)
		}
		if done && len(words) == 0 { // The broker has proved itself with its last words.
			return nil
		}
		req, resp := wire.NewSaslAuthenticateRequest(), wire.NewSaslAuthenticateResponse()
		req.AuthBytes = words
		if err := s.exchange(ctx, req, newest, resp); err != nil {
			return err
		}
		if code := wire.ErrorCode(resp.ErrorCode); code != wire.None {
			return fmt.Errorf("%w: %w", ErrAuthentication, refusal(code, resp.ErrorMessage))
		}
		if resp.SessionLifetimeMs > 0 {
			s.expires = began.Add(time.Duration(resp.SessionLifetimeMs) * time.Millisecond * 9 / 10)
		}
		if said = resp.AuthBytes; done && len(said) == 0 { // With words it refuses a token, or proves itself.
			return nil
		}
	}
}

func refusal(code wire.ErrorCode, message *string) error {
	if message != nil && *message != "" {
		return fmt.Errorf("%w: %s", code, *message)
	}
	return code
}

// expired reports that the broker is about to ask again who we are (KIP-368).
func (s *session) expired() bool { return !s.expires.IsZero() && time.Now().After(s.expires) }

// retirePatience is how long the last answers of a session may take.
const retirePatience = time.Minute

// retireLocked ends a session when all that was sent is answered. Until then nothing more is
// sent, so that the order stays.
func (c *Conn) retireLocked() {
	old, making := c.mu.session, make(chan struct{})
	c.mu.session, c.mu.old, c.mu.making = nil, old, making
	c.retiring.Go(func() {
		old.retire()
		c.mu.Lock()
		c.mu.old, c.mu.making = nil, nil
		c.mu.Unlock()
		close(making)
	})
}

func (s *session) retire() {
	defer s.wait()
	late := time.After(retirePatience)
	for range maxInFlight {
		select {
		case s.places <- struct{}{}:
		case <-s.dead:
			return
		case <-late:
			s.fail(errors.New("the broker did not answer before it asks again who we are"))
			return
		}
	}
	s.fail(errRetired)
}
