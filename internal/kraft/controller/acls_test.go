package controller

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

func validACL() acl.Binding {
	return acl.Binding{Type: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: "User:olga", Host: "*", Operation: acl.Read, Permission: acl.Allow}
}

func TestValidationOfACLs(t *testing.T) {
	const valid, anyError = "valid", ""
	image := newCluster(t).tracker.Image()
	f := func(want string, change func(*acl.Binding)) {
		t.Helper()
		b := validACL()
		change(&b)
		records, rejected, _ := CreateACLs(image, []acl.Binding{b}, rand.Reader)
		if (len(records) == 1) != (want == valid) || want != valid && !strings.Contains(errorText(rejected[0]), want) {
			t.Errorf("%+v: got %v, want %q", b, rejected, want)
		}
	}
	f(valid, func(b *acl.Binding) { b.Pattern, b.Permission, b.Host = acl.Prefixed, acl.Deny, "10.0.0.0/8" })
	f(valid, func(b *acl.Binding) { b.Type, b.Name, b.Host = acl.Cluster, acl.ClusterName, "a name" })
	f("resourceType", func(b *acl.Binding) { b.Type = 0 })
	f("resourceType", func(b *acl.Binding) { b.Type = acl.User + 1 })
	f("only valid name", func(b *acl.Binding) { b.Type = acl.Cluster })
	f("empty resource", func(b *acl.Binding) { b.Name = "" })
	f(anyError, func(b *acl.Binding) { b.Type = acl.AnyResource })
	f(anyError, func(b *acl.Binding) { b.Pattern = acl.AnyPattern })
	f(anyError, func(b *acl.Binding) { b.Operation = acl.AnyOperation })
	f(anyError, func(b *acl.Binding) { b.Operation = acl.TwoPhaseCommit + 1 })
	f(anyError, func(b *acl.Binding) { b.Permission = 0 })
	f("no colon", func(b *acl.Binding) { b.Principal = "olga" })
	f("Host pattern", func(b *acl.Binding) { b.Host = "" })
	f("not in range", func(b *acl.Binding) { b.Host = "10.0.0.0/33" })
	for _, host := range []string{"name/8", "10.0.0.0/x"} {
		b := validACL()
		if b.Host = host; strings.Contains(checkACL(&b).Error(), "range") {
			t.Errorf("%s has no range", host)
		}
	}
	image = imageOf(t, &wire.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: cidrACLLevel - 1})
	f(valid, func(*acl.Binding) {})
	f("metadata version", func(b *acl.Binding) { b.Host = "10.0.0.0/8" })
}

func imageOf(t *testing.T, all ...wire.MetadataRecord) *metadata.Image {
	tracker := metadata.NewTracker(metadata.Empty())
	for _, m := range all {
		if _, err := tracker.Apply(tracker.Image().End(), []metadata.Record{{Message: m}}); err != nil {
			t.Fatal(err)
		}
	}
	return tracker.Image()
}

func TestEachACLIsCreatedAndDeletedOnce(t *testing.T) {
	c, twice := newCluster(t), []acl.Binding{validACL(), validACL()}
	if _, _, err := CreateACLs(c.tracker.Image(), twice, strings.NewReader("")); err == nil {
		t.Error("an ACL needs no ID")
	}
	for _, want := range []int{1, 0} {
		records, _, _ := CreateACLs(c.tracker.Image(), twice, rand.Reader)
		if c.apply(records); len(records) != want {
			t.Errorf("%d are created, want %d", len(records), want)
		}
	}
	own := acl.Filter{Type: acl.Topic, Pattern: acl.Literal, Operation: acl.Read, Permission: acl.Allow}
	filters := []acl.Filter{own, own, own, own, own, own, own}
	filters[2].Type, filters[3].Type, filters[4].Type, filters[5].Pattern, filters[6].Pattern = acl.Group, 0, acl.User+1, 0, acl.Prefixed+1
	records, matches, rejected := DeleteACLs(c.tracker.Image(), filters)
	for i := range filters {
		if len(records) != 1 || (len(matches[i]) == 1) != (i < 2) || (rejected[i] != nil) != (i > 2) {
			t.Errorf("filter %d: %d records, %v, %v", i, len(records), matches[i], rejected[i])
		}
	}
}
