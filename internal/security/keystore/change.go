package keystore

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
)

// CheckChange rejects new listener settings that cannot be loaded, that bring an expired certificate, or that change the certificate's identity
// (KIP-226, KIP-978). The identity is not checked if the old settings are nil or can no longer be loaded.
func CheckChange(was, will *config.TLS) error {
	next, err := load(will)
	if err == nil {
		_, err = Roots(will)
	}
	if err == nil {
		previous, _ := loadRevocations(cmp.Or(was, new(config.TLS)), nil) // The change may be the repair of a damaged file.
		_, err = loadRevocations(will, previous)
	}
	if err == nil {
		_, err = ParsePrincipalRules(will.PrincipalRules)
	}
	if err != nil || was == nil {
		return err
	}
	last, err := load(was)
	if err != nil {
		return checkValidity(new(tls.Config), next)
	}
	if err := checkValidity(last, next); err != nil {
		return err
	}
	subjects, hosts := namesIn(last)
	newSubjects, newHosts := namesIn(next)
	if !will.AllowDNChanges && !slices.Equal(subjects, newSubjects) {
		return fmt.Errorf("the keystore is of %q, not of %q: see ssl.allow.dn.changes", newSubjects, subjects)
	}
	for _, h := range hosts {
		if !will.AllowSANChanges && !slices.Contains(newHosts, h) {
			return fmt.Errorf("the keystore does not name %s any more: see ssl.allow.san.changes", h)
		}
	}
	return nil
}

// checkValidity rejects a new certificate that no client would accept now. One that the listener already has passes, so
// that its other settings can still be changed.
func checkValidity(was, will *tls.Config) error {
	for _, own := range will.Certificates {
		if slices.ContainsFunc(was.Certificates, func(c tls.Certificate) bool { return bytes.Equal(c.Certificate[0], own.Certificate[0]) }) {
			continue
		}
		switch leaf, err := x509.ParseCertificate(own.Certificate[0]); {
		case err != nil:
			return err
		case time.Now().After(leaf.NotAfter):
			return fmt.Errorf("the certificate of %q expired at %s", leaf.Subject, leaf.NotAfter.Format(time.RFC3339))
		case time.Now().Before(leaf.NotBefore):
			return fmt.Errorf("the certificate of %q is not valid before %s", leaf.Subject, leaf.NotBefore.Format(time.RFC3339))
		}
	}
	return nil
}

// namesIn returns the sorted subjects of a listener's certificates, and their subject alternative names.
func namesIn(c *tls.Config) (subjects, hosts []string) {
	for _, own := range c.Certificates {
		leaf, err := x509.ParseCertificate(own.Certificate[0])
		if err != nil {
			continue // Cannot happen: an invalid certificate would have failed to load.
		}
		subjects, hosts = append(subjects, leaf.Subject.String()), append(hosts, leaf.DNSNames...)
		for _, ip := range leaf.IPAddresses {
			hosts = append(hosts, ip.String())
		}
	}
	slices.Sort(subjects)
	return subjects, hosts
}
