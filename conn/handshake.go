package conn

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
)

// ErrTLS means that the TLS handshake failed, or that the broker rejected the client's certificate.
var ErrTLS = errors.New("conn: TLS handshake failed")

// handshakeError is a failure of TLS or SASL at a broker that was reached. Its message starts with the cause.
type handshakeError struct {
	kind    error // ErrTLS or ErrAuthentication
	address string
	err     error
}

func (e *handshakeError) Error() string   { return fmt.Sprintf("%v at %s: %v", e.kind, e.address, e.err) }
func (e *handshakeError) Unwrap() []error { return []error{e.kind, e.err} }

// HandshakeFailed lets package cluster tell this error from an unreachable broker.
func (*handshakeError) HandshakeFailed() bool { return true }

func (s *session) authenticationError(err error) error {
	return &handshakeError{ErrAuthentication, s.address, err}
}

// isTLSAlert reports whether the peer ended the connection with a TLS alert. Package tls has no type for that.
func isTLSAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// tlsError names the cause of a failed TLS handshake. A timeout or a closed connection stays a network error.
func (c *Conn) tlsError(err error) error {
	// Without Options.TLS, the Dial function has set up TLS, and may have presented a certificate.
	hasCertificate := c.opts.TLS == nil || len(c.opts.TLS.Certificates) > 0 || c.opts.TLS.GetClientCertificate != nil
	aboutCertificate := isTLSAlert(err) && strings.Contains(err.Error(), "certificate")
	var cause string
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		cause = "the broker's certificate is signed by an unknown CA"
	case errors.As(err, new(x509.HostnameError)):
		cause = "the broker's certificate is for another host name"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		cause = "the broker's certificate is not valid"
	case aboutCertificate && !hasCertificate:
		cause = "the broker requires a client certificate"
	case aboutCertificate:
		cause = "the broker does not accept the client certificate"
	case isTLSAlert(err):
		cause = "the broker rejected the TLS version, the cipher suites or the client certificate"
	case errors.As(err, new(tls.RecordHeaderError)):
		cause = "the listener does not use TLS"
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("TLS: %w; the listener may not use TLS", err)
	default:
		return fmt.Errorf("TLS: %w", err)
	}
	return &handshakeError{ErrTLS, c.address, fmt.Errorf("%s: %w", cause, err)}
}
