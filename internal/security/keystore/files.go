package keystore

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
)

// form is a keystore format, detected from the file's first bytes.
type form int

const (
	asPEM form = iota
	asPKCS12
	asJKS
)

const magicJKS = 0xfeedfeed

func formOf(text []byte) form {
	switch {
	case len(text) >= 4 && binary.BigEndian.Uint32(text) == magicJKS:
		return asJKS
	case len(text) > 0 && text[0] == 0x30 && !bytes.Contains(text, []byte("-----BEGIN")): // A sequence in ASN.1.
		return asPKCS12
	}
	return asPEM
}

// ReadKeys reads a client's keystore in any supported format.
func ReadKeys(text []byte, password, keyPassword string) ([]tls.Certificate, error) {
	all, err := keys(text, password, cmp.Or(keyPassword, password))
	for i := 0; err == nil && i < len(all); i++ {
		err = fits(&all[i])
	}
	return all, err
}

// ReadRoots reads a client's truststore in any supported format. Unreadable certificates in a PEM bundle are
// skipped.
func ReadRoots(text []byte, password string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if roots.AppendCertsFromPEM(text) {
		return roots, nil
	}
	all, err := trusted(text, password)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		roots.AddCert(c)
	}
	return roots, nil
}

// keys reads private keys with their certificates.
func keys(text []byte, password, keyPassword string) ([]tls.Certificate, error) {
	switch formOf(text) {
	case asPKCS12:
		key, own, above, err := pkcs12.DecodeChain(text, password)
		if err != nil {
			return nil, err
		}
		c := tls.Certificate{PrivateKey: key, Leaf: own, Certificate: [][]byte{own.Raw}}
		for _, x := range above {
			c.Certificate = append(c.Certificate, x.Raw)
		}
		return []tls.Certificate{c}, nil
	case asJKS:
		return keysOfJKS(text, password, keyPassword)
	}
	c, err := keyOfPEM(text, keyPassword)
	return []tls.Certificate{c}, err
}

func keysOfJKS(text []byte, password, keyPassword string) ([]tls.Certificate, error) {
	store, err := openJKS(text, password)
	if err != nil {
		return nil, err
	}
	if keyPassword == "" {
		keyPassword = password
	}
	var all []tls.Certificate
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		e, err := store.GetPrivateKeyEntry(alias, []byte(keyPassword))
		if err != nil {
			return nil, fmt.Errorf("the key %s: %w", alias, err)
		}
		c := tls.Certificate{}
		if c.PrivateKey, err = x509.ParsePKCS8PrivateKey(e.PrivateKey); err != nil {
			return nil, fmt.Errorf("the key %s: %w", alias, err)
		}
		for _, x := range e.CertificateChain {
			c.Certificate = append(c.Certificate, x.Content)
		}
		all = append(all, c)
	}
	if len(all) == 0 {
		return nil, errors.New("it has no private key")
	}
	return all, nil
}

// openJKS reads a JKS store. Its trailing digest verifies the password and the contents. Without a password Java
// skips that check, and many Kafka truststores are used that way.
func openJKS(text []byte, password string) (jks.KeyStore, error) {
	store := jks.New(jks.WithOrderedAliases())
	if at := len(text) - sha1.Size; password == "" && at > 0 {
		proof := sha1.Sum(append([]byte("Mighty Aphrodite"), text[:at]...)) // The words are part of the format.
		text = append(text[:at:at], proof[:]...)
	}
	return store, store.Load(bytes.NewReader(text), []byte(password))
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

// keyOfPEM takes a key and its certificates in any order. A key may be encrypted.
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
		return c, errors.New("the private key is encrypted in an old way: openssl pkcs8 -topk8 makes a new one of it")
	case c.PrivateKey == nil:
		return c, errors.New("it has no private key in PEM")
	case len(c.Certificate) == 0:
		return c, errors.New("it has no certificate in PEM")
	}
	return c, nil
}

// trustedOfPKCS12 reads a truststore, which may also be a keystore. In that case keytool writes the key's chain
// first and the trusted certificates after it.
func trustedOfPKCS12(text []byte, password string) ([]*x509.Certificate, error) {
	all, err := pkcs12.DecodeTrustStore(text, password)
	if err == nil {
		return all, nil
	}
	_, own, rest, notKeys := pkcs12.DecodeChain(text, password)
	if notKeys != nil {
		return nil, err
	}
	for last := own; len(rest) > 0 && !bytes.Equal(last.RawIssuer, last.RawSubject) && bytes.Equal(last.RawIssuer, rest[0].RawSubject); {
		last, rest = rest[0], rest[1:]
	}
	return append(rest, own), nil
}

// trusted reads the trusted certificates. For a private key entry, Java trusts the key's own certificate but not
// its issuer.
func trusted(text []byte, password string) (all []*x509.Certificate, err error) {
	switch formOf(text) {
	case asPKCS12:
		all, err = trustedOfPKCS12(text, password)
	case asJKS:
		store, e := openJKS(text, password)
		if e != nil {
			return nil, e
		}
		for _, alias := range store.Aliases() {
			if chain, e := store.GetPrivateKeyEntryCertificateChain(alias); e == nil && len(chain) > 0 {
				if own, e := x509.ParseCertificate(chain[0].Content); e == nil {
					all = append(all, own)
				}
			}
			if !store.IsTrustedCertificateEntry(alias) {
				continue
			}
			entry, e := store.GetTrustedCertificateEntry(alias)
			if e != nil {
				return nil, e
			}
			c, e := x509.ParseCertificate(entry.Certificate.Content)
			all, err = append(all, c), errors.Join(err, e)
		}
	default:
		found, e := blocks(text)
		if e != nil {
			return nil, e
		}
		for _, b := range found {
			if b.Type == "CERTIFICATE" {
				c, e := x509.ParseCertificate(b.Bytes)
				all, err = append(all, c), errors.Join(err, e)
			}
		}
	}
	if err == nil && len(all) == 0 {
		err = errors.New("it has no certificate")
	}
	return all, err
}

// fits checks that the leaf certificate matches the private key.
func fits(c *tls.Certificate) error {
	if len(c.Certificate) == 0 {
		return errors.New("the private key has no certificate")
	}
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		return err
	}
	c.Leaf = leaf
	key, ok := c.PrivateKey.(crypto.Signer)
	if !ok {
		return errors.New("the key cannot sign")
	}
	public, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if ok && public.Equal(leaf.PublicKey) {
		return nil
	}
	// Files are concatenated in any order, so another certificate may match the key.
	for i, raw := range c.Certificate {
		if x, err := x509.ParseCertificate(raw); err == nil && ok && public.Equal(x.PublicKey) {
			c.Certificate = slices.Insert(slices.Delete(c.Certificate, i, i+1), 0, raw)
			c.Leaf = x
			return nil
		}
	}
	return errors.New("the certificate is not that of the private key")
}
