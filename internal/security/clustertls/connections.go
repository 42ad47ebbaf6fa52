package clustertls

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"
)

// ErrKeyReplaced ends a connection that was opened with a key that the cluster no longer accepts.
var ErrKeyReplaced = errors.New("cluster TLS: the connection was opened with a cluster key that has been replaced")

// activeState is the state that applies to connections.
type activeState struct {
	step Step
	// own is the authority with which the node connects. It is nil at step Plain, or if the node has no key.
	own *authority
	// upcoming is the new key's authority in the phase AcceptNewKey.
	upcoming *authority
	// accepted holds all authorities whose certificates authenticate a node, and roots their root certificates.
	accepted []*authority
	roots    *x509.CertPool
}

// successor returns the active state for stored. It reuses the authorities of s, because open connections refer to them.
func (s *activeState) successor(stored Stored, now func() time.Time) (_ *activeState, err error) {
	next := &activeState{step: stored.Step, roots: x509.NewCertPool()}
	accept := func(key []byte) (a *authority) {
		if key == nil || stored.Step == Plain || err != nil {
			return nil
		}
		if i := slices.IndexFunc(s.accepted, func(a *authority) bool { return a.fingerprint == Fingerprint(key) }); i >= 0 {
			a = s.accepted[i]
		} else if a, err = newAuthority(key, now); err != nil {
			return nil
		}
		next.accepted = append(next.accepted, a)
		next.roots.AddCert(a.root)
		return a
	}
	next.own = accept(stored.Key)
	accept(stored.OldKey)
	if stored.Phase == AcceptNewKey {
		next.upcoming = accept(stored.NewKey)
	}
	return next, err
}

// serverCertificate uses the new key for a client that already connects with it. Such a connection then depends on
// the old key in neither direction, and outlives the rotation.
func (s *activeState) serverCertificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	if s.upcoming != nil && slices.Contains(hello.SupportedProtos, s.upcoming.fingerprint) {
		return s.upcoming.certificate()
	}
	return s.own.certificate()
}

// ServerConfig returns the TLS config for an incoming handshake, or nil if this node accepts none yet.
func (k *Manager) ServerConfig() *tls.Config {
	s := k.current.Load()
	if s.own == nil {
		return nil
	}
	config := s.own.config(s.roots)
	config.GetCertificate = s.serverCertificate
	return config
}

// WrapClient wraps a new connection to another node in TLS, from step DialTLS on. It closes the connection on error.
func (k *Manager) WrapClient(ctx context.Context, c net.Conn) (net.Conn, error) {
	s := k.current.Load()
	if s.step < DialTLS {
		return c, nil
	}
	c, err := s.handshake(ctx, c)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		k.mayBeAhead.Store(invalid.Cert.NotAfter.Before(k.opts.Clock.Or(k.opts.Now()).Now))
	}
	return c, err
}

func (s *activeState) handshake(ctx context.Context, c net.Conn) (net.Conn, error) {
	roots := x509.NewCertPool() // A node that connects with the new key does not trust a server that has only the old one.
	roots.AddCert(s.own.root)
	if s.upcoming != nil {
		roots.AddCert(s.upcoming.root)
	}
	config := s.own.config(roots)
	config.NextProtos = []string{s.own.fingerprint}
	return clientHandshake(ctx, keyedConn{c, s.own}, config)
}

// IsNodeCertificate reports whether a certificate that passed a handshake with ServerConfig still authenticates a node. A connection
// may outlive the key.
func (k *Manager) IsNodeCertificate(c *x509.Certificate) bool {
	return c != nil && slices.ContainsFunc(k.current.Load().accepted, func(a *authority) bool { return a.hasIssued(c) })
}

// keyedConn is an outgoing connection that carries nothing once its key has been replaced, even if the other end
// keeps it open.
type keyedConn struct {
	net.Conn
	authority *authority
}

func (c keyedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.authority.isReplaced.Load() {
		return 0, &net.OpError{Op: "read", Net: "tcp", Addr: c.RemoteAddr(), Err: ErrKeyReplaced}
	}
	return n, err
}

func (c keyedConn) Write(b []byte) (int, error) {
	if c.authority.isReplaced.Load() {
		return 0, &net.OpError{Op: "write", Net: "tcp", Addr: c.RemoteAddr(), Err: ErrKeyReplaced}
	}
	return c.Conn.Write(b)
}
