package admin

import (
	"cmp"
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ACL allows or denies a principal an operation on resources.
type ACL struct {
	Resource ACLResourceType
	// Name is the resource name, or a name prefix if Prefixed is set.
	Name     string
	Prefixed bool
	// Principal is "User:name", or "User:*" for all.
	Principal string
	Host      string // "" or "*" for any
	Operation ACLOperation
	Deny      bool
}

// AnyOf is the wildcard for the resource type or the operation in an ACL filter.
const AnyOf = 1

const (
	literal  int8 = 3
	prefixed int8 = 4
	deny     int8 = 2
	allow    int8 = 3
)

func (a *ACL) pattern() int8 {
	if a.Prefixed {
		return prefixed
	}
	return literal
}

func (a *ACL) permission() int8 {
	if a.Deny {
		return deny
	}
	return allow
}

func (a *ACL) host() string { return cmp.Or(a.Host, "*") }

// ACLs lists all ACLs.
func (c *Client) ACLs(ctx context.Context) ([]ACL, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeAclsRequest()
	req.ResourceTypeFilter, req.PatternTypeFilter, req.Operation, req.PermissionType = AnyOf, AnyOf, AnyOf, AnyOf
	req.ResourceNameFilter, req.PrincipalFilter, req.HostFilter = nil, nil, nil
	resp, err := sendToAny[*wire.DescribeAclsResponse](ctx, c, "ACLs", req)
	if err != nil {
		return nil, err
	}
	var out []ACL
	for _, r := range resp.Resources {
		for _, a := range r.Acls {
			out = append(out, ACL{
				Resource: ACLResourceType(r.ResourceType), Name: r.ResourceName, Prefixed: r.PatternType == prefixed,
				Principal: a.Principal, Host: a.Host, Operation: ACLOperation(a.Operation), Deny: a.PermissionType == deny,
			})
		}
	}
	return out, responseError("ACLs", resp.ErrorCode, resp.ErrorMessage)
}

// maxACLsPerRequest is Kafka's limit for the records of one operation.
const maxACLsPerRequest = 10_000

// inParts calls send for as many ACLs at a time as Kafka takes, and merges the errors.
func inParts(ctx context.Context, acls []ACL, send func(context.Context, []ACL) error) error {
	if len(acls) <= maxACLsPerRequest {
		return send(ctx, acls)
	}
	var failed Errors
	for part := range slices.Chunk(acls, maxACLsPerRequest) {
		failed.join(model.NoNode, send(ctx, part))
	}
	return failed.orNil()
}

// AddACLs creates ACLs. Creating an existing one has no effect. More than 10,000 do not take effect together.
func (c *Client) AddACLs(ctx context.Context, acls ...ACL) error {
	return inParts(ctx, acls, c.addACLs)
}

func (c *Client) addACLs(ctx context.Context, acls []ACL) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewCreateAclsRequest()
	for _, a := range acls {
		x := wire.Extend(&req.Creations)
		x.ResourceType, x.ResourceName, x.ResourcePatternType = int8(a.Resource), a.Name, a.pattern()
		x.Principal, x.Host, x.Operation, x.PermissionType = a.Principal, a.host(), int8(a.Operation), a.permission()
	}
	resp, err := sendToController[*wire.CreateAclsResponse](ctx, c, "ACLs", req)
	if err != nil {
		return err
	}
	var failed Errors
	for i := range resp.Results {
		failed.add(model.NoNode, "ACL of "+acls[min(i, len(acls)-1)].Principal, resp.Results[i].ErrorCode, resp.Results[i].ErrorMessage)
	}
	return failed.orNil()
}

// DeleteACLs deletes exactly the given ACLs.
func (c *Client) DeleteACLs(ctx context.Context, acls ...ACL) error {
	return inParts(ctx, acls, c.deleteACLs)
}

