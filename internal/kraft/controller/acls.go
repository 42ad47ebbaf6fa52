package controller

import (
	"io"
	"net/netip"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// CreateACLs adds ACLs and returns an error or nil for each. An existing ACL is left unchanged.
func CreateACLs(image *metadata.Image, rules []acl.Rule, random io.Reader) (records []metadata.Record, refused []error, err error) {
	refused = make([]error, len(rules))
	made := map[acl.Rule]bool{}
	for i, r := range rules {
		if refused[i] = checkRule(&r); refused[i] == nil && strings.Contains(r.Host, "/") {
			refused[i] = requireLevel(image, cidrACLLevel, "CIDR-based ACL host patterns require metadata version 4.4-IV1 or later.")
		}
		if refused[i] != nil || made[r] || image.ACLs().Has(&r) {
			continue
		}
		made[r] = true
		if r.ID, err = model.NewUUID(random); err != nil {
			return nil, nil, err
		}
		records = append(records, metadata.Record{Message: metadata.ACLRecord(&r)})
	}
	return records, refused, nil
}

// checkRule validates an ACL as Kafka does, with the same messages.
func checkRule(r *acl.Rule) error {
	switch {
	case r.Type < acl.AnyResource || r.Type > acl.User:
		return refuse(ErrInvalidRequest, "Invalid resourceType UNKNOWN")
	case r.Type == acl.Cluster && r.Name != acl.ClusterName:
		return refuse(ErrInvalidRequest, "The only valid name for the CLUSTER resource is %s", acl.ClusterName)
	case r.Name == "":
		return refuse(ErrInvalidRequest, "Invalid empty resource name")
	case r.Type == acl.AnyResource || r.Pattern != acl.Literal && r.Pattern != acl.Prefixed || r.Operation <= acl.AnyOperation ||
		r.Operation > acl.TwoPhaseCommit || r.Permission != acl.Deny && r.Permission != acl.Allow:
		return refuse(wire.UnknownServerError, "")
	case !strings.Contains(r.Principal, ":"):
		return refuse(ErrInvalidRequest, "Could not parse principal from `%s` (no colon is present separating the principal type from the principal name)", r.Principal)
	case r.Host == "":
		return refuse(ErrInvalidRequest, "Host pattern cannot be null or empty")
	}
	if !strings.Contains(r.Host, "/") {
		return nil
	}
	if _, err := acl.ParseHost(r.Host); err == nil {
		return nil
	}
	address, bits, _ := strings.Cut(r.Host, "/")
	a, errAddress := netip.ParseAddr(address)
	n, errBits := strconv.Atoi(bits)
	if errAddress == nil && errBits == nil {
		return refuse(ErrInvalidRequest, "Invalid CIDR notation '%s': Value [%d] not in range [0,%d]", r.Host, n, a.BitLen())
	}
	return refuse(ErrInvalidRequest, "Invalid CIDR notation '%s'", r.Host)
}

// DeleteACLs removes the ACLs that match the filters. For each filter it returns the matches or an error.
func DeleteACLs(image *metadata.Image, filters []acl.Filter) (records []metadata.Record, gone [][]*acl.Rule, refused []error) {
	gone, refused = make([][]*acl.Rule, len(filters)), make([]error, len(filters))
	removed := map[model.UUID]bool{}
	for i := range filters {
		f := &filters[i]
		if f.Type < acl.AnyResource || f.Type > acl.User || f.Pattern < acl.AnyPattern || f.Pattern > acl.Prefixed {
			refused[i] = refuse(ErrInvalidRequest, "Unknown patternFilter.")
			continue
		}
		for r := range image.ACLs().All() {
			if !f.Matches(r) {
				continue
			}
			gone[i] = append(gone[i], r)
			if removed[r.ID] {
				continue
			}
			removed[r.ID] = true
			m := wire.NewRemoveAccessControlEntryRecord()
			m.ID = r.ID
			records = append(records, metadata.Record{Message: m})
		}
	}
	return records, gone, refused
}
