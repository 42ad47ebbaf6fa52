package apply

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// A plan may take rights from its own caller. A client cannot ask for its principal, so it cannot tell which ACLs do that.
// This file therefore puts each step before those that could revoke the right that it needs.

// grantAndPrune adds the new ACLs and all deletions. The new ACLs of a resource type stay in one step, so that none allows
// what another is about to deny.
func (d *differ) grantAndPrune() {
	missing, topics := d.missingACLs(), d.staleTopics()
	var first []string
	if d.mayRevoke(missing, admin.ACLResourceTopic) {
		topics, first = split(topics, func(name string) bool { return d.have.lacksDelete[name] })
	}
	var last []admin.ACL
	if (d.Prune != "" || d.callerSteps != nil) && d.mayRevoke(missing, admin.ACLResourceCluster) && !d.needsClusterDelete(topics, missing) {
		last, missing = split(missing, isOnCluster)
	}
	d.deleteTopics(first, nil)
	d.grantACLs(missing)
	d.deleteTopics(topics, missing)
	d.pruneACLs() // It spares those of the cluster, which the remaining steps need.
	d.pruneUsers()
	d.Steps = append(d.Steps, d.callerSteps...)
	d.grantACLs(last) // The connection to the controller outlasts the caller's credentials.
}

func isOnCluster(a admin.ACL) bool { return a.Resource == admin.ACLResourceCluster }

// needsClusterDelete reports whether the deletion of a topic may depend on a new ACL of the cluster.
func (d *differ) needsClusterDelete(topics []string, added []admin.ACL) bool {
	return slices.ContainsFunc(topics, func(name string) bool {
		return d.have.lacksDelete[name] && slices.ContainsFunc(added, func(a admin.ACL) bool { return isOnCluster(a) && allowsDelete(a, name) })
	})
}

func split[T any](all []T, selects func(T) bool) (selected, others []T) {
	for _, x := range all {
		if selects(x) {
			selected = append(selected, x)
		} else {
			others = append(others, x)
		}
	}
	return selected, others
}

// mayRevoke reports whether new ACLs can take a right on a resource type from any principal.
func (d *differ) mayRevoke(added []admin.ACL, resource int8) bool {
	return slices.ContainsFunc(added, func(a admin.ACL) bool { return a.Resource == resource && (a.Deny || !d.have.deniesByDefault) })
}

// addUserStep adds a step that changes a user's credentials. It holds back the caller's, because new connections fail after it.
func (d *differ) addUserStep(user string, s *Step) {
	if _, exists := d.have.Users[user]; exists && user == d.Caller {
		d.callerSteps = append(d.callerSteps, s)
	} else {
		d.Steps = append(d.Steps, s)
	}
}

// checkGetsDelete is for a caller without DELETE on a topic. It needs that from the ACLs that the plan has added by then, or
// on the cluster, where brokers do not list it.
func checkGetsDelete(ctx context.Context, t Target, topic string, added []admin.ACL) error {
	denied := fmt.Errorf("%w: you need DELETE on the topic", wire.TopicAuthorizationFailed)
	if checkMayAlterCluster(ctx, t) != nil {
		return denied
	}
	existing, err := t.Admin.ACLs(ctx)
	if err != nil {
		return err
	}
	ofCluster, _ := split(existing, isOnCluster)
	// With allow.everyone.if.no.acl.found, Kafka lets everyone delete topics until the cluster has an ACL.
	if len(ofCluster) == 0 || slices.ContainsFunc(append(ofCluster, added...), func(a admin.ACL) bool { return allowsDelete(a, topic) }) {
		return nil
	}
	return denied
}

func allowsDelete(a admin.ACL, topic string) bool {
	if a.Deny || a.Operation != admin.ACLOperationDelete && a.Operation != admin.ACLOperationAll {
		return false
	}
	matches := a.Name == topic || a.Name == acl.Wildcard || a.Prefixed && strings.HasPrefix(topic, a.Name)
	return isOnCluster(a) || a.Resource == admin.ACLResourceTopic && matches
}
