package keystore

import (
	"crypto/x509"
	"time"
)

// renewalNotice is how long before its expiry a certificate should have been renewed.
const renewalNotice = 28 * 24 * time.Hour

// IsExpiring reports whether a certificate expires soon or has expired. A short-lived one gets a fifth of its lifetime,
// because automatic renewal usually happens when a third is left.
func IsExpiring(c *x509.Certificate, now time.Time) bool {
	return c.NotAfter.Sub(now) < min(renewalNotice, c.NotAfter.Sub(c.NotBefore)/5)
}
