// Package nodeauth holds the credentials with which a node authenticates to other nodes, and reports configurations
// in which nodes cannot be distinguished from clients. It opens no connections.
//
// Its tests are in internal/broker, internal/cli and internal/test/simulation.
package nodeauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/security/oauth"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/sasl"
)

// Options configure an Auth.
type Options struct {
	Config *config.Broker
	FS     vfs.FS
	// MetadataDir is the directory in which package clustertls stores its state.
	MetadataDir string
	// Redial is called when connections to other nodes must be replaced, because their use of TLS or its key changes.
	Redial func()
	// CloseIf closes the incoming connections for which cause returns an error.
	CloseIf func(cause func(*listener.Conn) error)
	// Go starts a goroutine that the node waits for when it stops.
	Go    func(func())
	Now   func() time.Time
	Clock clustertime.Clock
	Log   *slog.Logger
}

// Auth holds this node's credentials for inter-broker connections. Its fields do not change after Open.
type Auth struct {
	// Trust is the state of the built-in inter-broker TLS (cluster.key, barnabas cluster secure).
	Trust *clustertls.Manager
	// Users has this node's own SASL user by listener.
	Users map[string]*authn.InterBrokerUser

	opts       Options
	mechanisms map[string]sasl.Mechanism // Keyed by listener name.
	// certificateUsers holds the principal of this node's certificate, for each listener that identifies nodes by
	// certificate.
	certificateUsers map[string]string
}

// Open loads the credentials, and refreshes OAUTHBEARER tokens until ctx ends. It must run before any other node is
// contacted.
func Open(ctx context.Context, o Options) (*Auth, error) {
	a := &Auth{opts: o, Users: map[string]*authn.InterBrokerUser{}, mechanisms: map[string]sasl.Mechanism{}, certificateUsers: certificateUsers(o.Config)}
	var err error
	a.Trust, err = clustertls.Open(clustertls.Options{
		FS: o.FS, Dir: o.MetadataDir, Key: o.Config.Cluster.Key, Now: o.Now, Clock: o.Clock,
		StepChanged: a.stepChanged, KeyChanged: a.keyChanged, KeyDropped: a.keyDropped,
	})
	if err != nil {
		return nil, err
	}
	a.warnOfOutdatedKey()
	if l := o.Config.QuorumListener(); a.Trust.Step() > clustertls.Plain && !l.Plain() {
		return nil, fmt.Errorf("the cluster is secured with its own key, but the inter-broker listener %s uses %s: set it back to PLAINTEXT, and run barnabas cluster secure --off before you change it", l.Name, l.Protocol)
	}
	listeners := slices.Clone(o.Config.AllListeners())
	if remote := o.Config.Cluster.Remote; remote != nil {
		listeners = append(listeners, *remote)
	}
	for _, l := range listeners {
		if credentials := o.Config.NodeCredentials(l); credentials != nil {
			a.Users[l.Name], a.mechanisms[l.Name] = a.startSASL(ctx, l.Name, credentials)
		}
	}
	return a, nil
}

// Mechanism returns the SASL mechanism for connections to a listener, or nil if nodes do not use SASL there.
func (a *Auth) Mechanism(listener string) sasl.Mechanism { return a.mechanisms[listener] }

func (a *Auth) startSASL(ctx context.Context, listener string, l *config.NodeCredentials) (*authn.InterBrokerUser, sasl.Mechanism) {
	mechanism := sasl.Plain
	switch l.Mechanism {
	case authn.ScramSHA256:
		mechanism = sasl.ScramSHA256
	case authn.ScramSHA512:
		mechanism = sasl.ScramSHA512
	case authn.Bearer:
		h := oauth.NewTokenSource(l.Grant, a.opts.Now)
		a.opts.Go(func() {
			h.Run(ctx, func(err error) {
				a.opts.Log.Warn("cannot refresh the OAUTHBEARER token for inter-broker authentication", "listener", listener, "err", err)
			})
		})
		return authn.InterBrokerTokenUser(h.User), sasl.OAuthBearer(h.Token, l.Grant.Extensions)
	}
	if l.AlternatePassword != "" {
		a.opts.Log.Warn("accepting a second password from other nodes", "listener", listener, "user", l.AlternateUser,
			"action", "remove alternate_password from sasl.jaas.config once all nodes use the new password")
	}
	own, alternate := authn.Login{User: l.User, Password: l.Password}, authn.Login{User: l.AlternateUser, Password: l.AlternatePassword}
	return authn.NewInterBrokerUser(l.Mechanism, own, alternate), mechanism(l.User, l.Password)
}

func (a *Auth) stepChanged(from, to clustertls.Step) {
	a.opts.Log.Info("inter-broker TLS mode changed", "step", to.String())
	if from >= clustertls.DialTLS != (to >= clustertls.DialTLS) {
		a.opts.Redial()
	}
}

func (a *Auth) keyChanged() {
	a.opts.Log.Info("connecting to other nodes with the new cluster key")
	a.warnOfOutdatedKey()
	a.opts.Redial()
}

func (a *Auth) keyDropped(hasIssued func(*x509.Certificate) bool) {
	a.opts.Log.Info("deleted a cluster key that is no longer used, closing its connections")
	a.opts.Redial()
	a.opts.CloseIf(func(c *listener.Conn) error {
		if hasIssued(c.Certificate()) {
			return clustertls.ErrKeyReplaced
		}
		return nil
	})
}

func (a *Auth) warnOfOutdatedKey() {
	if a.Trust.IsSettingOutdated() {
		a.opts.Log.Warn("cluster.key is outdated after a key rotation, using the key in the data directory",
			"action", "set cluster.key to the output of barnabas cluster key, or this node cannot join with an empty disk")
	}
}

// OptionalTLS is [listener.Options.OptionalTLS] of a listener.
func (a *Auth) OptionalTLS(l config.Listener) func() *tls.Config {
	if !l.Plain() || !slices.Contains(a.opts.Config.Cluster.NodeListenerNames(), l.Name) {
		return nil
	}
	return a.Trust.ServerConfig
}

// CertificatePrincipal returns the principal that other nodes see for this node on a listener without SASL.
func (a *Auth) CertificatePrincipal(listener string) string {
	if user, ok := a.certificateUsers[listener]; ok {
		return user
	}
	return anonymous
}

// Principals returns this node's SASL user and certificate principal on a listener. At least one of them is empty.
func (a *Auth) Principals(listener string) (saslUser, certificate string) {
	return a.Users[listener].Name(), a.certificateUsers[listener]
}

// certificateUsers returns this node's principal on each inter-node listener where clients are known by certificate.
// Errors in the keystore or the mapping rules are reported when the listener is opened.
func certificateUsers(c *config.Broker) map[string]string {
	users := map[string]string{}
	for _, l := range c.AllListeners() {
		if l.Authenticated() || !c.AuthenticatesClients(l) || !slices.Contains(c.Cluster.NodeListenerNames(), l.Name) {
			continue
		}
		if user, err := keystore.OwnPrincipal(c.TLS(l.Name)); err == nil {
			users[l.Name] = user
		}
	}
	return users
}
