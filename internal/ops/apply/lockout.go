package apply

import (
	"context"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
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
	var late []string
	if (d.Prune != "" || d.callerSteps != nil) && d.mayRevoke(missing, admin.ACLResourceCluster) {
		last, missing = split(missing, isOnCluster)
		late, topics = split(topics, func(name string) bool { return d.needsACLs(name, missing, last) })
	}
	d.deleteTopics(first, nil)
	d.grantACLs(missing)
	d.deleteTopics(topics, missing)
	d.pruneACLs() // It spares those of the cluster, which the remaining steps need.
	d.pruneUsers()
	d.Steps = append(d.Steps, d.callerSteps...)
	d.grantACLs(last) // The connection to the controller outlasts the caller's credentials.
	d.deleteTopics(late, slices.Concat(missing, last))
}

func isOnCluster(a admin.ACL) bool { return a.Resource == admin.ACLResourceCluster }

// needsACLs reports whether the caller is more likely to be allowed to delete a topic after the last ACLs than before them.
func (d *differ) needsACLs(topic string, earlier, last []admin.ACL) bool {
	if !d.have.lacksDelete[topic] {
		return false
	}
	all := slices.Concat(earlier, last)
	callers := possibleCallers(d.Caller, d.have.ACLs, all)
	before, _ := deleteRight{topic, d.have.ACLs, earlier, d.have.mayBeKafka}.holders(callers)
	after, _ := deleteRight{topic, d.have.ACLs, all, d.have.mayBeKafka}.holders(callers)
	return after > before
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
// on the cluster, where brokers do not list it. It returns a risk if that depends on a principal or address that is unknown.
func (d *differ) checkGetsDelete(ctx context.Context, t Target, topic string, added []admin.ACL) ([]string, error) {
	denied := fmt.Errorf("%w: you need DELETE on the topic", wire.TopicAuthorizationFailed)
	if checkMayAlterCluster(ctx, t) != nil {
		return nil, denied
	}
	existing, err := t.Admin.ACLs(ctx)
	if err != nil {
		return nil, err
	}
	callers := possibleCallers(d.Caller, existing, added)
	switch possible, certain := (deleteRight{topic, existing, added, d.have.mayBeKafka}).holders(callers); {
	case possible == 0:
		return nil, denied
	case certain < len(callers):
		return []string{"the plan stops at topic " + topic + " unless an ACL allows DELETE to your principal and address"}, nil
	}
	return nil, nil
}
