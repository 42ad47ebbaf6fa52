package keystore

import (
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"sort"
	"strings"
	"time"
	"unique"
)

// ErrRevoked means that a revocation list names a certificate, or one of the CAs above it.
var ErrRevoked = errors.New("the certificate has been revoked")

// Revocations holds certificate revocation lists (RFC 5280). It is immutable, and nil revokes nothing.
//
// A list only ever rejects certificates. It still applies after its next update was due, and a CA needs none, so that
// a late download cannot stop a cluster.
type Revocations struct {
	lists []RevocationList
	// unavailable is why a file that should apply has never been loaded. All certificates are then rejected.
	unavailable error
}

// RevocationList is a CA's complete list, with its delta lists applied.
type RevocationList struct {
	NextUpdate time.Time // Zero if the CA has announced none.
	listScope
	number *big.Int
	issued time.Time
	// digests are the sorted results of serialDigest. Listeners that load the same list share them through the handle.
	digests unique.Handle[string]
}

// listScope says which certificates a list covers. A CA may split them among several distribution points.
type listScope struct {
	issuer            authority
	distributionPoint string
}

// authority identifies a CA, whose successor may have the same name. keyID and publicKey are empty if they are unknown.
type authority struct{ name, keyID, publicKey string }

// mayBe compares the best evidence that both sides have. Names are compared as text, because a CA may encode its name
// differently in lists and in certificates.
func (a authority) mayBe(b authority) bool {
	switch {
	case !strings.EqualFold(a.name, b.name):
		return false
	case a.publicKey != "" && b.publicKey != "":
		return a.publicKey == b.publicKey
	}
	return a.keyID == "" || b.keyID == "" || a.keyID == b.keyID
}

// issuerOf returns the issuer of a chain's first certificate.
func issuerOf(chain []*x509.Certificate) authority {
	a := authority{name: chain[0].Issuer.String(), keyID: string(chain[0].AuthorityKeyId)}
	if len(chain) > 1 {
		a.publicKey = string(chain[1].RawSubjectPublicKeyInfo)
	}
	return a
}

const digestBytes = 16

// serialDigest gives serial numbers one length, so that a list needs no index.
func serialDigest(serial *big.Int) string {
	sum := sha256.Sum256(serial.Append(nil, 16))
	return string(sum[:digestBytes])
}

// Issuer returns the name of the CA.
func (l RevocationList) Issuer() string { return l.issuer.name }

func (l RevocationList) has(digest string) bool {
	all := l.digests.Value()
	_, found := sort.Find(len(all)/digestBytes, func(i int) int { return strings.Compare(digest, all[i*digestBytes:][:digestBytes]) })
	return found
}

// precedes takes neither the number nor the time alone, because a CA may have lost its counter, or had a wrong clock.
func (l RevocationList) precedes(other RevocationList) bool {
	return l.issuer.mayBe(other.issuer) && l.distributionPoint == other.distributionPoint && l.number.Cmp(other.number)+l.issued.Compare(other.issued) < 0
}

// Check returns an error that wraps [ErrRevoked] if any certificate in a peer's verified chains is revoked.
func (r *Revocations) Check(chains [][]*x509.Certificate) error {
	if r == nil || len(chains) == 0 {
		return nil
	}
	for _, chain := range chains {
		for i, c := range chain {
			digest := serialDigest(c.SerialNumber)
			if slices.ContainsFunc(r.lists, func(l RevocationList) bool { return l.has(digest) && l.issuer.mayBe(issuerOf(chain[i:])) }) {
				return fmt.Errorf("%w: %q, serial number %X", ErrRevoked, c.Subject, c.SerialNumber)
			}
		}
	}
	return r.unavailable
}

// Expired returns the lists whose next update is overdue.
func (r *Revocations) Expired(now time.Time) []RevocationList {
	if r == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.lists), func(l RevocationList) bool { return l.NextUpdate.IsZero() || now.Before(l.NextUpdate) })
}

// checkNotOlder rejects lists that would admit the certificates which have been revoked since they were issued.
func (r *Revocations) checkNotOlder(previous *Revocations) error {
	for _, l := range r.lists {
		// An outdated list does no harm beside its successor.
		if slices.ContainsFunc(previous.lists, l.precedes) && !slices.ContainsFunc(r.lists, l.precedes) {
			return fmt.Errorf("the list of %q from %s is older than the one in use", l.Issuer(), l.issued.Format(time.RFC3339))
		}
	}
	return nil
}
