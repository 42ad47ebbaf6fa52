package undo

import (
	"context"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
)

// binding is the existence of one ACL.
type binding struct {
	*planner
	acl admin.ACL
}

func aclOf(e *history.Entry) admin.ACL {
	// The broker rejects the zero values that unknown words give.
	kind, _ := acl.ParseResourceType(e.ACL.Type)
	operation, _ := acl.ParseOperation(e.ACL.Operation)
	return admin.ACL{
		Resource: int8(kind), Name: e.ACL.Name, Prefixed: e.ACL.Pattern == acl.Prefixed.String(), Principal: e.Name, Host: e.ACL.Host,
		Operation: int8(operation), Deny: e.ACL.Permission != acl.Allow.String(),
	}
}

func (b *binding) read(ctx context.Context) (values, error) {
	if b.acls == nil {
		all, err := b.Admin.ACLs(ctx)
		if err != nil {
			return nil, err
		}
		b.acls = map[acl.Binding]bool{}
		for _, a := range all {
			b.acls[adminacl.Binding(a)] = true
		}
	}
	return existence(b.acls[adminacl.Binding(b.acl)]), nil
}

func (b *binding) write(ctx context.Context, to values, isDryRun bool) error {
	switch {
	case isDryRun:
		return nil
	case to.exists():
		return b.Admin.AddACLs(ctx, b.acl)
	}
	return b.Admin.DeleteACLs(ctx, b.acl)
}

// passwords are a user's SCRAM credentials. They can only be removed, because the history holds no secret.
type passwords struct {
	admin *admin.Client
	user  string
}

func mechanisms() map[string]admin.Scram {
	return map[string]admin.Scram{"SCRAM-SHA-256": admin.ScramSHA256, "SCRAM-SHA-512": admin.ScramSHA512}
}

func (p *passwords) read(ctx context.Context) (values, error) {
	users, err := p.admin.ScramUsers(ctx)
	now := values{}
	for name, mechanism := range mechanisms() {
		if slices.Contains(users[p.user], mechanism) {
			now[name] = new(history.Hidden)
		}
	}
	return now, err
}

func (p *passwords) write(ctx context.Context, to values, isDryRun bool) error {
	if isDryRun {
		return nil
	}
	for name := range to {
		if err := p.admin.RemovePassword(ctx, p.user, mechanisms()[name]); err != nil {
			return err
		}
	}
	return nil
}