func (c *Client) deleteACLs(ctx context.Context, acls []ACL) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDeleteAclsRequest()
	for _, a := range acls {
		x := wire.Extend(&req.Filters)
		x.ResourceTypeFilter, x.ResourceNameFilter, x.PatternTypeFilter = int8(a.Resource), &a.Name, a.pattern()
		x.PrincipalFilter, x.HostFilter, x.Operation, x.PermissionType = &a.Principal, new(a.host()), int8(a.Operation), a.permission()
	}
	resp, err := sendToController[*wire.DeleteAclsResponse](ctx, c, "ACLs", req)
	if err != nil {
		return err
	}
	var failed Errors
	for i := range resp.FilterResults {
		of := "ACL of " + acls[min(i, len(acls)-1)].Principal
		failed.add(model.NoNode, of, resp.FilterResults[i].ErrorCode, resp.FilterResults[i].ErrorMessage)
		for _, m := range resp.FilterResults[i].MatchingAcls {
			failed.add(model.NoNode, of, m.ErrorCode, m.ErrorMessage)
		}
	}
	return failed.orNil()
}

// Scram is a SCRAM mechanism, with Kafka's numbering.
type Scram int8

// The SCRAM mechanisms.
const (
	ScramSHA256 Scram = 1
	ScramSHA512 Scram = 2
)

// scramRounds is the iteration count of new credentials.
const scramRounds = 8192

// ScramUsers lists the users that have SCRAM credentials, with their mechanisms.
func (c *Client) ScramUsers(ctx context.Context) (map[string][]Scram, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeUserScramCredentialsRequest()
	req.Users = nil
	resp, err := sendToAny[*wire.DescribeUserScramCredentialsResponse](ctx, c, "users", req)
	if err != nil {
		return nil, err
	}
	var failed Errors
	failed.add(model.NoNode, "users", resp.ErrorCode, resp.ErrorMessage)
	out := map[string][]Scram{}
	for _, u := range resp.Results {
		failed.add(model.NoNode, "user "+u.User, u.ErrorCode, u.ErrorMessage)
		for _, x := range u.CredentialInfos {
			out[u.User] = append(out[u.User], Scram(x.Mechanism))
		}
	}
	return out, failed.orNil()
}

// SetPassword creates or replaces a user's SCRAM credential. Only the salted hash is sent.
func (c *Client) SetPassword(ctx context.Context, user, password string, mechanism Scram) error {
	salt := []byte(rand.Text())
	var salted []byte
	var err error
	switch mechanism {
	case ScramSHA256:
		salted, err = pbkdf2.Key(sha256.New, password, salt, scramRounds, sha256.Size)
	case ScramSHA512:
		salted, err = pbkdf2.Key(sha512.New, password, salt, scramRounds, sha512.Size)
	default:
		err = errors.New("unknown mechanism")
	}
	if err != nil {
		return &Error{model.NoNode, "user " + user, err}
	}
	req := wire.NewAlterUserScramCredentialsRequest()
	u := wire.Extend(&req.Upsertions)
	u.Name, u.Mechanism, u.Iterations, u.Salt, u.SaltedPassword = user, int8(mechanism), scramRounds, salt, salted
	return c.alterScram(ctx, req)
}

// RemovePassword deletes a user's SCRAM credential for one mechanism.
func (c *Client) RemovePassword(ctx context.Context, user string, mechanism Scram) error {
	req := wire.NewAlterUserScramCredentialsRequest()
	d := wire.Extend(&req.Deletions)
	d.Name, d.Mechanism = user, int8(mechanism)
	return c.alterScram(ctx, req)
}

func (c *Client) alterScram(ctx context.Context, req *wire.AlterUserScramCredentialsRequest) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	resp, wasRepeated, err := sendAcrossFailover[*wire.AlterUserScramCredentialsResponse](ctx, c, "users", c.c.Controller, req)
	if err != nil {
		return err
	}
	var failed Errors
	for _, r := range resp.Results {
		failed.add(model.NoNode, "user "+strings.Clone(r.User), unlessOwnEffect(r.ErrorCode, wasRepeated, wire.ResourceNotFound), r.ErrorMessage)
	}
	return failed.orNil()
}
