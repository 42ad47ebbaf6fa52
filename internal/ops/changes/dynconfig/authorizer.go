package dynconfig

import (
	"context"
	"errors"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
)

const (
	superUsersKey = "super.users"
	openAccessKey = "allow.everyone.if.no.acl.found"
	// authorizerSettings names them in a gap.
	authorizerSettings = superUsersKey + ", " + openAccessKey + " and " + config.TrialKey
)

// ReadAuthorizer returns an authorizer that decides as the cluster's brokers do. Its settings are those of one broker.
//
// If the ACLs cannot be read, it returns nil with that error, which is [wire.SecurityDisabled] for a cluster without an authorizer.
// If only the roles or the settings cannot be read, it returns an authorizer without them, beside an error for which
// [incomplete.IsPartial] holds. That error is only a warning if the broker hides the settings.
func ReadAuthorizer(ctx context.Context, a *admin.Client) (*acl.Authorizer, error) {
	stored, err := a.ACLs(ctx)
	if err != nil {
		return nil, err
	}
	var missing incomplete.List
	roles, err := ReadRoles(ctx, a)
	missing.Add("the roles", err)
	settings, err := DescribeAnyBroker(ctx, a, DescribeOptions{Keys: []string{superUsersKey, openAccessKey, config.TrialKey}})
	missing.Add(authorizerSettings, err)
	values := Values(settings)
	if err == nil && len(values) == 0 { // Kafka hides the settings of its plugins.
		missing.Warn(authorizerSettings, errors.New("the broker does not reveal its authorizer's settings, so only ACLs are considered"))
	}

	return &acl.Authorizer{
		ACLs:         new(acl.List).With(StoredBindings(stored)...).WithRoles(roles),
		SuperUsers:   config.SuperUsers(values[superUsersKey]),
		AllowIfNoACL: strings.EqualFold(values[openAccessKey], "true"),
		Trial:        strings.EqualFold(values[config.TrialKey], "true"),
	}, missing.Err()
}

// StoredBindings converts ACLs as a cluster stores them.
func StoredBindings(stored []admin.ACL) []acl.Binding {
	bindings := make([]acl.Binding, len(stored))
	for i, x := range stored {
		bindings[i] = adminacl.Binding(x)
		bindings[i].Host = x.Host // A stored empty host matches no client, so it must not become the wildcard.
	}
	return bindings
}
