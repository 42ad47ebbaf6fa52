package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// verifyServer verifies a server's certificate chain and, unless anyHost is set, that it is for one of the hosts.
func verifyServer(presented []*x509.Certificate, roots *x509.CertPool, hosts []string, anyHost bool) ([][]*x509.Certificate, error) {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range presented[1:] {
		o.Intermediates.AddCert(c)
	}
	chains, err := presented[0].Verify(o)
	if err == nil && !anyHost && !slices.ContainsFunc(hosts, func(host string) bool { return VerifyHost(chains[0], host) == nil }) {
		err = fmt.Errorf("%w; advertise a host that is in the node's certificate (advertised.listeners)", VerifyHost(chains[0], hosts[0]))
	}
	if err != nil {
		return nil, &tls.CertificateVerificationError{UnverifiedCertificates: presented, Err: err}
	}
	return chains, nil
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

// NameToAdvertise returns the name under which clients can verify a listener, or "" if its IP address does as well or no name does.
// host is the listener's configured host and bound its address. As in Kafka, the machine's name stands in for a wildcard.
func (k *Reloader) NameToAdvertise(host string, bound net.IP, machine string) string {
	return nameToAdvertise(k.currentConfig().Certificates[0].Leaf, host, bound, machine)
}

func nameToAdvertise(leaf *x509.Certificate, host string, bound net.IP, machine string) string {
	if slices.ContainsFunc(leaf.IPAddresses, func(ip net.IP) bool { return ip.Equal(bound) || bound.IsUnspecified() }) {
		return ""
	}
	candidates := []string{host}
	if bound.IsUnspecified() { // The certificate shows the machine's domain without a DNS lookup.
		isOther := func(name string) bool { return !strings.HasPrefix(strings.ToLower(name), strings.ToLower(machine)+".") }
		candidates = append(slices.DeleteFunc(slices.Concat(leaf.DNSNames, []string{leaf.Subject.CommonName}), isOther), machine)
	}
	for _, name := range candidates {
		if VerifyHost([]*x509.Certificate{leaf}, name) == nil {
			return name
		}
	}
	return ""
}
