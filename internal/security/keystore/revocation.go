package keystore

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
)

// ErrRevoked means that a revocation list names a certificate, or one of the CAs above it.
var ErrRevoked = errors.New("the certificate has been revoked")

// Revocations holds certificate revocation lists (RFC 5280). It is immutable, and nil revokes nothing.
//
// A list only ever rejects certificates. It still applies after its next update was due, and a CA needs none, so that
// a late download cannot stop a cluster.
type Revocations struct {
	lists []*x509.RevocationList
	// issuers holds, by serial number, the names of the CAs that have revoked a certificate with that number.
	issuers map[string][]string
	// unavailable is why a file that should apply has never been loaded. All certificates are then rejected.
	unavailable error
}

// ParseRevocations reads one list in DER, or any number in PEM.
func ParseRevocations(text []byte) (*Revocations, error) {
	var encoded [][]byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "X509 CRL" {
			encoded = append(encoded, block.Bytes)
		}
	}
	// pem.Decode skips what it cannot read, which would drop a CA's revocations.
	if len(encoded) != max(bytes.Count(text, []byte("BEGIN X509 CRL")), bytes.Count(text, []byte("END X509 CRL"))) {
		return nil, errors.New("a revocation list is truncated or damaged")
	}
	if encoded == nil {
		encoded = [][]byte{text}
	}
	r := &Revocations{issuers: map[string][]string{}}
	for _, der := range encoded {
		list, err := parseList(der)
		if err != nil {
			return nil, fmt.Errorf("want one revocation list in DER, or several in PEM: %w", err)
		}
		if err := r.add(list); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// parseList also reads version 1, which Go rejects, and which openssl ca writes unless it has a crlnumber file.
func parseList(der []byte) (*x509.RevocationList, error) {
	var signed struct{ Content, Algorithm, Signature asn1.RawValue }
	if rest, err := asn1.Unmarshal(der, &signed); err != nil || len(rest) > 0 {
		return nil, errors.New("the content is something else")
	}
	content := signed.Content
	if bytes.HasPrefix(content.Bytes, []byte{asn1.TagInteger}) {
		return x509.ParseRevocationList(der)
	}
	version2 := []byte{asn1.TagInteger, 1, 1}
	signed.Content.Bytes, signed.Content.FullBytes = slices.Concat(version2, content.Bytes), nil
	der, err := asn1.Marshal(signed)
	if err != nil {
		return nil, err
	}
	list, err := x509.ParseRevocationList(der)
	if err == nil {
		list.RawTBSRevocationList = content.FullBytes // The signature covers the original.
	}
	return list, err
}

func (r *Revocations) add(list *x509.RevocationList) error {
	issuer, certificateIssuer := list.Issuer.String(), asn1.ObjectIdentifier{2, 5, 29, 29}
	for _, entry := range list.RevokedCertificateEntries {
		for _, e := range entry.Extensions {
			if e.Id.Equal(certificateIssuer) {
				return fmt.Errorf("the list of %q is an indirect one, which is not supported: use each CA's own list", issuer)
			}
		}
		serial := entry.SerialNumber.Text(16)
		r.issuers[serial] = append(r.issuers[serial], issuer)
	}
	r.lists = append(r.lists, list)
	return nil
}

// Check returns an error that wraps [ErrRevoked] if any certificate in a peer's verified chains is revoked.
func (r *Revocations) Check(chains [][]*x509.Certificate) error {
	if r == nil || len(chains) == 0 {
		return nil
	}
	for _, c := range slices.Concat(chains...) {
		// Names are compared as text, because a CA may encode its name differently in lists and in certificates.
		if slices.ContainsFunc(r.issuers[c.SerialNumber.Text(16)], func(issuer string) bool { return strings.EqualFold(issuer, c.Issuer.String()) }) {
			return fmt.Errorf("%w: %q, serial number %X", ErrRevoked, c.Subject, c.SerialNumber)
		}
	}
	return r.unavailable
}

// Expired returns the lists whose next update is overdue.
func (r *Revocations) Expired(now time.Time) []*x509.RevocationList {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.lists), func(l *x509.RevocationList) bool { return l.NextUpdate.IsZero() || now.Before(l.NextUpdate) })
}

// checkSignatures detects damage in the lists of the given CAs. Other lists apply unverified: they may be those of
// intermediate CAs that only peers present, and the file is as trusted as the truststore.
func (r *Revocations) checkSignatures(authorities []*x509.Certificate) error {
	for _, l := range r.lists {
		var err error
		for _, ca := range authorities {
			if !bytes.Equal(ca.RawSubject, l.RawIssuer) || len(l.AuthorityKeyId) > 0 && !bytes.Equal(ca.SubjectKeyId, l.AuthorityKeyId) {
				continue
			}
			if err = ca.CheckSignature(l.SignatureAlgorithm, l.RawTBSRevocationList, l.Signature); err == nil {
				break
			}
		}
		if err != nil {
			return fmt.Errorf("the list of %q is damaged, or that CA has not signed it: %w", l.Issuer, err)
		}
	}
	return nil
}

// loadRevocations reads ssl.crl.location. The result is nil if that is not set.
func loadRevocations(s *config.TLS) (*Revocations, error) {
	if s.CRL == "" {
		return nil, nil
	}
	text, err := os.ReadFile(s.CRL)
	if err != nil {
		return nil, fmt.Errorf("ssl.crl.location: %w", err)
	}
	r, err := ParseRevocations(text)
	if err == nil {
		authorities, _ := trustedCertificates(s) // A damaged truststore is reported elsewhere, and must not delay a revocation.
		err = r.checkSignatures(authorities)
	}
	if err != nil {
		return nil, fmt.Errorf("ssl.crl.location %s: %w", s.CRL, err)
	}
	return r, nil
}
