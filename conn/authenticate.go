package conn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/tlsname"
	"github.com/barnabas-log/barnabas/wire"
)

// ErrAuthentication means that the broker rejected the credentials.
var ErrAuthentication = errors.New("conn: authentication failed")

// errRetired ends a session whose authentication is about to expire. Requests in flight complete, and new ones use
// the next session.
var errRetired = errors.New("conn: the SASL session is about to expire")

// dial opens a connection, with TLS if it is configured.
func (c *Conn) dial(ctx context.Context) (net.Conn, error) {
	nc, err := c.opts.Dial(ctx, c.address)
	if err != nil || c.opts.TLS == nil {
		return nc, err
	}
	host, _, err := net.SplitHostPort(c.address)
	if err != nil && c.opts.TLS.ServerName == "" && !c.opts.TLS.InsecureSkipVerify {
		return nil, errors.Join(err, nc.Close())
	}
	secure := tls.Client(nc, tlsname.ForHost(c.opts.TLS, host)) // Proxies route by the server name (SNI), so it is sent even if it is not verified.
	if err := secure.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(c.tlsError(err), nc.Close())
	}
	return secure, nil
}

// closeWithoutNotify closes a connection without TLS's close_notify, which would wait five seconds for a broker that has
// stopped reading. Requests are length-prefixed, so truncation is detected without it.
func closeWithoutNotify(nc net.Conn) {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// authenticate runs the SASL exchange, if a mechanism is configured (KIP-43, KIP-152).
func (s *session) authenticate(ctx context.Context) error {
	m := s.opts.SASL
	if m == nil {
		return nil
	}
	hello := wire.NewSaslHandshakeRequest()
	hello.Mechanism = m.Name()
	handshake := wire.NewSaslHandshakeResponse()
	if err := s.exchange(ctx, hello, 1, handshake); err != nil {
		return err
	}
	switch code := wire.ErrorCode(handshake.ErrorCode); {
	case code == wire.None:
	case len(handshake.Mechanisms) == 0:
		return s.authenticationError(fmt.Errorf("the listener does not use SASL: %w", code))
	default:
		return s.authenticationError(fmt.Errorf("%w: the broker supports the mechanisms %v, not %s", code, handshake.Mechanisms, m.Name()))
	}
	exchange, err := m.Begin(ctx)
	if err != nil {
		return s.authenticationError(err)
	}
	_, newest, err := s.commonVersions(wire.SaslAuthenticateKey)
	if err != nil {
		return err
	}
	var challenge []byte
	for began := time.Now(); ; {
		message, done, err := exchange.Next(challenge)
		if err != nil {
			return s.authenticationError(err)
		}
		if done && len(message) == 0 { // The broker's last message proved its identity.
			return nil
		}
		req, resp := wire.NewSaslAuthenticateRequest(), wire.NewSaslAuthenticateResponse()
		req.AuthBytes = message
		if err := s.exchange(ctx, req, newest, resp); err != nil {
			return err
		}
		if code := wire.ErrorCode(resp.ErrorCode); code != wire.None {
			return s.authenticationError(responseError(code, resp.ErrorMessage))
		}
		if resp.SessionLifetimeMs > 0 {
			s.expires = began.Add(time.Duration(resp.SessionLifetimeMs) * time.Millisecond * 9 / 10)
		}
		if challenge = resp.AuthBytes; done && len(challenge) == 0 { // A further message rejects a token or proves the broker's identity.
			return nil
		}
	}
}

func responseError(code wire.ErrorCode, message *string) error {
	if message != nil && *message != "" {
		return fmt.Errorf("%w: %s", code, *message)
	}
	return code
}

// expired reports whether the SASL session is about to expire (KIP-368).
func (s *session) expired() bool { return !s.expires.IsZero() && time.Now().After(s.expires) }

// retireTimeout limits the wait for the last responses of an expiring session.
const retireTimeout = time.Minute

// retireLocked closes a session after its last response. No new request is sent until then, which preserves the
// order.
func (c *Conn) retireLocked() {
	old, connecting := c.mu.session, make(chan struct{})
	c.mu.session, c.mu.old, c.mu.connecting = nil, old, connecting
	c.retiring.Go(func() {
		old.retire()
		c.mu.Lock()
		c.mu.old, c.mu.connecting = nil, nil
		c.mu.Unlock()
		close(connecting)
	})
}

func (s *session) retire() {
	defer s.wait()
	late := time.After(retireTimeout)
	for range maxInFlight {
		select {
		case s.inFlightSlots <- struct{}{}:
		case <-s.dead:
			return
		case <-late:
			s.fail(errors.New("the broker did not respond before the SASL session expired"))
			return
		}
	}
	s.fail(errRetired)
}
