package registryapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/schema/registry"
	"github.com/barnabas-log/barnabas/internal/security/acl"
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
	if topic := registry.TopicOf(scope); topic != "" {
		return acl.Topic, topic
	}
	return acl.Cluster, acl.ClusterName
}

func errForbidden(o acl.Operation, scope string) error {
	resource, name := resourceOf(scope)
	return registry.Errorf(registry.CodeForbidden, "access to %s needs the ACL %v on the resource %v %s", registry.DescribeScope(scope), o, resource, name)
}

// hideAlias words a denial as if the request's subject had no alias, unless the caller may read that setting.
func (q *request) hideAlias(o acl.Operation, denial error) error {
	if denial != nil && !q.MayDescribe(q.caller.Identity, registry.TopicOf(q.subject)) {
		return errForbidden(o, q.subject)
	}
	return denial
}

func (q *request) maySee(v *registry.Version) bool {
	return q.MayDescribe(q.caller.Identity, registry.TopicOf(v.Subject))
}

func (q *request) visible(versions []*registry.Version) []*registry.Version {
	return slices.DeleteFunc(versions, func(v *registry.Version) bool { return !q.maySee(v) })
}

// mayFollowReferenceTo reports whether the caller may see a schema that references v, directly or indirectly. A
// consumer needs the referenced schemas too, and should not need an ACL for each.
func (q *request) mayFollowReferenceTo(s *registry.State, v *registry.Version) bool {
	seen := map[*registry.Version]bool{}
	for pending := []*registry.Version{v}; len(pending) > 0; pending = pending[1:] {
		for _, referrer := range s.Referrers(pending[0]) {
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
func (q *request) authorizeVersion(s *registry.State, subject string, number int32) error {
	if number != registry.LatestVersion && !q.MayDescribe(q.caller.Identity, registry.TopicOf(subject)) {
		if v, err := s.Find(subject, number, true); err == nil && q.mayFollowReferenceTo(s, v) {
			return nil
		}
	}
	return q.authorize(acl.Describe, subject)
}

// authorizeSubmission checks an operation on the request's subject, and returns that subject with any alias
// resolved. The caller must also be allowed to read the references. Otherwise it could read any schema by
// referencing it.
func (q *request) authorizeSubmission(s *registry.State, o acl.Operation, references []registry.Reference) (subject string, err error) {
	subject = s.ResolveAlias(q.subject)
	if err := q.authorize(o, subject); err != nil {
		return "", q.hideAlias(o, err)
	}
	for _, r := range references {
		if err := q.authorizeVersion(s, registry.Qualify(registry.ContextOf(subject), r.Subject), r.Version); err != nil {
			return "", err
		}
	}
	return subject, nil
}
