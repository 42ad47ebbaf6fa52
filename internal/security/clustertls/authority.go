package clustertls

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"time"
)

const (
	// nodeName is the name in every node certificate. It proves only cluster membership. Certificates do not name
	// addresses, because addresses change.
	nodeName = "node.barnabas.invalid"
	// renewalInterval is how long a node uses a certificate.
	renewalInterval = 24 * time.Hour
	// validity is how long a certificate is valid before and after its creation, so that a clock that is days off
	// does not split the cluster.
	validity = 30 * 24 * time.Hour
)

// authority is the cluster CA. It signs this node's certificates and verifies those of its peers.
type authority struct {
	key         ed25519.PrivateKey
	root        *x509.Certificate
	fingerprint string
	now         func() time.Time
	current     atomic.Pointer[tls.Certificate]
	// isReplaced is set when a rotation ends the trust in this authority.
	isReplaced atomic.Bool
}

// newAuthority derives the CA from the cluster key, identically on every node.
func newAuthority(key []byte, now func() time.Time) (*authority, error) {
	if len(key) != KeyBytes {
		return nil, fmt.Errorf("the key has %d bytes, want %d", len(key), KeyBytes)
	}
	a := &authority{key: ed25519.NewKeyFromSeed(key), fingerprint: Fingerprint(key), now: now}
	a.root = &x509.Certificate{
		Subject: pkix.Name{CommonName: "Barnabas cluster"}, NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	var err error
	if a.root, err = a.sign(a.root, a.key); err != nil {
		return nil, err
	}
	return a, nil
}

func (a *authority) sign(c *x509.Certificate, subjectKey ed25519.PrivateKey) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, c, a.root, subjectKey.Public(), a.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// certificate returns this node's current certificate, renewing it when due. Its private key never leaves the
// process.
func (a *authority) certificate() (*tls.Certificate, error) {
	now := a.now()
	if c := a.current.Load(); c != nil && now.Sub(c.Leaf.NotBefore.Add(validity)).Abs() < renewalInterval {
		return c, nil
	}
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, err
	}
	leaf, err := a.sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: "Barnabas node"}, DNSNames: []string{nodeName}, NotBefore: now.Add(-validity), NotAfter: now.Add(validity),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}, key)
	if err != nil {
		return nil, err
	}
	c := &tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf}
	a.current.Store(c)
	return c, nil
}

// hasIssued reports whether a verified certificate, which may be nil, is from this authority.
func (a *authority) hasIssued(c *x509.Certificate) bool {
	return c != nil && bytes.Equal(c.AuthorityKeyId, a.root.SubjectKeyId)
}

// verifyIssuerID rejects a certificate that names another authority than the one that signed it. Package x509 takes that name
// only as a hint, but hasIssued relies on it.
func verifyIssuerID(s tls.ConnectionState) error {
	for _, chain := range s.VerifiedChains {
		if !bytes.Equal(chain[0].AuthorityKeyId, chain[len(chain)-1].SubjectKeyId) {
			return errors.New("cluster TLS: the certificate's authority key identifier is not that of its issuer")
		}
	}
	return nil
}

// config returns the TLS config for both clients and servers.
func (a *authority) config(roots *x509.CertPool) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13, Time: a.now, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		ServerName: nodeName, RootCAs: roots, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
		VerifyConnection:     verifyIssuerID,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return a.certificate() },
	}
}

// clientHandshake performs the client TLS handshake with another node. It closes the connection on failure.
func clientHandshake(ctx context.Context, c net.Conn, config *tls.Config) (net.Conn, error) {
	tlsConn := tls.Client(c, config)
	err := tlsConn.HandshakeContext(ctx)
	if err == nil {
		return tlsConn, nil
	}
	c.Close()
	switch {
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded): // A node without the key closes the connection at once.
		return nil, fmt.Errorf("cluster TLS: the other node accepted the connection but did not respond; it may be frozen or overloaded: %w", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return nil, errors.New("cluster TLS: the other node has another cluster.key; after a rotation, barnabas cluster key prints the new one")
	case errors.As(err, new(x509.CertificateInvalidError)):
		return nil, fmt.Errorf("cluster TLS: the clocks of the two nodes are weeks apart: %w", err)
	}
	return nil, fmt.Errorf("cluster TLS: handshake failed; the other node lacks cluster.key or uses a different inter-broker listener: %w", err)
}
