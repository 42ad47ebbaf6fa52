package nodeauth

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/routes"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
)

const (
	anonymous = "ANONYMOUS"

	nodeCredentialsAdvice = "use the cluster key (cluster.key, barnabas cluster secure), SASL between nodes, or a listener that only nodes use " +
		"(inter.broker.listener.name, controller.listener.names)"
)

// lacksNodeCredentials reports whether access is restricted, but nodes have no credentials that distinguish them
// from clients on the inter-broker listener.
func (a *Auth) lacksNodeCredentials(c *config.Broker) bool {
	i := slices.IndexFunc(c.Listeners, func(l config.Listener) bool { return l.Name == c.Cluster.Listener })
	if i < 0 || c.Listeners[i].Authenticated() || c.Cluster.IsForNodes(c.Cluster.Listener) || !c.RestrictsAccess() || a.Trust.Step() == clustertls.RejectPlain {
		return false
	}
	return c.Authorizer == nil || !slices.Contains(c.Authorizer.Super, "User:"+a.CertificatePrincipal(c.Cluster.Listener))
}

// CheckBootstrap fails the bootstrap of a cluster whose nodes would reject each other.
func (a *Auth) CheckBootstrap() error {
	c := a.opts.Config
	if c.Cluster.BootstrapExpect <= 1 || len(c.ControllerListeners) > 0 || !a.lacksNodeCredentials(c) || a.CertificatePrincipal(c.Cluster.Listener) != anonymous {
		return nil
	}
	return &config.InvalidError{Message: "authentication or an authorizer is configured, but nodes have no credentials on listener " +
		c.Cluster.Listener + ", which clients use too: " + nodeCredentialsAdvice}
}

// NewAuditor returns a function that examines each new image and logs every way in which this node is more open than
// its configuration suggests. Each finding is logged once. configFor returns the effective configuration for an
// image.
func (a *Auth) NewAuditor(self model.NodeID, current *metadata.Image, configFor func(*metadata.Image) *config.Broker) func(*metadata.Delta, *metadata.Image) {
	a.reportUnenforced(configFor(current))
	var reportedNodes, reportedSecrets bool
	return func(_ *metadata.Delta, image *metadata.Image) {
		c := configFor(image)
		if !reportedNodes && a.lacksNodeCredentials(c) && sharesQuorumWithClients(routes.New(c, image, self), c.Cluster.Listener) {
			reportedNodes = true
			a.opts.Log.Error("nodes have no credentials on a listener that clients use too, so clients can send node requests and read the metadata log",
				"listener", c.Cluster.Listener, "action", nodeCredentialsAdvice)
		}
		if !reportedSecrets && !c.RestrictsAccess() && a.Trust.Step() != clustertls.RejectPlain && holdsSecrets(image) {
			reportedSecrets = true
			a.opts.Log.Warn("the metadata log holds secrets, and without authentication or an authorizer a client can fetch it by acting as a joining node",
				"action", "run barnabas cluster secure, or configure authentication")
		}
	}
}

func sharesQuorumWithClients(t *routes.Table, listener string) bool {
	return t.Roles(listener).HasAny(config.ControllerRole) && t.ExpectsNode(listener, "")
}

// holdsSecrets reports whether an image has SCRAM credentials, or passwords among the dynamic broker settings.
func holdsSecrets(image *metadata.Image) bool {
	_, users := image.ScramUsers()
	found := len(users) > 0
	image.Configs(metadata.ResourceBroker, func(_ string, values map[string]string) bool {
		for name := range values {
			found = found || config.IsSecret(name)
		}
		return !found
	})
	return found
}
