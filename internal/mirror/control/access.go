package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror/sourceclient"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/adminacl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// access holds the source's ACLs and quotas, as far as a mirror copies them.
type access struct {
	acls   []admin.ACL
	quotas []admin.Quotas
}

func readAccess(ctx context.Context, client *sourceclient.Client, def *metadata.Mirror) (a access, err error) {
	if def.ACLs {
		if a.acls, err = client.Admin.ACLs(ctx); err != nil {
			return a, fmt.Errorf("cannot read the source's ACLs, which needs DESCRIBE on its cluster: %w", err)
		}
	}
	if def.Quotas {
		if a.quotas, err = client.Admin.Quotas(ctx); err != nil {
			return a, fmt.Errorf("cannot read the source's quotas, which needs Kafka 2.6 and DESCRIBE_CONFIGS on its cluster: %w", err)
		}
	}
	return a, nil
}

// copyAccess adds what the source has, and removes what it no longer has. It leaves the operator's own entries alone.
func (v *supervisor) copyAccess(ctx context.Context, def *metadata.Mirror) error {
	if !def.ACLs && !def.Quotas {
		return nil
	}
	a, err := readAccess(ctx, v.source, def)
	if err != nil {
		return err
	}
	var aclErr, quotaErr error
	err = v.changeMirror(ctx, func(image *metadata.Image, latest *metadata.Mirror) ([]metadata.Record, error) {
		var acls, quotas []metadata.Record
		if def.ACLs && latest.State == metadata.MirrorRunning {
			acls, aclErr = v.aclRecords(image, a.acls)
		}
		if def.Quotas && latest.State == metadata.MirrorRunning {
			quotas, quotaErr = quotaRecords(image, def, a.quotas)
		}
		return append(acls, quotas...), nil
	})
	return errors.Join(err, aclErr, quotaErr)
}

// aclID derives the id of a copied ACL from its content, which is how the mirror recognizes its own.
func (v *supervisor) aclID(b *acl.Binding) model.UUID {
	text := fmt.Appendf(nil, "%q %d %d %q %q %q %d %d", v.name, b.Type, b.Pattern, b.Name, b.Principal, b.Host, b.Operation, b.Permission)
	sum := sha256.Sum256(text)
	return model.UUID(sum[:16])
}

// aclRecords returns no records if any ACL is invalid here, because leaving out a denial would widen access.
func (v *supervisor) aclRecords(image *metadata.Image, source []admin.ACL) (records []metadata.Record, _ error) {
	wanted := map[model.UUID]bool{}
	for _, a := range source {
		b := adminacl.Binding(a)
		created, rejections, err := controller.CreateACLs(image, []acl.Binding{b}, v.Rules.Random)
		if err := cmp.Or(err, cmp.Or(rejections...)); err != nil {
			return nil, fmt.Errorf("the ACL of %q for %q: %w", a.Principal, a.Name, err)
		}
		if b.ID = v.aclID(&b); len(created) > 0 && !wanted[b.ID] {
			records = append(records, metadata.Record{Message: metadata.ACLRecord(&b)})
		}
		wanted[b.ID] = true
	}
	for b := range image.ACLs().All() {
		if !wanted[b.ID] && b.ID == v.aclID(b) {
			records = append(records, metadata.Record{Message: &wire.RemoveAccessControlEntryRecord{ID: b.ID}})
		}
	}
	return records, nil
}

// quotaKey, followed by the JSON of a quotaID, holds the value that the mirror last saw on the source.
const quotaKey = "quota."

type quotaID struct {
	Entity admin.Entity `json:"entity"`
	Key    string       `json:"key"`
}

// quotaRecords applies the quotas that have changed on the source, and skips those that are invalid here.
func quotaRecords(image *metadata.Image, def *metadata.Mirror, source []admin.Quotas) (records []metadata.Record, failure error) {
	seen, wanted := image.Config(def.Resource()), map[string]*float64{}
	for key := range seen {
		if strings.HasPrefix(key, quotaKey) {
			wanted[key] = nil
		}
	}
	for _, q := range source {
		for name, value := range q.Limits {
			id, _ := json.Marshal(quotaID{q.Entity, name}) // Strings can always be encoded.
			wanted[quotaKey+string(id)] = &value
		}
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		var text *string
		if value := wanted[key]; value != nil {
			if text = new(fmt.Sprint(*value)); *text == seen[key] {
				continue
			}
		}
		if altered, err := alterQuota(image, key, wanted[key]); err != nil {
			failure = fmt.Errorf("%s: %w", key, err)
		} else {
			records = append(append(records, altered...), def.ValueRecord(key, text))
		}
	}
	return records, failure
}

func alterQuota(image *metadata.Image, key string, value *float64) ([]metadata.Record, error) {
	var id quotaID
	if err := json.Unmarshal([]byte(strings.TrimPrefix(key, quotaKey)), &id); err != nil {
		return nil, err
	}
	change := controller.QuotaChange{Ops: []controller.QuotaOp{{Key: id.Key, Value: value}}}
	for kind, name := range id.Entity {
		change.Entity = append(change.Entity, controller.QuotaName{Type: kind, Name: name})
	}
	isHost := func(string) bool { return true } // The source has checked it.
	records, rejections, err := controller.AlterQuotas(image, []controller.QuotaChange{change}, isHost)
	return records, cmp.Or(err, cmp.Or(rejections...))
}
