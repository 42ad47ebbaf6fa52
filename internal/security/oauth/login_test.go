package oauth

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
)

func TestGroupsAreMappedOrTheCauseIsNamed(t *testing.T) {
	for _, c := range []struct{ claim, token, actsAs, warning string }{
		{"realm_access.roles", `"realm_access":{"roles":["ops"]}`, "admin", ""},
		{"access.my.app.roles", `"access":{"my.app":{"roles":["ops"]}}`, "admin", ""},
		{"https://example.com/groups", `"https://example.com/groups":"ops"`, "admin", ""},
		{"realm_access", `"realm_access":{"roles":["ops"]}`, "olga", "is an object"},
		{"groups", `"_claim_names":{"groups":"src1"}`, "olga", "more than 200"},
		{"groups", `"roles":["ops"]`, "olga", "no claim groups"},
	} {
		var claims map[string]any
		if err := json.Unmarshal([]byte(`{"sub":"olga",`+c.token+`}`), &claims); err != nil {
			t.Fatal(err)
		}
		u, err := NewLogin(config.OIDC{UserClaim: "sub", GroupsClaim: c.claim, GroupUsers: []config.GroupUser{{Group: "ops", User: "admin"}}}).userOf(claims)
		if err != nil || u.ActsAs != c.actsAs || !strings.Contains(u.Warning, c.warning) || c.warning == "" && u.Warning != "" {
			t.Errorf("%s in %s: %+v, %v", c.claim, c.token, u, err)
		}
	}
}
