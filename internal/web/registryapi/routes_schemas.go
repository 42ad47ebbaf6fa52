package registryapi

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/registry"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

func (*request) listTypes() (any, error) {
	return []string{registry.JsonType, registry.ProtobufType, registry.AvroType}, nil
}

// listAssociations returns an empty list. Confluent's serializers request it first, and then fall back to the
// subject TOPIC-value.
func (*request) listAssociations() (any, error) { return []any{}, nil }

func (q *request) listSchemas() (any, error) {
	if err := q.rejectParameters("aliases", "resourceType", "associationType", "lifecycle"); err != nil {
		return nil, err
	}
	return q.read(func(s *registry.State) (any, error) {
		versions := q.selectDeleted(q.listed(s))
		if q.flag("latestOnly") {
			slices.Reverse(versions)
			versions = slices.CompactFunc(versions, func(a, b *registry.Version) bool { return a.Subject == b.Subject })
			slices.Reverse(versions)
		}
		if wanted := q.params.Get("ruleType"); wanted != "" {
			versions = slices.DeleteFunc(versions, func(v *registry.Version) bool {
				return !slices.ContainsFunc(v.RuleSet.Rules(), func(rule map[string]any) bool { return rule["type"] == wanted })
			})
		}
		return page(q, versions)
	})
}

// findByID returns the visible versions that have the ID or GUID of the path. There is at least one.
func (q *request) findByID(s *registry.State) ([]*registry.Version, error) {
	var versions []*registry.Version
	text := q.http.PathValue("id")
	if text == "" {
		text = strings.ToLower(q.http.PathValue("guid"))
		versions = s.VersionsWithGUID(text)
	} else if id, err := strconv.ParseInt(text, 10, 32); err == nil {
		versions = s.ResolveID(int32(id), s.ResolveAlias(registry.Qualify(q.context, q.params.Get("subject"))))
	}
	if len(versions) > 0 {
		subject := versions[0].Subject
		if versions = q.visible(versions); len(versions) > 0 {
			subject = q.preferred(versions).Subject
		}
		// This records the use, or audits the denial. The client must not get that denial, because it reveals that the ID exists.
		if _ = q.authorize(acl.Describe, subject); len(versions) > 0 {
			return versions, nil
		}
	}
	return nil, registry.Errorf(registry.CodeNoSchema, "Schema %.40s not found, or you lack the ACL DESCRIBE on the topics of its subjects", text)
}

// preferred returns the version of the subject that the client has named, or else the first.
func (q *request) preferred(versions []*registry.Version) *registry.Version {
	_, wanted := registry.SplitSubject(q.params.Get("subject"))
	i := slices.IndexFunc(versions, func(v *registry.Version) bool { return v.Subject == registry.ContextOf(v.Subject)+wanted })
	return versions[max(i, 0)]
}

func (q *request) getSchema() (any, error) {
	return registry.QueryImmutable(q.http.Context(), q.Registry, func(s *registry.State) (any, error) {
		versions, err := q.findByID(s)
		if err != nil {
			return nil, err
		}
		return q.formatted(s, q.preferred(versions))
	})
}

// getSchemaByID is getSchema with the parameter fetchMaxId.
func (q *request) getSchemaByID() (any, error) {
	found, err := q.getSchema()
	if err != nil || !q.flag("fetchMaxId") {
		return found, err
	}
	v := found.(*registry.Version)
	return q.read(func(s *registry.State) (any, error) {
		return struct {
			*registry.Version
			MaxID int32 `json:"maxId"`
		}{v, s.HighestID(registry.ContextOf(v.Subject))}, nil
	})
}

func (q *request) listSubjectsOfID() (any, error) {
	return q.read(func(s *registry.State) (any, error) {
		versions, err := q.findByID(s)
		if err != nil {
			return nil, err
		}
		return page(q, subjectsOf(q.selectDeleted(versions)))
	})
}

func (q *request) listVersionsOfID() (any, error) {
	type subjectVersion struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	return q.read(func(s *registry.State) (any, error) {
		versions, err := q.findByID(s)
		if err != nil {
			return nil, err
		}
		var list []subjectVersion
		for _, v := range q.selectDeleted(versions) {
			list = append(list, subjectVersion{v.Subject, v.Version})
		}
		return page(q, list)
	})
}

func (q *request) listIDsOfGUID() (any, error) {
	type contextID struct {
		Context string `json:"context"`
		ID      int32  `json:"id"`
	}
	return q.read(func(s *registry.State) (any, error) {
		versions, err := q.findByID(s)
		if err != nil {
			return nil, err
		}
		var list []contextID
		for _, v := range versions {
			if id := (contextID{cmp.Or(strings.Trim(registry.ContextOf(v.Subject), ":"), "."), v.ID}); !slices.Contains(list, id) {
				list = append(list, id)
			}
		}
		return page(q, list)
	})
}
