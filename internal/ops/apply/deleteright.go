package apply

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

const everyone = "User:" + acl.Wildcard

// possibleCallers returns the principals that a caller with ALTER on the cluster can have, unless it is a super user. user
// is its SASL user, or "". In the result, everyone stands for a principal that no ACL names.
func possibleCallers(user string, existing, added []admin.ACL) (principals []string) {
	for _, a := range existing {
		if isOnCluster(a) && !a.Deny && covers(a, admin.ACLOperationAlter) {
			principals = append(principals, a.Principal)
		}
	}
	isOpen := len(principals) == 0 || slices.Contains(principals, everyone)
	if user != "" && (isOpen || slices.Contains(principals, "User:"+user)) {
		return []string{"User:" + user}
	}
	if isOpen {
		principals = append(principals, everyone)
		for _, a := range slices.Concat(existing, added) {
			principals = append(principals, a.Principal)
		}
	}
	slices.Sort(principals)
	return slices.Compact(principals)
}

func covers(a admin.ACL, operation int8) bool {
	return a.Operation == operation || a.Operation == admin.ACLOperationAll
}

// deleteRight is the right to delete a topic once some ACLs are added, for a caller to whom the topic's existing ACLs deny it.
type deleteRight struct {
	topic           string
	existing, added []admin.ACL
	mayBeKafka      bool
}

// holders counts the principals that have the right from some address, and those that have it from every address.
func (r deleteRight) holders(principals []string) (possible, certain int) {
	onCluster, _ := split(slices.Concat(r.existing, r.added), isOnCluster)
	if len(onCluster) == 0 && r.mayBeKafka { // Only Kafka lets allow.everyone.if.no.acl.found on the cluster override topic ACLs.
		return len(principals), len(principals)
	}
	onTopic, _ := split(r.added, r.isOnTopic)
	denials, _ := split(r.existing, func(a admin.ACL) bool { return a.Deny && r.isOnTopic(a) })
	onTopic = append(onTopic, denials...)
	for _, p := range principals {
		somewhere, everywhere := allowDelete(onCluster, p)
		somewhereByTopic, everywhereByTopic := allowDelete(onTopic, p)
		if somewhere || somewhereByTopic {
			possible++
		}
		if everywhere || everywhereByTopic {
			certain++
		}
	}
	return possible, certain
}

func (r deleteRight) isOnTopic(a admin.ACL) bool {
	matches := a.Name == r.topic || a.Name == acl.Wildcard || a.Prefixed && strings.HasPrefix(r.topic, a.Name)
	return a.Resource == admin.ACLResourceTopic && matches
}

// allowDelete reports whether the ACLs of one resource allow DELETE to a principal from some address, and from every address.
func allowDelete(acls []admin.ACL, principal string) (somewhere, everywhere bool) {
	isDeniedSomewhere := false
	for _, a := range acls {
		switch isForAnyHost := a.Host == "" || a.Host == acl.Wildcard; {
		case a.Principal != principal && a.Principal != everyone || !covers(a, admin.ACLOperationDelete):
		case a.Deny && isForAnyHost:
			return false, false
		case a.Deny:
			isDeniedSomewhere = true
		default:
			somewhere, everywhere = true, everywhere || isForAnyHost
		}
	}
	return somewhere, everywhere && !isDeniedSomewhere
}
