package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
)

// format is a keystore format, detected from the file's first bytes.
type format int

const (
	asPEM format = iota
	asPKCS12
	asJKS
	asJCEKS
)

const magicJKS, magicJCEKS = 0xfeedfeed, 0xcececece

var errJCEKS = errors.New("the format JCEKS is not supported: convert it with keytool -importkeystore -deststoretype PKCS12")

func detectFormat(text []byte) format {
	switch {
	case len(text) >= 4 && binary.BigEndian.Uint32(text) == magicJKS:
		return asJKS
	case len(text) >= 4 && binary.BigEndian.Uint32(text) == magicJCEKS:
		return asJCEKS
	case len(text) > 0 && text[0] == 0x30 && !bytes.Contains(text, []byte("-----BEGIN")): // A sequence in ASN.1.
		return asPKCS12
	}
	return asPEM
}

// ReadKeys reads a client's keystore in any supported format.
func ReadKeys(text []byte, password, keyPassword string) ([]tls.Certificate, error) {
	return new(reader).keys(text, password, cmp.Or(keyPassword, password))
}

// ReadRoots reads a client's truststore in any supported format. Unreadable certificates in a PEM bundle are
// skipped.
func ReadRoots(text []byte, password string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if roots.AppendCertsFromPEM(text) {
		return roots, nil
	}
	all, err := new(reader).trusted(text, password)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		roots.AddCert(c)
	}
	return roots, nil
}

// reader parses stores. It skips entries that it cannot use, because one unusual certificate or key must not make
// the others useless.
type reader struct{ skipped []error }

func (r *reader) skip(entry string, why error) {
	r.skipped = append(r.skipped, fmt.Errorf("%s: %w", entry, why))
}

// parseCertificates returns the certificate in der, or none.
func (r *reader) parseCertificates(entry string, der []byte) []*x509.Certificate {
	c, err := x509.ParseCertificate(der)
	if err != nil {
		r.skip(entry, err)
		return nil
	}
	return []*x509.Certificate{c}
}

// keys reads the private keys that match their certificates.
func (r *reader) keys(text []byte, password, keyPassword string) (usable []tls.Certificate, err error) {
	var all []tls.Certificate
	switch detectFormat(text) {
	case asJCEKS:
		return nil, errJCEKS
	case asPKCS12:
		store, err := r.openPKCS12(text, password)
		if err != nil {
			return nil, err
		}
		all = store.chains()
	case asJKS:
		all, err = r.keysOfJKS(text, password, cmp.Or(keyPassword, password))
	default:
		all = make([]tls.Certificate, 1)
		all[0], err = keyOfPEM(text, keyPassword)
	}
	if err != nil {
		return nil, err
	}
	for i, c := range all {
		if err := moveLeafFirst(&c); err != nil {
			r.skip(fmt.Sprint("private key ", i+1), err)
			continue
		}
		usable = append(usable, c)
	}
	if len(usable) == 0 {
		return nil, cmp.Or(errors.Join(r.skipped...), errors.New("it has no private key"))
	}
	return usable, nil
}

var block = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END `)

// blocks extracts PEM blocks more leniently than pem.Decode, which requires line breaks. In a properties file, PEM
// may be a single line with or without spaces. In environment variables and flags, line breaks are often written as
// a backslash and n.
func blocks(text []byte) (all []pem.Block, err error) {
	if text, err = bom.Text(text); err != nil {
		return nil, err
	}
	text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte(`\r`), nil), []byte(`\n`), []byte("\n"))
	for _, m := range block.FindAllSubmatch(text, -1) {
		b, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(m[2]), nil)))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m[1], err)
		}
		all = append(all, pem.Block{Type: string(m[1]), Bytes: b})
	}
	return all, nil
}

// keyOfPEM parses a key and its certificates, which may be in any order. The key may be encrypted.
func keyOfPEM(text []byte, password string) (tls.Certificate, error) {
	var c tls.Certificate
	found, err := blocks(text)
	if err != nil {
		return c, err
	}
	for _, b := range found {
		switch b.Type {
		case "CERTIFICATE":
			c.Certificate = append(c.Certificate, b.Bytes)
		case "PRIVATE KEY":
			c.PrivateKey, err = x509.ParsePKCS8PrivateKey(b.Bytes)
		case "ENCRYPTED PRIVATE KEY":
			c.PrivateKey, err = decryptKey(b.Bytes, password)
		case "RSA PRIVATE KEY":
			c.PrivateKey, err = x509.ParsePKCS1PrivateKey(b.Bytes)
		case "EC PRIVATE KEY":
			c.PrivateKey, err = x509.ParseECPrivateKey(b.Bytes)
		}
		if err != nil {
			return c, fmt.Errorf("%s: %w", b.Type, err)
		}
	}
	switch {
	case bytes.Contains(text, []byte("Proc-Type:")):
		return c, errors.New("the private key has OpenSSL's legacy encryption: convert it with openssl pkcs8 -topk8")
	case c.PrivateKey == nil:
		return c, errors.New("it has no private key in PEM")
	case len(c.Certificate) == 0:
		return c, errNoCertificate
	}
	return c, nil
}

var errNoCertificate = errors.New("it has no certificate in PEM")

// ReadPrivateKey reads a private key in PEM, which may be encrypted.
func ReadPrivateKey(text []byte, password string) (crypto.PrivateKey, error) {
	c, err := keyOfPEM(text, password)
	if err != nil && !errors.Is(err, errNoCertificate) {
		return nil, err
	}
	return c.PrivateKey, nil
}

// trusted reads the trusted certificates. For a private key entry, Java trusts the key's own certificate but not
// its issuer.
func (r *reader) trusted(text []byte, password string) (all []*x509.Certificate, err error) {
	switch detectFormat(text) {
	case asJCEKS:
		return nil, errJCEKS
	case asPKCS12:
		store, err := r.openPKCS12(text, password)
		if err != nil {
			return nil, err
		}
		all = store.anchors()
	case asJKS:
		store, err := openJKS(text, password)
		if err != nil {
			return nil, err
		}
		for _, e := range store {
			if len(e.chain) > 0 {
				all = append(all, r.parseCertificates(e.alias, e.chain[0])...)
			}
		}
	default:
		found, err := blocks(text)
		if err != nil {
			return nil, err
		}
		for i, b := range found {
			if b.Type == "CERTIFICATE" {
				all = append(all, r.parseCertificates(fmt.Sprint("certificate ", i+1), b.Bytes)...)
			}
		}
	}
	if len(all) == 0 {
		return nil, errors.Join(append([]error{errors.New("it contains no usable CA certificate")}, r.skipped...)...)
	}
	return all, nil
}

// moveLeafFirst moves the private key's certificate to the front of the chain, because users concatenate PEM files
// in any order.
func moveLeafFirst(c *tls.Certificate) error {
	if len(c.Certificate) == 0 {
		return errors.New("the private key has no certificate")
	}
	for i, raw := range c.Certificate {
		if x, err := x509.ParseCertificate(raw); err == nil && matchesKey(x, c.PrivateKey) {
			c.Certificate, c.Leaf = slices.Insert(slices.Delete(c.Certificate, i, i+1), 0, raw), x
			return nil
		}
	}
	_, err := x509.ParseCertificate(c.Certificate[0])
	return cmp.Or(err, errors.New("the certificate does not match the private key"))
}

func matchesKey(c *x509.Certificate, key any) bool {
	signer, ok := key.(crypto.Signer)
	if !ok {
		return false
	}
	public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool })
	return ok && public.Equal(c.PublicKey)
}
