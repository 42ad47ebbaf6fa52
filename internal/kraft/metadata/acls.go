package metadata

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ACLs returns the cluster's ACLs.
func (i *Image) ACLs() *acl.List { return i.acls }

// ACLRecord returns the record that adds an ACL.
func ACLRecord(r *acl.Binding) *wire.AccessControlEntryRecord {
	m := wire.NewAccessControlEntryRecord()
	m.ID, m.ResourceType, m.ResourceName, m.PatternType = r.ID, int8(r.Type), r.Name, int8(r.Pattern)
	m.Principal, m.Host, m.Operation, m.PermissionType = r.Principal, r.Host, int8(r.Operation), int8(r.Permission)
	return m
}

func aclFromRecord(m *wire.AccessControlEntryRecord) acl.Binding {
	return acl.Binding{
		ID: m.ID, Type: acl.ResourceType(m.ResourceType), Pattern: acl.Pattern(m.PatternType), Name: strings.Clone(m.ResourceName),
		Principal: strings.Clone(m.Principal), Host: strings.Clone(m.Host), Operation: acl.Operation(m.Operation), Permission: acl.Permission(m.PermissionType),
	}
}

// addACL and removeACL queue changes for flushACLs, so that a batch of ten thousand changes makes one new list.
func (b *builder) addACL(r acl.Binding) {
	if len(b.removedACLs) > 0 {
		b.flushACLs()
	}
	b.addedACLs = append(b.addedACLs, r)
}

func (b *builder) removeACL(id model.UUID) {
	if len(b.addedACLs) > 0 {
		b.flushACLs()
	}
	if b.removedACLs == nil {
		b.removedACLs = map[model.UUID]bool{}
	}
	b.removedACLs[id] = true
}

// flushACLs applies the queued ACL changes.
func (b *builder) flushACLs() {
	if len(b.addedACLs) == 0 && len(b.removedACLs) == 0 {
		return
	}
	if len(b.removedACLs) > 0 {
		b.acls = b.acls.Without(b.removedACLs)
	}
	if len(b.addedACLs) > 0 {
		b.acls = b.acls.With(b.addedACLs...)
	}
	b.addedACLs, b.removedACLs, b.delta.ACLs = nil, nil, true
}
