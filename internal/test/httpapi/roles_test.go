package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/ops/changes/apply"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// applyText returns the changes, risks and notes of the plan that it has run.
func (c *testCluster) applyText(text string, o apply.Options) (string, error) {
	f, err := apply.Parse([]byte(text), ".")
	if err != nil {
		return "", err
	}
	ctx, target := c.t.Context(), c.applyTarget()
	plan, err := apply.NewPlan(ctx, target, f, o)
	if err == nil {
		err = plan.Validate(ctx, target)
	}
	if err != nil {
		return "", err
	}
	_, err = plan.Run(ctx, target)
	must(c.t, err)
	c.AwaitMetadata()
	var lines []string
	for _, s := range plan.Steps {
		lines = slices.Concat(lines, s.Changes, s.Risks, s.Notes)
	}
	return strings.Join(lines, "\n"), nil
}

// expectApply looks for a text in the plan or in the error.
func (c *testCluster) expectApply(text, want string) {
	c.t.Helper()
	if got := fmt.Sprintln(c.applyText(text, apply.Options{})); !strings.Contains(got, want) {
		c.t.Fatalf("got %s, want %q", got, want)
	}
}

func (n *testNode) dial(m sasl.Mechanism) *admin.Client {
	client, err := barnabas.Dial(n.t.Context(), n.Address(), barnabas.SASL(m))
	must(n.t, err)
	n.t.Cleanup(func() { client.Close() })
	return client.Admin()
}

func TestRoleOfUsers(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, 3, secured...), t.Context()
	c.createConsoleTopic("orders", 3, 3)
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "orders", Principal: "Role:analysts", Operation: admin.ACLOperationRead})
	olga := c.nodes[1].dial(sasl.Plain("olga", "secret"))
	expectMember := func(isMember bool) {
		t.Helper()
		if _, err := olga.EndOffsets(ctx, "orders"); (err == nil) != isMember {
			t.Fatalf("member: %t, but got %v", isMember, err)
		}
	}
	expectMember(false)
	c.expectApply(`acls: [{principal: "Role:analysts", topic: orders, deny: [read]}]`, "only grant")
	c.expectApply("roles: {analysts: {users: [olga]}}", "this activates the")
	expectMember(true)
	c.nodes[2].page("admin", "/rules").expect(t, 200, "olga")
	if steps := c.applyFile(c.export("roles", "acls"), apply.Options{}, 0); steps != 0 || len(c.export("roles").Roles) != 1 {
		t.Errorf("the export lacks the role, or differs in %d steps", steps)
	}
	c.expectApply("roles: {analysts: {users: [hans]}}", "can lock clients out")
	expectMember(false)

	c.allow(onAll(admin.ACLResourceCluster, admin.ACLOperationAlterConfigs, false))
	for kind, key := range map[dynconfig.Kind]dynconfig.Pair{
		dynconfig.Role: {Key: "user.olga", Value: "true"}, dynconfig.TopicRule: {Key: "partitions.max", Value: "1"},
	} {
		err := dynconfig.Alter(ctx, olga, dynconfig.Resource{Kind: kind, Name: "analysts"}, &dynconfig.Alteration{Set: []dynconfig.Pair{key}})
		if !errors.Is(err, wire.ClusterAuthorizationFailed) {
			t.Errorf("changing a %s without Alter: %v", kind.Word, err)
		}
	}
	c.undo(c.awaitHistory(history.Query{Type: history.TypeRole})[0])
	expectMember(true)
	_, err := c.applyText("roles: {others: {users: [olga]}}", apply.Options{Prune: "ana"})
	must(t, err)
	expectMember(false)
}

