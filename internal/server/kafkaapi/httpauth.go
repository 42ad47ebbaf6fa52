package kafkaapi

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
)

// clientListeners returns the configuration in effect, and its listeners that are not reserved for nodes.
func (a *API) clientListeners() (*config.Broker, []config.Listener) {
	c := a.configs.In(a.opts.Metadata.Image())
	return c, slices.DeleteFunc(slices.Clone(c.Listeners), func(l config.Listener) bool { return slices.Contains(c.Cluster.Controllers, l.Name) })
}

// RequiresAuthentication reports whether any listener that clients can use authenticates them.
func (a *API) RequiresAuthentication() bool {
	c, listeners := a.clientListeners()
	return slices.ContainsFunc(listeners, c.AuthenticatesClients)
}

// AcceptsCertificates reports whether a client certificate alone authenticates an HTTP client. If all Kafka clients
// must authenticate with SASL, an inherited ssl.client.auth is not enough, because HTTP would then be a way around
// SASL.
func (a *API) AcceptsCertificates() bool {
	c, listeners := a.clientListeners()
	return c.HasOwnClientAuth(config.HTTPListener) ||
		slices.ContainsFunc(listeners, func(l config.Listener) bool { return !l.Authenticated() && c.AuthenticatesClients(l) })
}

// parsedSASL holds the SASL settings of the client listeners in one configuration.
type parsedSASL struct {
	config    *config.Broker
	listeners []*config.SASL
}

// saslOfClientListeners is cached, because parsing the JAAS users costs more than the rest of an HTTP request.
func (a *API) saslOfClientListeners() []*config.SASL {
	c, listeners := a.clientListeners()
	parsed := a.httpSASL.Load()
	if parsed == nil || parsed.config != c {
		parsed = &parsedSASL{config: c}
		for _, l := range listeners {
			if l.Authenticated() {
				parsed.listeners = append(parsed.listeners, c.SASL(l.Name))
			}
		}
		a.httpSASL.Store(parsed)
	}
	return parsed.listeners
}

// CheckPassword reports whether a user could authenticate with a password on some listener, by PLAIN or SCRAM.
func (a *API) CheckPassword(user, password string) (ok bool, failureDelay time.Duration) {
	listeners := a.saslOfClientListeners()
	for _, check := range []func(*authn.Users, []string, string, string) bool{a.passwords.Knows, a.passwords.Verify} {
		for _, settings := range listeners {
			users := authn.Users{Plain: settings.Plain, Scram: a.scramKeysOf}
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
	c, listeners := a.clientListeners()
	err = errors.New("no listener enables OAUTHBEARER")
	for _, l := range listeners {
		if s := c.SASL(l.Name).Tokens; s != nil && l.Authenticated() {
			if user, until, err = a.validatorFor(l.Name, s).User(ctx, token); err == nil {
				return user, until, checkUser(user)
			}
		}
	}
	return "", time.Time{}, err
}

// CertificateUser returns the user of a client certificate that the HTTP listener has verified.
func (a *API) CertificateUser(certificate *x509.Certificate) (string, error) {
	settings := a.opts.Config.TLS(config.HTTPListener)
	if settings.Truststore == "" && settings.Trusted == "" { // Without a truststore, a certificate from any public CA could claim a principal.
		return "", errors.New("client certificates need a truststore: set listener.name.http.ssl.truststore.location")
	}
	names, err := keystore.ParsePrincipalRules(settings.PrincipalRules)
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
	if a.logLimit.allow() {
		a.opts.Log.Warn("HTTP authentication failed", "err", err)
	}
}
