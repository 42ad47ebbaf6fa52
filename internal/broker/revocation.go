package broker

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/server/listener"
)

// revocationInterval is how often open connections are compared with the revocation lists. Files are not reloaded more often.
const revocationInterval = 5 * time.Second

// enforceRevocations closes the connections of peers whose certificates become revoked, until ctx ends. It looks at all
// connections each time, because a handshake that began before a reload may finish after it.
func (b *Broker) enforceRevocations(ctx context.Context) {
	b.closeRevoked() // HTTPS must have a dynamically set list before the node is ready.
	b.warnOfExpiredRevocationLists()
	b.running.Go(func() {
		for backoff.Sleep(ctx, revocationInterval); ctx.Err() == nil; backoff.Sleep(ctx, revocationInterval) {
			b.closeRevoked()
			b.certificateFindings.Store(new(b.checkCertificates()))
		}
	})
}

func (b *Broker) closeRevoked() {
	keystores := b.keystores()
	for name, server := range b.listeners.servers() {
		if keystores[name] == nil {
			continue
		}
		if revocations := keystores[name].Revocations(); revocations != nil {
			server.CloseIf(func(c *listener.Conn) error { return revocations.Check(c.VerifiedChains()) })
		}
	}
	if b.http != nil && b.http.Certificates != nil {
		b.http.Certificates.SetRevocationFile(b.configFor(b.Image()).TLS(config.HTTPListener).CRL)
		b.http.Certificates.CloseRevoked()
	}
	b.dialer.CloseRevoked(func(listener string) string { return b.configFor(b.Image()).TLS(listener).CRL })
}

func (b *Broker) warnOfExpiredRevocationLists() {
	for name, k := range b.keystores() {
		for _, list := range k.Revocations().Expired(b.opts.Now()) {
			b.log("broker").Error("certificate revocation list has expired, and may lack recent revocations; renew it",
				"listener", name, "issuer", list.Issuer(), "expiry", list.NextUpdate)
		}
	}
}

// keystores returns the certificates of each TLS listener by its name, including the HTTP listener.
func (b *Broker) keystores() map[string]*keystore.Reloader {
	all := map[string]*keystore.Reloader{}
	if b.http != nil && b.http.Certificates != nil {
		all[config.HTTPListener] = b.http.Certificates
	}
	b.listeners.mu.Lock()
	defer b.listeners.mu.Unlock()
	for _, d := range b.listeners.mu.open {
		if d.certificates != nil {
			all[d.Name] = d.certificates
		}
	}
	return all
}