func TestReservedUserIsReachedOnlyByPasswordOrGroup(t *testing.T) {
	t.Parallel()
	provider := newIssuer(t)
	server := httptest.NewServer(provider)
	defer server.Close()
	n := startCluster(t, 1, slices.Concat(secured, []string{
		"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=" + server.URL + "/keys",
		"sasl.oauthbearer.expected.issuer=" + server.URL, "sasl.oauthbearer.expected.audience=console",
		"http.console.oidc.issuer.url=" + server.URL, "http.console.oidc.client.id=console", "http.console.oidc.client.secret=sealed",
		"http.console.oidc.group.users=operators=admin", "sasl.oauthbearer.reserved.users=admin",
	})...).nodes[0]
	n.do("admin", "GET /topics", "").expect(t, 200, "")

	for _, c := range []struct {
		name, group              string
		tokenStatus, loginStatus int
	}{
		{"frieda", "guests", 200, 200}, {"frieda", "operators", 200, 200}, {"admin", "guests", 401, 403}, {"admin", "operators", 401, 200},
	} {
		provider.mu.Lock()
		provider.fault.claims = map[string]any{"iat": 1, "sub": c.name, "groups": []string{c.group}}
		token := provider.idTokenLocked(server.URL)
		provider.mu.Unlock()
		n.do("", "GET /topics", "", "Authorization: Bearer "+token).expect(t, c.tokenStatus, "")

		jar, err := cookiejar.New(nil)
		must(t, err)
		login, err := (&http.Client{Jar: jar}).Get(n.URL() + n.page("", "/topics").find(`href="([^"]*)">Log in with single`)[0])
		must(t, err)
		login.Body.Close()
		if login.StatusCode != c.loginStatus {
			t.Errorf("the console login of %s in the group %s has the status %d, want %d", c.name, c.group, login.StatusCode, c.loginStatus)
		}
	}
	if !strings.Contains(n.Log(), "which is in sasl.oauthbearer.reserved.users") {
		t.Error("the log does not name the setting that has rejected the user")
	}
}

// Each request goes to every node, so that some are forwarded to the controller, a partition's leader or the registry's leader.
func TestRoleOfAClaim(t *testing.T) {
	t.Parallel()
	provider := newIssuer(t)
	server := httptest.NewServer(provider)
	defer server.Close()
	c := startCluster(t, 3, slices.Concat(secured, []string{
		"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=" + server.URL + "/keys",
		"sasl.oauthbearer.expected.issuer=" + server.URL, "sasl.oauthbearer.expected.audience=console", "sasl.oauthbearer.groups.claim.name=realm.roles",
		"http.console.oidc.issuer.url=" + server.URL, "http.console.oidc.client.id=console", "http.console.oidc.client.secret=sealed",
		"http.console.oidc.user.claim=email", "http.console.oidc.group.users=staff=viewer",
	})...)
	provider.mu.Lock()
	provider.fault.claims = map[string]any{"iat": 1, "realm": map[string]any{"roles": []string{"data"}}, "groups": []string{"staff", "data"}}
	token := provider.idTokenLocked(server.URL)
	provider.mu.Unlock()
	jar, err := cookiejar.New(nil)
	must(t, err)
	browser := &http.Client{Jar: jar}
	read := func(r *http.Response, err error) response {
		must(t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		must(t, err)
		return response{r.StatusCode, r.Header, string(body)}
	}
	for _, n := range c.nodes {
		read(browser.Get(n.URL() + n.page("", "/topics").find(`href="([^"]*)">Log in with single`)[0]))
	}
	client := c.nodes[1].dial(sasl.OAuthBearer(func(context.Context) (string, error) { return token, nil }, nil))
	c.expectApply(`{topics: {orders: {partitions: 3}}, acls: [{principal: "Role:analysts", topic: "orders*", allow: [all]}]}`, "<nil>")

	for round, r := range []struct {
		role   string
		status int
	}{{"{claims: [other]}", 403}, {"{claims: [data]}", 200}, {"{claims: [data], issuer: elsewhere}", 403}} {
		c.expectApply("roles: {analysts: "+r.role+"}", "<nil>")
		if _, err := client.EndOffsets(t.Context(), "orders"); (err == nil) != (r.status == 200) {
			t.Errorf("%s: %v", r.role, err)
		}
		for i, n := range c.nodes {
			bearer, name := "Authorization: Bearer "+token, fmt.Sprintf("orders-%d-%d", round, i)
			n.do("", "GET /topics/orders/partitions/0/offsets", "", bearer).expect(t, r.status, "")
			n.do("", "POST /subjects/"+name+"-value/versions", `{"schema":"\"int\""}`, bearer).expect(t, r.status, "")
			read(browser.PostForm(n.URL()+"/console/topics", url.Values{"name": {name}})).expect(t, r.status, "")
		}
	}
	if entries := c.awaitHistory(history.Query{User: "frieda@example.com"}); len(entries) != 3 || entries[0].User != "viewer" {
		t.Errorf("the history should name the person of three creations: %+v", entries)
	}
}
