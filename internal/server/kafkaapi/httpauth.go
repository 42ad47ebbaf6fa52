package kafkaapi

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

// httpAuth is what HTTP authentication needs from one configuration. It is cached, because parsing the JAAS users costs
// more than the rest of an HTTP request.
type httpAuth struct {
	config *config.Broker
	// required and acceptsCertificates are the results of RequiresAuthentication and AcceptsCertificates.
	required, acceptsCertificates bool
	sasl                          []listenerSASL
	principalRules                func() (keystore.PrincipalMapper, error)
}

// listenerSASL holds the SASL settings of a client listener.
type listenerSASL struct {
	name string
	*config.SASL
}

func (h *authnHandler) httpAuth() *httpAuth {
	c := h.configs.In(h.image())
	if cached := h.httpAuthCache.Load(); cached != nil && cached.config == c {
		return cached
	}
	x := &httpAuth{config: c, acceptsCertificates: c.HasOwnClientAuth(config.HTTPListener), principalRules: sync.OnceValues(h.parseHTTPPrincipalRules)}
	for _, l := range c.Listeners {
		if slices.Contains(c.Cluster.Controllers, l.Name) {
			continue
		}
		x.required = x.required || c.AuthenticatesClients(l)
		if l.Authenticated() {
			x.sasl = append(x.sasl, listenerSASL{l.Name, c.SASL(l.Name)})
		} else if c.AuthenticatesClients(l) {
			x.acceptsCertificates = true
		}
	}
	h.httpAuthCache.Store(x)
	return x
}

// RequiresAuthentication reports whether any listener that clients can use authenticates them.
func (a *API) RequiresAuthentication() bool { return a.authn.requiresAuthentication() }

func (h *authnHandler) requiresAuthentication() bool { return h.httpAuth().required }

// AcceptsCertificates reports whether a client certificate alone authenticates an HTTP client. If all Kafka clients
// must authenticate with SASL, an inherited ssl.client.auth is not enough, because HTTP would then be a way around
// SASL.
func (a *API) AcceptsCertificates() bool { return a.authn.httpAuth().acceptsCertificates }

// ReauthInterval returns the shortest connections.max.reauth.ms of the client listeners, or 0 if none has one.
func (a *API) ReauthInterval() (shortest time.Duration) {
	for _, l := range a.authn.httpAuth().sasl {
		for _, lifetime := range l.SessionLifetime {
			if lifetime > 0 && (shortest == 0 || lifetime < shortest) {
				shortest = lifetime
			}
		}
	}
	return shortest
}

// CheckPassword reports whether a user could authenticate with a password on some listener, by PLAIN or SCRAM.
func (a *API) CheckPassword(user, password string) (ok bool, failureDelay time.Duration) {
	listeners := a.authn.httpAuth().sasl
	for _, check := range []func(*authn.Users, []string, string, string) bool{a.authn.passwords.Knows, a.authn.passwords.Verify} {
		for _, settings := range listeners {
			users := authn.Users{Plain: settings.Plain, Scram: a.authn.scramKeysOf}
			if checkUser(user) == nil && check(&users, settings.Mechanisms, user, password) {
				return true, 0
			}
			failureDelay = settings.FailureDelay
		}
	}
	return false, failureDelay
}

// CheckToken returns the user and expiry of a token that some listener would accept by OAUTHBEARER.
func (a *API) CheckToken(ctx context.Context, token string) (user string, until time.Time, err error) {
	err = errors.New("no listener enables OAUTHBEARER")
	for _, l := range a.authn.httpAuth().sasl {
		if l.Tokens != nil {
			if user, until, err = a.authn.validatorFor(l.name, l.Tokens).User(ctx, token); err == nil {
				return user, until, checkUser(user)
			}
		}
	}
	return "", time.Time{}, err
}

func (h *authnHandler) parseHTTPPrincipalRules() (none keystore.PrincipalMapper, err error) {
	settings := h.config.TLS(config.HTTPListener)
	if settings.Truststore == "" && settings.Trusted == "" { // Without a truststore, a certificate from any public CA could claim a principal.
		return none, errors.New("client certificates need a truststore: set listener.name.http.ssl.truststore.location")
	}
	return keystore.ParsePrincipalRules(settings.PrincipalRules)
}

// CertificateUser returns the user of a client certificate that the HTTP listener has verified.
func (a *API) CertificateUser(certificate *x509.Certificate) (string, error) {
	names, err := a.authn.httpAuth().principalRules()
	if err != nil {
		return "", err
	}
	user, err := names.Principal(certificate)
	if err != nil {
		return "", err
	}
	return user, checkUser(user)
}

// LogFailedAuthentication logs the failure of an HTTP client, at a limited rate.
func (a *API) LogFailedAuthentication(err error) {
	a.stats.FailedAuthentications.Add(1)
	if a.view.logLimit.allow() {
		a.opts.Log.Warn("HTTP authentication failed", "err", err)
	}
}
