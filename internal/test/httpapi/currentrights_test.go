package httpapi_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
)

// clusterWithIssuer takes the tokens and the console logins of frieda@example.com. The role "analysts" admits the group "data", and may
// read the topic "orders", which has the record "first".
type clusterWithIssuer struct {
	*testCluster
	provider  *issuer
	issuerURL string
}

func startWithIssuer(t *testing.T, nodes int, settings ...string) clusterWithIssuer {
	provider := newIssuer(t)
	server := httptest.NewServer(provider)
	t.Cleanup(server.Close)
	c := startCluster(t, nodes, slices.Concat(secured, []string{
		"sasl.enabled.mechanisms=PLAIN,OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=" + server.URL + "/keys",
		"sasl.oauthbearer.expected.issuer=" + server.URL, "sasl.oauthbearer.expected.audience=console", "sasl.oauthbearer.sub.claim.name=email",
		"http.console.oidc.issuer.url=" + server.URL, "http.console.oidc.client.id=console", "http.console.oidc.client.secret=sealed",
		"http.console.oidc.user.claim=email", "share.coordinator.state.topic.num.partitions=1",
	}, settings)...)
	c.createConsoleTopic("orders", 1, 1, cluster.Record{Value: []byte(`"first"`)})
	c.expectApply(`{roles: {analysts: {claims: [data]}}, acls: [{principal: "Role:analysts", topic: orders, allow: [read]},
  {principal: "User:frieda@example.com", group: "*", allow: [read]}]}`, "<nil>")
	return clusterWithIssuer{c, provider, server.URL}
}

// bearer returns the header with a new token. Later console logins get the claim too.
func (c clusterWithIssuer) bearer(claim string, value any) string {
	c.provider.mu.Lock()
	defer c.provider.mu.Unlock()
	c.provider.fault.claims = map[string]any{"iat": 1, claim: value}
	return "Authorization: Bearer " + c.provider.idTokenLocked(c.issuerURL)
}

// logIn returns a function that requests a page of the console in a new session.
func (c clusterWithIssuer) logIn(groups ...string) func(path string) response {
	c.bearer("groups", groups)
	jar, err := cookiejar.New(nil)
	must(c.t, err)
	n := c.nodes[len(c.nodes)-1]
	visit := func(path string) response {
		r, err := (&http.Client{Jar: jar}).Get(n.URL() + "/console" + path)
		must(c.t, err)
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		must(c.t, err)
		return response{r.StatusCode, r.Header, string(body)}
	}
	visit(strings.TrimPrefix(n.page("", "/topics").find(`href="([^"]*)">Log in with single`)[0], "/console"))
	return visit
}

func TestDenyByNameAppliesToAMappedLogin(t *testing.T) {
	t.Parallel()
	c := startWithIssuer(t, 3, "http.console.oidc.group.users=staff=viewer")
	c.createConsoleTopic("menus", 1, 1, cluster.Record{Value: []byte("soup")})
	c.command("admin", "acl allow viewer read topic menus")
	const byRole, bySharedUser, tail = "/topics/orders/records/0/0", "/topics/menus/records/0/0", "/topics/orders/tail?position=0.0.0"
	visit := c.logIn("staff", "data")
	visit(byRole).expect(t, 200, "first").expect(t, 200, `"user">viewer<`)
	visit(bySharedUser).expect(t, 200, "soup")
	visit(tail).expect(t, 200, "first")

	c.command("admin", "acl deny frieda@example.com read topic * --yes")
	for _, visit := range []func(string) response{visit, c.logIn("staff", "data")} {
		visit(byRole).expect(t, 403, "")
		visit(bySharedUser).expect(t, 403, "")
		visit(tail).expect(t, 403, "")
	}
}

func TestRoleOfAScope(t *testing.T) {
	t.Parallel()
	for claim, status := range map[string]int{"scope": 200, "scp": 200, "groups": 403} {
		c := startWithIssuer(t, 1, "sasl.oauthbearer.groups.claim.name="+claim)
		c.nodes[0].do("", "GET /topics/orders/partitions/0/records", "", c.bearer(claim, "openid  data")).expect(t, status, "")
	}
}

// newConsumer creates a REST consumer, and returns a function that sends it a request through another node each time.
func (c clusterWithIssuer) newConsumer(token string) func(token, request, body string) response {
	const v2 = "Content-Type: application/vnd.kafka.v2+json"
	c.nodes[0].do("", "POST /consumers/readers", `{"name":"r","format":"json","auto.offset.reset":"earliest"}`, token, v2).expect(c.t, 200, "")
	sent := 0
	return func(token, request, body string) response {
		c.t.Helper()
		sent++
		return c.nodes[sent%len(c.nodes)].do("", strings.Replace(request, " ", " /consumers/readers/instances/r", 1), body, token, v2)
	}
}

