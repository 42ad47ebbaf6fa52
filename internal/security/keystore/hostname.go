package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
)

// verifyServer verifies a server's certificate chain and, unless anyHost is set, that it is for one of the hosts.
func verifyServer(presented []*x509.Certificate, roots *x509.CertPool, hosts []string, anyHost bool) error {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range presented[1:] {
		o.Intermediates.AddCert(c)
	}
	chains, err := presented[0].Verify(o)
	if err == nil && !anyHost && !slices.ContainsFunc(hosts, func(host string) bool { return VerifyHost(chains[0], host) == nil }) {
		err = fmt.Errorf("%w; advertise a host that is in the node's certificate (advertised.listeners)", VerifyHost(chains[0], hosts[0]))
	}
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: err}
	}
	return nil
}

// VerifyHost checks that the first certificate of a verified chain is for a host. Like Java, and unlike Go, it matches
// a host name against the common name if the certificate has no DNS name among its subject alternative names.
func VerifyHost(chain []*x509.Certificate, host string) error {
	leaf := *chain[0]
	// Go applies a CA's name constraints only to subject alternative names, so a common name would evade them.
	constrained := slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0 })
	if len(leaf.DNSNames) == 0 && leaf.Subject.CommonName != "" && !constrained && net.ParseIP(host) == nil {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	return leaf.VerifyHostname(host)
}
