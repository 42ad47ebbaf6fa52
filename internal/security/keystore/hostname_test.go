package keystore

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
)

func TestVerifyHostMatchesCertificateNames(t *testing.T) {
	f := func(host string, want bool, commonName string, dnsNames []string, ca x509.Certificate) {
		t.Helper()
		leaf := &x509.Certificate{Subject: pkix.Name{CommonName: commonName}, DNSNames: dnsNames}
		if err := VerifyHost([]*x509.Certificate{leaf, &ca}, host); (err == nil) != want {
			t.Errorf("%s with CN=%s and %q: %v", host, commonName, dnsNames, err)
		}
	}
	f("kafka-1", true, "kafka-1", nil, x509.Certificate{})
	f("kafka-1.example.com", true, "*.example.com", nil, x509.Certificate{})
	f("kafka-2", false, "kafka-1", nil, x509.Certificate{})
	f("kafka-1", false, "kafka-1", []string{"other"}, x509.Certificate{})
	f("other", true, "kafka-1", []string{"other"}, x509.Certificate{})
	f("10.0.0.1", false, "10.0.0.1", nil, x509.Certificate{})
	f("kafka-1", false, "kafka-1", nil, x509.Certificate{PermittedDNSDomains: []string{"example.com"}})
}

func TestNameToAdvertise(t *testing.T) {
	for _, c := range []struct{ name, ip, host, bound, want string }{
		{"broker", "", "broker", "10.0.0.1", "broker"},
		{"broker", "127.0.0.1", "broker", "10.0.0.1", "broker"},
		{"broker", "10.0.0.1", "broker", "10.0.0.1", ""},
		{"kafka-1", "", "10.0.0.1", "10.0.0.1", ""},
		{"kafka-1", "", "", "::", "kafka-1"},
		{"kafka-1.example.com", "", "0.0.0.0", "0.0.0.0", "kafka-1.example.com"},
		{"kafka-10.example.com", "", "", "::", ""},
		{"kafka-1", "10.0.0.1", "", "::", ""},
	} {
		leaf := &x509.Certificate{DNSNames: []string{c.name}}
		if c.ip != "" {
			leaf.IPAddresses = []net.IP{net.ParseIP(c.ip)}
		}
		if got := nameToAdvertise(leaf, c.host, net.ParseIP(c.bound), "kafka-1"); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
