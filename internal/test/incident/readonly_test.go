package incident_test

import (
	"slices"
	"strings"
	"testing"
)

// A read-only entry admits only the requests on a list. This shows that the list has all that the reads and the dry runs need.
func TestEveryReadWorksWithAReadOnlyEntry(t *testing.T) {
	compare := func(t *testing.T, s commandSite, reads []sweptRead) {
		t.Setenv("BARNABAS_CLUSTERS", s.tempFile("clusters: {prod: {read-only: true}}"))
		restricted := slices.Clone(reads)
		for i := range restricted {
			restricted[i].line += " --cluster=prod"
		}
		usual := s.runAll(reads)
		for i, o := range s.runAll(restricted) {
			if o.code != usual[i].code || strings.Contains(o.stdout+o.stderr, "is read-only in") {
				t.Errorf("%s exited with %d, want %d:\n%s%s", o.command, o.code, usual[i].code, o.stdout, o.stderr)
			}
		}
		s.run("topic create more --cluster=prod").wantCode(1)
	}
	onSite(t, func(t *testing.T, s *site) { compare(t, newCommandSite(s), clusterReads()) }, commandSiteSettings()...)
	onSite(t, func(t *testing.T, s *site) { compare(t, newRegistrySite(s), schemaReads()) }, "http.api.enable=true")
}
