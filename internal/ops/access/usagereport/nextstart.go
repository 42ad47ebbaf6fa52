package usagereport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/usage"
	"github.com/barnabas-log/barnabas/wire"
)

// EnforcingAuthorizer returns the authorizer by which the reports judge: that of the cluster, without a trial and without open
// resources. It lacks the roles and super users if the caller may not read them, so that the warnings err towards too many.
func EnforcingAuthorizer(ctx context.Context, a *admin.Client) (*acl.Authorizer, error) {
	j, err := dynconfig.ReadAuthorizer(ctx, a)
	switch {
	case errors.Is(err, wire.SecurityDisabled):
		return new(acl.Authorizer), nil
	case err != nil && !incomplete.IsPartial(err):
		return nil, err
	}
	return &acl.Authorizer{ACLs: j.ACLs, SuperUsers: j.SuperUsers}, nil
}

// allows reports whether an authorizer allows the client of a use an action.
func allows(j *acl.Authorizer, u *usage.Use, action acl.Action) bool {
	client := acl.Client{User: u.User}
	if len(u.Hosts) > 0 {
		client.Host = u.Hosts[0]
	}
	return j.Decide(client, action).Allowed
}

// GeneratedNameWarnings names the applications that may use a generated name only because an ACL has that very name. No use lacks an
// ACL then, but the application's next name will. The warnings are printable.
func GeneratedNameWarnings(r *usage.Report, j *acl.Authorizer) []string {
	warnings := map[string]bool{}
	for i := range r.Uses {
		u := &r.Uses[i]
		stem, origin := usage.Stem(u.Name)
		if !u.HasResource() || origin != usage.Random {
			continue
		}
		// A prefix or a wildcard that covers the name also covers a longer one.
		isAllowed := allows(j, u, acl.ActionNamed(u.Operation, u.Type, u.Name))
		if !isAllowed || allows(j, u, acl.ActionNamed(u.Operation, u.Type, u.Name+"-")) {
			continue
		}
		advice := fmt.Sprintf("allow the prefix %q if that is safe, or give the application a fixed name", stem)
		if len(stem) < minPrefixBytes {
			advice = "give the application a fixed name, or names with a prefix that you can allow"
		}
		warnings[fmt.Sprintf("user %q uses a generated %s name that only an ACL for that very name allows, so its next one will be denied: %s",
			u.User, acl.Spell(u.Type), advice)] = true
	}
	return slices.Sorted(maps.Keys(warnings))
}

// ListingWarnings names the users that have listed all topics since a Unix time, and that will miss some of them once the suggested ACLs
// are enforced. A listing does not tell which topic its client has looked for, so it cannot become an ACL. The warnings are printable.
func ListingWarnings(r *usage.Report, since int64, existing []Resource, j *acl.Authorizer, s Suggestion) (warnings []string) {
	withSuggestion := *j
	withSuggestion.ACLs = j.ACLs.With(dynconfig.StoredBindings(s.ACLs)...)
	topics, listings := topicsIdleFirst(r, since, existing), map[string]*usage.Use{}
	for i := range r.Uses {
		if u := &r.Uses[i]; u.IsListing && u.Type == acl.Topic && u.Last >= since && u.User != usage.Anonymous {
			listings[u.User] = u
		}
	}
	for _, user := range slices.Sorted(maps.Keys(listings)) {
		hidden := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
			return allows(&withSuggestion, listings[user], acl.Perform(acl.Describe, acl.Topic, topic))
		})
		if len(hidden) > 0 {
			warnings = append(warnings, fmt.Sprintf("user %q lists all topics, and will no longer see %s. A client that looks for its topic in that list, "+
				"as a Connect sink does for its dead-letter topic, then fails at its next start: allow it write on such a topic", user, phrase.List(hidden)))
		}
	}
	return warnings
}

// topicsIdleFirst returns the topics of applications. Those without a reader or writer come first, because no suggestion covers them.
func topicsIdleFirst(r *usage.Report, since int64, existing []Resource) []string {
	isUsed := map[string]bool{}
	for i := range r.Uses {
		if u := &r.Uses[i]; IsWriterOrReader(u) && u.Last >= since {
			isUsed[u.Name] = true
		}
	}
	var idle, used []string
	for _, x := range existing {
		switch {
		case x.Type != acl.Topic || x.Principal != "" || metadata.IsInternalTopic(x.Name) || x.Name == metadata.SchemasTopic:
		case isUsed[x.Name]:
			used = append(used, x.Name)
		default:
			idle = append(idle, x.Name)
		}
	}
	slices.Sort(idle)
	slices.Sort(used)
	return append(idle, used...)
}
