package httpapi_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/access/rights"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
)

// startWithSuperUsers starts a node whose super users have SCRAM passwords. The first also has a PLAIN password, which no request lists.
func startWithSuperUsers(t *testing.T, others ...string) *testCluster {
	users := append([]string{"admin"}, others...)
	c := startCluster(t, 1, append(slices.Clone(secured), "super.users=User:"+strings.Join(users, ";User:"))...)
	for _, user := range users {
		must(t, c.kafka.Admin().SetPassword(t.Context(), user, "secret", admin.ScramSHA256))
	}
	c.AwaitMetadata()
	return c
}

const lockoutRefusal = "no other super user could authenticate"

func (c *testCluster) expectLockoutRefusal(file string, o apply.Options) {
	c.t.Helper()
	if _, err := c.applyText(file, o); !errors.Is(err, rights.ErrLockout) {
		c.t.Errorf("%s got %v, want a refusal", file, err)
	}
}

func TestLastSuperUserIsNotRemoved(t *testing.T) {
	t.Parallel()
	c := startWithSuperUsers(t)
	c.nodes[0].submit("admin", "/users/delete", "user", "admin", "confirm", "yes").expect(t, 409, lockoutRefusal)
	c.nodes[0].submit("admin", "/users/delete", "user", "admin", "keep-rights", "yes").expect(t, 409, lockoutRefusal)
	c.expectLockoutRefusal("users: {olga: {}}", apply.Options{Prune: "a"})
	c.run("admin", "user", "remove", "admin", "--sasl", "SCRAM-SHA-256").expect(t, 1, lockoutRefusal)
	c.command("admin", "user remove admin") // It authenticates with the PLAIN password.
}

func TestOneOfTwoSuperUsersIsRemoved(t *testing.T) {
	t.Parallel()
	c := startWithSuperUsers(t, "deputy")
	c.expectLockoutRefusal("{users: {olga: {}}, roles: {}, acls: [], quotas: []}", apply.Options{PruneAccess: true})
	c.nodes[0].submit("admin", "/users/delete", "user", "deputy", "confirm", "yes").expectDone(t)
}

func TestUndoDoesNotRemoveTheLastSuperUser(t *testing.T) {
	t.Parallel()
	c := startWithSuperUsers(t)
	c.run("admin", "history", "undo", "user", "admin", "--since", "-1h", "--yes").expect(t, 1, lockoutRefusal)

	c.run("admin", "user", "add", "olga", "-p", "castle").expect(t, 0, "olga")
	c.AwaitMetadata()
	c.run("admin", "history", "undo", "user", "olga", "--since", "-1h", "--yes").expect(t, 0, "any delegation token of olga still authenticates")
}

func TestUserThatAnotherOwnerListsStays(t *testing.T) {
	t.Parallel()
	c := startWithSuperUsers(t)
	applyAs := func(owner, users string) response {
		file := filepath.Join(t.TempDir(), "users.yaml")
		must(t, os.WriteFile(file, []byte("users: "+users), 0o600))
		defer c.AwaitMetadata()
		return c.run("admin", "user", "apply", "--owner", owner, file).expect(t, 0, "")
	}
	const olga = "[{name: olga, acls: [{operations: [read], type: topic, name: audit}]}]"
	applyAs("a", olga)
	applyAs("b", olga)
	applyAs("a", "[]").lacks(t, "removed")
	applyAs("b", "[]").expect(t, 0, "removed: user olga")
}
