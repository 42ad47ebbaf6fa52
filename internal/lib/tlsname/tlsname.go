// Package tlsname prepares a client's TLS configuration for one host.
package tlsname

import (
	"cmp"
	"crypto/tls"
)

// ForHost returns a copy of c with ServerName set to host, unless c already has a ServerName. The copy's
// VerifyConnection always receives that name. Package tls would pass an empty name for an IP address, which is not
// sent as SNI.
func ForHost(c *tls.Config, host string) *tls.Config {
	c = c.Clone()
	c.ServerName = cmp.Or(c.ServerName, host)
	if verify, name := c.VerifyConnection, c.ServerName; verify != nil {
		c.VerifyConnection = func(s tls.ConnectionState) error {
			s.ServerName = cmp.Or(s.ServerName, name)
			return verify(s)
		}
	}
	return c
}
