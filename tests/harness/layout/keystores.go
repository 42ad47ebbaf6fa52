package layout

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// keystores is a CA and the certificates that it has signed, in memory and as PEM files.
type keystores struct {
	dir          string
	roots        *x509.CertPool
	certificates map[Identity]tls.Certificate
}

func newKeystores(t *testing.T, dir string) *keystores {
	t.Helper()
	k := &keystores{dir: dir, roots: x509.NewCertPool(), certificates: map[Identity]tls.Certificate{}}
	ca := issue(t, &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
	k.roots.AddCert(ca.Leaf)
	must(t, os.WriteFile(k.truststore(), encodePEM("CERTIFICATE", ca.Leaf.Raw), 0o600))
	for _, who := range []Identity{User, Node} {
		c := issue(t, &x509.Certificate{
			Subject: pkix.Name{CommonName: string(who)}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, DNSNames: []string{"localhost"},
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		}, &ca)
		key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
		must(t, err)
		must(t, os.WriteFile(k.keystore(who), append(encodePEM("PRIVATE KEY", key), encodePEM("CERTIFICATE", c.Leaf.Raw)...), 0o600))
		k.certificates[who] = c
	}
	return k
}

func (k *keystores) truststore() string { return filepath.Join(k.dir, "ca.pem") }

func (k *keystores) keystore(who Identity) string { return filepath.Join(k.dir, string(who)+".pem") }

func (k *keystores) settings() []string {
	return []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + k.keystore(Node),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + k.truststore(),
	}
}

// issue returns a certificate with a new key. It is self-signed if issuer is nil.
func issue(t *testing.T, template *x509.Certificate, issuer *tls.Certificate) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: key}
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, key.Public(), issuer.PrivateKey)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
