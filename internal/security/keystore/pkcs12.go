package keystore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"

	"software.sslmate.com/src/go-pkcs12"
)

// OIDs of RFC 7292, and Java's attribute for a trusted certificate.
const (
	oidData           = "1.2.840.113549.1.7.1"
	oidKeyBag         = "1.2.840.113549.1.12.10.1.1"
	oidShroudedKeyBag = "1.2.840.113549.1.12.10.1.2"
	oidCertBag        = "1.2.840.113549.1.12.10.1.3"
	oidJavaTrusted    = "2.16.840.1.113894.746875.1.1"
)

// pkcs12Store is the content of a PKCS12 file.
type pkcs12Store struct {
	keys         []any
	certificates []*x509.Certificate
	trusted      []*x509.Certificate // The certificates that are marked as trusted.
}

// openPKCS12 reads a PKCS12 file. The pkcs12 library verifies the password and reads the common layouts: one key
// with its chain, or only trusted certificates. The library rejects a file that has several keys, a secret key, or
// any certificate that Go cannot parse. Java loads all such files, so openPKCS12 reads them bag by bag.
func (r *reader) openPKCS12(file []byte, password string) (*pkcs12Store, error) {
	file, err := toDER(file)
	if err != nil {
		return nil, fmt.Errorf("it is not a valid PKCS12 file: %w", err)
	}
	trusted, err := pkcs12.DecodeTrustStore(file, password)
	if err == nil || errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return &pkcs12Store{certificates: trusted, trusted: trusted}, err
	}
	bags, err := readBags(file, password)
	if err == nil {
		return r.parseBags(bags, password), nil
	}
	// Only the pkcs12 library supports RC2, which Java 8 and OpenSSL 1 use to encrypt certificates. Keytool writes the
	// key's chain first and the trusted certificates after it.
	key, own, rest, chainErr := pkcs12.DecodeChain(file, password)
	if chainErr != nil {
		return nil, fmt.Errorf("%w; %w", chainErr, err)
	}
	all := append([]*x509.Certificate{own}, rest...)
	chain := 1
	for chain < len(all) && isIssuerOf(all[chain], all[chain-1]) {
		chain++
	}
	return &pkcs12Store{keys: []any{key}, certificates: all, trusted: all[chain:]}, nil
}

type safeBag struct {
	ID         asn1.ObjectIdentifier
	Value      asn1.RawValue  `asn1:"tag:0,explicit"`
	Attributes []bagAttribute `asn1:"set,optional"`
}

type bagAttribute struct {
	ID    asn1.ObjectIdentifier
	Value asn1.RawValue
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit,optional"`
}

// readBags decrypts the safes of a PKCS12 file and returns their bags.
func readBags(file []byte, password string) (all []safeBag, err error) {
	var pfx struct {
		Version  int
		AuthSafe contentInfo
	}
	var octets []byte
	var safes []contentInfo
	if err := unmarshalBER(file, &pfx); err != nil {
		return nil, err
	}
	if err := errors.Join(unmarshalBER(pfx.AuthSafe.Content.Bytes, &octets), unmarshalBER(octets, &safes)); err != nil {
		return nil, err
	}
	for _, safe := range safes {
		if safe.Type.String() == oidData {
			err = unmarshalBER(safe.Content.Bytes, &octets)
		} else {
			octets, err = decryptSafe(safe.Content.Bytes, password)
		}
		if err != nil {
			return nil, err
		}
		var bags []safeBag
		if err := unmarshalBER(octets, &bags); err != nil {
			return nil, err
		}
		all = append(all, bags...)
	}
	return all, nil
}

// decryptSafe decrypts a PKCS7 EncryptedData.
func decryptSafe(der []byte, password string) ([]byte, error) {
	var safe struct {
		Version int
		Info    struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Content   asn1.RawValue `asn1:"tag:0,optional"`
		}
	}
	if err := unmarshalBER(der, &safe); err != nil {
		return nil, err
	}
	data := safe.Info.Content.Bytes
	if safe.Info.Content.IsCompound {
		data = joinOctets(data)
	}
	return decrypt(safe.Info.Algorithm, data, password)
}

// parseBags parses the keys and certificates, and skips those that it cannot use.
func (r *reader) parseBags(bags []safeBag, password string) *pkcs12Store {
	store := new(pkcs12Store)
	for i, bag := range bags {
		var key any
		var err error
		switch bag.ID.String() {
		case oidKeyBag:
			key, err = x509.ParsePKCS8PrivateKey(bag.Value.Bytes)
		case oidShroudedKeyBag:
			key, err = decryptKey(bag.Value.Bytes, password)
		case oidCertBag:
			var content struct {
				Type asn1.ObjectIdentifier
				DER  []byte `asn1:"tag:0,explicit"`
			}
			err = unmarshalBER(bag.Value.Bytes, &content)
			parsed := r.parseCertificates(fmt.Sprint("entry ", i+1), content.DER)
			store.certificates = append(store.certificates, parsed...)
			if slices.ContainsFunc(bag.Attributes, func(a bagAttribute) bool { return a.ID.String() == oidJavaTrusted }) {
				store.trusted = append(store.trusted, parsed...)
			}
		}
		if err != nil {
			r.skip(fmt.Sprint("entry ", i+1), err)
		} else if key != nil {
			store.keys = append(store.keys, key)
		}
	}
	return store
}

// chains returns each key with its certificate and that certificate's issuers.
func (s *pkcs12Store) chains() (all []tls.Certificate) {
	for _, key := range s.keys {
		c := tls.Certificate{PrivateKey: key}
		next := slices.IndexFunc(s.certificates, func(x *x509.Certificate) bool { return matchesKey(x, key) })
		for next >= 0 && len(c.Certificate) < len(s.certificates) { // The limit ends a cycle of cross-signed CAs.
			last := s.certificates[next]
			c.Certificate = append(c.Certificate, last.Raw)
			next = slices.IndexFunc(s.certificates, func(x *x509.Certificate) bool { return isIssuerOf(x, last) })
		}
		all = append(all, c)
	}
	return all
}

// anchors returns the certificates that Java trusts: those marked as trusted, and each key's own certificate.
func (s *pkcs12Store) anchors() []*x509.Certificate {
	all := slices.Clone(s.trusted)
	for _, key := range s.keys {
		if i := slices.IndexFunc(s.certificates, func(x *x509.Certificate) bool { return matchesKey(x, key) }); i >= 0 {
			all = append(all, s.certificates[i])
		}
	}
	return all
}

// isIssuerOf compares names only. A self-signed certificate ends a chain.
func isIssuerOf(issuer, c *x509.Certificate) bool {
	return !bytes.Equal(c.RawIssuer, c.RawSubject) && bytes.Equal(c.RawIssuer, issuer.RawSubject)
}
