package kafkaapi

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// checkNodeUsers rejects a whole request that would change or remove a SCRAM user of the nodes, because the password in
// their configuration would keep working. Storing that same password is allowed. The receiving node and the controller
// both check, since a dedicated controller does not know the brokers' password.
func (h *securityHandler) checkNodeUsers(c *call, q *wire.AlterUserScramCredentialsRequest) wire.Response {
	image := h.image()
	records, results := controller.AlterScram(image, q)
	for _, d := range q.Deletions {
		if node, ok := h.nodeWithUser(image, d.Name); ok {
			return nodeUserRejection(results, d.Name, node)
		}
	}
	for _, r := range records {
		if k, ok := r.Message.(*wire.UserScramCredentialRecord); ok {
			if node, ok := h.nodeWithUser(image, k.Name); ok && !h.mayStore(c, image, k) {
				return nodeUserRejection(results, k.Name, node)
			}
		}
	}
	return nil
}

// nodeWithUser returns a node that has a SCRAM user in its configuration, preferably this one.
func (h *securityHandler) nodeWithUser(image *metadata.Image, user string) (model.NodeID, bool) {
	if h.isOwnUser(user) {
		return h.self, true
	}
	for _, n := range image.Nodes() {
		if n.Supports(controller.ScramUserFeature(user)) {
			return n.ID, true
		}
	}
	return model.NoNode, false
}

func (h *securityHandler) isOwnUser(user string) bool {
	for _, own := range h.interBrokerUsers {
		if own.IsScramUser(user) {
			return true
		}
	}
	return false
}

// mayStore reports whether a credential of a node's user has the configured password, or another node decides that.
func (h *securityHandler) mayStore(c *call, image *metadata.Image, k *wire.UserScramCredentialRecord) bool {
	if h.isOwnUser(k.Name) {
		return h.hasOwnPassword(k)
	}
	lacksUser := func(b *metadata.Broker) bool { return !b.Supports(controller.ScramUserFeature(k.Name)) }
	wasChecked := c.envelope != nil && !slices.ContainsFunc(image.Brokers(), lacksUser)
	return wasChecked || h.controller.mustForward(c)
}

func (h *securityHandler) hasOwnPassword(k *wire.UserScramCredentialRecord) bool {
	mechanism := authn.ScramSHA256
	if k.Mechanism == metadata.ScramSHA512 {
		mechanism = authn.ScramSHA512
	}
	for _, own := range h.interBrokerUsers {
		if own.IsScramUser(k.Name) && own.HasPassword(mechanism, k.Name, scramKeysIn(k)) {
			return true
		}
	}
	return false
}

func nodeUserRejection(results []controller.ScramResult, user string, node model.NodeID) wire.Response {
	r := wire.NewAlterUserScramCredentialsResponse()
	text := truncateMessage(fmt.Sprintf("Nothing was changed: node %d authenticates as %.64q, and the password in its sasl.jaas.config would keep working. "+
		`Replace it there first: see "A credential has leaked" in the manual.`, node, user))
	for _, x := range results {
		of := wire.Extend(&r.Results)
		of.User, of.ErrorCode, of.ErrorMessage = x.User, int16(wire.UnacceptableCredential), text
	}
	return r
}

// WarnOfSecondNodePassword logs each SCRAM user of this node that has another password in the metadata.
func (a *API) WarnOfSecondNodePassword() {
	for _, mechanism := range []string{authn.ScramSHA256, authn.ScramSHA512} {
		a.view.image().ScramCredentials(scramNumber(mechanism), func(k *wire.UserScramCredentialRecord) {
			if a.security.isOwnUser(k.Name) && !a.security.hasOwnPassword(k) {
				a.opts.Log.Warn("the nodes' SCRAM user has two passwords: that of sasl.jaas.config works where nodes authenticate, and the stored one elsewhere",
					"user", k.Name, "mechanism", mechanism,
					"action", `store the configured password with barnabas user add, or replace it as in "A credential has leaked" in the manual`)
			}
		})
	}
}