func TestRESTConsumerHasTheRightsOfItsLatestToken(t *testing.T) {
	//test:race
	t.Parallel()
	for name, start := range map[string][2]string{
		"subscribed": {"POST /subscription", `{"topics":["orders"]}`},
		"assigned":   {"POST /assignments", `{"partitions":[{"topic":"orders","partition":0}]}`},
	} {
		t.Run(name, func(t *testing.T) {
			c := startWithIssuer(t, 3)
			member, former := c.bearer("groups", []string{"data"}), c.bearer("groups", []string{"sales"})
			send := c.newConsumer(former)
			receive := func(want string) {
				t.Helper()
				var r response
				eventually.True(t, testTimeout, "a member's poll returns a record", func() bool {
					r = send(member, "GET /records", "")
					return r.body != "[]"
				})
				r.expect(t, 200, want)
			}
			send(member, start[0], start[1]).expect(t, 204, "")
			receive("first")

			c.produceToPartitions("orders", cluster.Record{Value: []byte(`"second"`)})
			for range 3 { // The consumer collects denials, which the next token must not get.
				send(former, "GET /records?timeout=30000", "").expect(t, 403, "")
			}
			send(former, "POST /offsets", `{"offsets":[{"topic":"orders","partition":0,"offset":5}]}`).expect(t, 403, "")
			receive("second")
		})
	}
}

// A consumer fetches ahead, so it can hold records that its user may no longer read.
func TestRESTConsumerWithholdsWhatItHasFetched(t *testing.T) {
	t.Parallel()
	c := startWithIssuer(t, 1)
	c.produceToPartitions("orders", cluster.Record{Value: []byte(`"second"`)})
	member := c.bearer("groups", []string{"data"})
	send := c.newConsumer(member)
	send(member, "POST /subscription", `{"topic_pattern":"ord.*"}`).expect(t, 204, "")
	send(member, "GET /records?count=1&timeout=30000", "").expect(t, 200, "first")
	send(member, "GET /records?timeout=30000", "").expect(t, 200, "second")
	c.produceToPartitions("orders", cluster.Record{Value: []byte(`"third"`)})
	c.command("admin", "acl deny frieda@example.com read topic orders --yes")
	send(member, "GET /records?timeout=30000", "").expect(t, 403, "")
}

func TestShareConsumerHasTheRightsOfItsLatestToken(t *testing.T) {
	t.Parallel()
	c := startWithIssuer(t, 1)
	c.startAtEarliest("workers")
	member, former := c.bearer("groups", []string{"data"}), c.bearer("groups", []string{"sales"})
	send := func(token, path, body string) response {
		return c.nodes[0].do("", "POST /share-groups/workers/consumers/w"+path, body, token, "Content-Type: application/json")
	}
	const receive, accept = "/receive?topics=orders&format=json&timeout=30000", `{"accept":["orders:0:0:1"]}`
	send(member, receive, "").expect(t, 200, "first")
	send(former, receive, "").expect(t, 403, "")
	send(former, "/acknowledge", accept).expect(t, 403, "")
	send(member, "/acknowledge", accept).expect(t, 204, "")

	c.expectApply("roles: {analysts: {claims: [sales]}}", "<nil>")
	c.produceToPartitions("orders", cluster.Record{Value: []byte(`"second"`)})
	eventually.True(t, testTimeout, "the group that has gained the right receives", func() bool { return strings.Contains(send(former, receive, "").body, "second") })
}

func TestEventStreamEndsWithItsRight(t *testing.T) {
	//test:race
	t.Parallel()
	c := startWithIssuer(t, 1)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, c.nodes[0].URL()+"/topics/orders/events?format=json", nil)
	must(t, err)
	q.Header.Set("Authorization", strings.TrimPrefix(c.bearer("groups", []string{"data"}), "Authorization: "))
	stream, err := http.DefaultClient.Do(q)
	must(t, err)
	defer stream.Body.Close()

	c.expectApply("roles: {analysts: {claims: [other]}}", "<nil>")
	c.produceToPartitions("orders", cluster.Record{Value: []byte(`"second"`)})
	events, err := io.ReadAll(stream.Body)
	if text := string(events); err != nil || strings.Contains(text, "second") || !strings.Contains(text, "40301") {
		t.Errorf("the stream should end with a denial and no record, but has ended with %v after:\n%s", err, text)
	}
}
