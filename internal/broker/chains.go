package broker

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// sayRoles logs changes of this node's role in the chains of cluster.chains: head, middle, tail or solo among the
// live nodes, or none. Caller holds acting.
func (b *Broker) sayRoles(image *metadata.Image) {
	roles := map[string]string{}
	for _, c := range b.configIn(image).Cluster.Chains {
		up := slices.DeleteFunc(slices.Clone(c.Nodes), func(n int32) bool {
			x := image.Broker(model.NodeID(n))
			return x == nil || x.Fenced
		})
		if role := metadata.RoleIn(up, int32(b.self())); role != "" {
			roles[c.Name] = role
		}
	}
	for name, role := range roles {
		if b.roles[name] != role {
			b.log("broker").Info("chain role changed", "chain", name, "role", role)
		}
	}
	for name := range b.roles {
		if roles[name] == "" {
			b.log("broker").Info("chain role changed", "chain", name, "role", "none")
		}
	}
	b.roles = roles
}
