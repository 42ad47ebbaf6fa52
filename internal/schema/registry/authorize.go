package registry

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// authorize checks an operation on scope. A subject uses the ACLs of its topic. A context or the whole registry uses
// the ACLs of the cluster.
func (q *request) authorize(o acl.Operation, scope string) error {
	if resource, name := resourceOf(scope); !q.caller.Authorize(o, resource, name) {
		return errForbidden(o, scope)
	}
	return nil
}

func resourceOf(scope string) (acl.ResourceType, string) {
	if topic := topicOf(scope); topic != "" {
		return acl.Topic, topic
	}
	return acl.Cluster, acl.ClusterName
}

func errForbidden(o acl.Operation, scope string) error {
	resource, name := resourceOf(scope)
	return gateway.Errorf(codeForbidden, "access to %s needs the ACL %v on the resource %v %s", describeScope(scope), o, resource, name)
}

// hideAlias words a denial as if the request's subject had no alias, unless the caller may read that setting.
func (q *request) hideAlias(o acl.Operation, denial error) error {
	if denial != nil && !q.opts.MayDescribe(q.caller.Identity, topicOf(q.subject)) {
		return errForbidden(o, q.subject)
	}
	return denial
}

func (q *request) maySee(v *version) bool {
	return q.opts.MayDescribe(q.caller.Identity, topicOf(v.Subject))
}

func (q *request) visible(versions []*version) []*version {
	return slices.DeleteFunc(versions, func(v *version) bool { return !q.maySee(v) })
}

// mayFollowReferenceTo reports whether the caller may see a schema that references v, directly or indirectly. A
// consumer needs the referenced schemas too, and should not need an ACL for each.
func (q *request) mayFollowReferenceTo(s *state, v *version) bool {
	seen := map[*version]bool{}
	for pending := []*version{v}; len(pending) > 0; pending = pending[1:] {
		for _, referrer := range s.referrers(pending[0]) {
			if q.maySee(referrer) {
				return true
			}
			if !seen[referrer] {
				seen[referrer], pending = true, append(pending, referrer)
			}
		}
	}
	return false
}

// authorizeVersion checks that the caller may read a version, whether or not it exists.
func (q *request) authorizeVersion(s *state, subject string, number int32) error {
	if q.opts.MayDescribe(q.caller.Identity, topicOf(subject)) {
		return nil
	}
	if v, err := s.find(subject, number, true); err == nil && number != latestVersion && q.mayFollowReferenceTo(s, v) {
		return nil
	}
	return q.authorize(acl.Describe, subject)
}

// authorizeSubmission checks an operation on the request's subject, and returns that subject with any alias
// resolved. The caller must also be allowed to read the references. Otherwise it could read any schema by
// referencing it.
func (q *request) authorizeSubmission(s *state, o acl.Operation, references []reference) (subject string, err error) {
	subject = s.resolveAlias(q.subject)
	if err := q.authorize(o, subject); err != nil {
		return "", q.hideAlias(o, err)
	}
	for _, r := range references {
		if err := q.authorizeVersion(s, qualify(contextOf(subject), r.Subject), r.Version); err != nil {
			return "", err
		}
	}
	return subject, nil
}
