package broker

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/server/kafkaapi"
)

const (
	anonymous = "ANONYMOUS"

	nodeCredentialsAdvice = "use the cluster key (cluster.key, barnabas cluster secure), SASL between nodes, or a listener that only nodes use " +
		"(inter.broker.listener.name, controller.listener.names)"
)

// LocalImage implements [kafkaapi.Cluster].
func (c *cluster) LocalImage() *metadata.Image { return c.b.quorum.HintImage() }

// MetadataLoaded implements [kafkaapi.Cluster].
func (c *cluster) MetadataLoaded() bool { return c.b.quorum.HasCaughtUp() || c.b.serves() }

// CertificatePrincipal implements [kafkaapi.Cluster].
func (c *cluster) CertificatePrincipal(listener string) string {
	return c.b.certificatePrincipal(listener)
}

func (b *Broker) certificatePrincipal(listener string) string {
	if user, ok := b.logins.certified[listener]; ok {
		return user
	}
	return anonymous
}

// certifiedUsers returns this node's principal on each inter-node listener where clients are known by certificate.
// Errors in the keystore or the mapping rules are reported when the listener is opened.
func certifiedUsers(c *config.Broker) map[string]string {
	users := map[string]string{}
	for _, l := range c.Doors() {
		if l.Authenticated() || !c.AuthenticatesClients(l) || !slices.Contains(c.Cluster.Ways(), l.Name) {
			continue
		}
		if user, err := keystore.OwnUser(c.TLS(l.Name)); err == nil {
			users[l.Name] = user
		}
	}
	return users
}

// lacksNodeCredentials reports whether access is restricted, and yet nodes have nothing that tells them from clients
// on the inter-broker listener.
func (b *Broker) lacksNodeCredentials(c *config.Broker) bool {
	i := slices.IndexFunc(c.Listeners, func(l config.Listener) bool { return l.Name == c.Cluster.Listener })
	if i < 0 || c.Listeners[i].Authenticated() || c.Cluster.IsForNodes(c.Cluster.Listener) || !c.RestrictsAccess() || b.trust.Step() == clustertls.RefusePlain {
		return false
	}
	return c.Authorizer == nil || !slices.Contains(c.Authorizer.Super, "User:"+b.certificatePrincipal(c.Cluster.Listener))
}

// checkNodeCredentials fails the bootstrap of a cluster whose nodes would reject each other.
func (b *Broker) checkNodeCredentials() error {
	c := b.config
	if c.Cluster.Founders <= 1 || len(c.NodeDoors) > 0 || !b.lacksNodeCredentials(c) || b.certificatePrincipal(c.Cluster.Listener) != anonymous {
		return nil
	}
	return &config.InvalidError{Message: "authentication or an authorizer is configured, but nodes have no credentials on listener " +
		c.Cluster.Listener + ", which clients use too: " + nodeCredentialsAdvice}
}

// auditAccess returns a hearer that logs, once each, the ways in which this node is more open than its configuration suggests.
func (b *Broker) auditAccess() hearer {
	b.reportAccessPlugins(b.configIn(b.quorum.Image()))
	var reportedNodes, reportedSecrets bool
	return func(_ *metadata.Delta, image *metadata.Image) {
		c := b.configIn(image)
		if !reportedNodes && b.lacksNodeCredentials(c) && kafkaapi.SharesListenerWithNodes(c, image, b.self()) {
			reportedNodes = true
			b.log("broker").Error("nodes have no credentials on a listener that clients use too, so clients can send node requests and read the metadata log",
				"listener", c.Cluster.Listener, "action", nodeCredentialsAdvice)
		}
		if !reportedSecrets && !c.RestrictsAccess() && b.trust.Step() != clustertls.RefusePlain && holdsSecrets(image) {
			reportedSecrets = true
			b.log("broker").Warn("the metadata log holds secrets, and without authentication or an authorizer a client can fetch it by acting as a joining node",
				"action", "run barnabas cluster secure, or configure authentication")
		}
	}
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
