package httpapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// command runs a command of barnabas that must succeed, as a user with the password "secret".
func (c *testCluster) command(user, line string) (stdout, stderr string) {
	c.t.Helper()
	args := append(strings.Fields(line), "-b", c.nodes[0].Address(),
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "sasl.username="+user, "-X", "sasl.password=secret")
	var out, notes lockedBuffer
	if code := cli.Execute(c.t.Context(), args, cli.Streams{In: strings.NewReader(""), Out: &out, Err: &notes}); code != 0 {
		c.t.Fatalf("barnabas %s has the exit code %d: %s", line, code, &notes)
	}
	c.AwaitMetadata()
	return out.String(), notes.String()
}

// accessCase gives olga rights, and lists what she may then do with a topic. "erase" is deleting its records or its subject.
type accessCase struct {
	// acls are separated by commas. Each is "allow" or "deny", a principal, an operation, and "topic" or "cluster".
	acls    string
	allowed string
}

func TestEveryInterfaceGivesTheSameVerdict(t *testing.T) {
	t.Parallel()
	const everything = "describe read write create delete erase"
	for _, mode := range []struct {
		setting string
		nodes   int
		cases   []accessCase
	}{
		{"authorizer.trial=false", 3, []accessCase{
			{"", ""},
			{"allow User:olga read topic", "describe read"},
			{"allow Role:staff write topic", "describe write"},
			{"allow Role:staff all topic, deny User:olga read topic", "describe write create delete erase"},
			{"allow User:olga create cluster", "create"},
			{"allow Role:staff delete cluster, allow User:olga describe topic", "describe delete"},
			{"allow User:olga all cluster, allow User:* describe topic, deny User:olga create topic, deny User:olga delete topic", "describe create delete"},
			{"deny User:olga all cluster, allow User:olga all topic", everything},
		}},
		{"allow.everyone.if.no.acl.found=true", 1, []accessCase{
			{"", everything},
			{"allow User:hans read topic", "create"},
		}},
		{"authorizer.trial=true", 1, []accessCase{
			{"allow User:hans read topic", everything},
			{"deny User:olga write topic, deny User:olga delete topic", "describe read create"},
		}},
		{"super.users=User:admin;User:node;User:olga", 1, []accessCase{{"deny User:olga all topic", everything}}},
	} {
		t.Run(mode.setting, func(t *testing.T) {
			c := startCluster(t, mode.nodes, append(slices.Clone(secured), mode.setting)...)
			c.expectApply("roles: {staff: {users: [olga]}}", "<nil>")
			for i, x := range mode.cases {
				c.checkAccessCase(fmt.Sprintf("case%d-", i), x)
			}
		})
	}
}

func (c *testCluster) checkAccessCase(prefix string, x accessCase) {
	ctx, acls := c.t.Context(), parseAccessACLs(x.acls, prefix)
	attempts := c.accessAttempts(prefix)
	must(c.t, c.kafka.Admin().AddACLs(ctx, acls...))
	c.AwaitMetadata()
	for _, a := range attempts {
		if got, want := a.isAllowed(), slices.Contains(strings.Fields(x.allowed), a.action); got != want {
			c.t.Errorf("with the ACLs %q, %s allows %q: %t, want %t", x.acls, a.through, a.action, got, want)
		}
	}
	must(c.t, c.kafka.Admin().DeleteACLs(ctx, acls...))
}

func parseAccessACLs(text, prefix string) (acls []admin.ACL) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		words := strings.Fields(line)
		operation, _ := acl.ParseOperation(words[2])
		a := admin.ACL{Resource: admin.ACLResourceTopic, Name: prefix, Prefixed: true}
		if words[3] == "cluster" {
			a = admin.ACL{Resource: admin.ACLResourceCluster, Name: acl.ClusterName}
		}
		a.Deny, a.Principal, a.Operation = words[0] == "deny", words[1], admin.ACLOperation(operation)
		acls = append(acls, a)
	}
	return acls
}

// accessAttempt is olga's attempt at an action through one interface, or a tool's prediction of it.
type accessAttempt struct {
	action, through string
	isAllowed       func() bool
}

// accessAttempts creates the topics and the subject that its attempts need.
func (c *testCluster) accessAttempts(prefix string) []accessAttempt {
	ctx, n, topic := c.t.Context(), c.nodes[len(c.nodes)-1], prefix+"orders"
	for _, name := range []string{topic, prefix + "old-kafka", prefix + "old-rest", prefix + "old-console"} {
		c.createConsoleTopic(name, 1, 1, cluster.Record{Value: []byte("x")})
	}
	subject, schema := "/subjects/"+topic+"-value", `{"schema":"\"int\""}`
	n.do("admin", "POST "+subject+"/versions", schema).expect(c.t, http.StatusOK, "")

	olga, v3 := n.dial(sasl.Plain("olga", "secret")), "/v3/clusters/"+n.ClusterID()
	kafka := func(action string, try func() error) accessAttempt {
		return accessAttempt{action, "Kafka's protocol", func() bool {
			err := try()
			if err != nil && !errors.Is(err, wire.TopicAuthorizationFailed) && !errors.Is(err, wire.ClusterAuthorizationFailed) {
				c.t.Errorf("%s %s fails, but is not denied: %v", action, prefix, err)
			}
			return err == nil
		}}
	}
	request := func(action, through, request, body string, headers ...string) accessAttempt {
		return accessAttempt{action, through, func() bool {
			r := n.do("olga", request, body, headers...)
			if r.status >= http.StatusBadRequest && r.status != http.StatusForbidden {
				c.t.Errorf("%s fails, but is not denied: %d %s", request, r.status, r.body)
			}
			return r.status < http.StatusBadRequest
		}}
	}
	const form, binary = "Content-Type: application/x-www-form-urlencoded", "Content-Type: application/vnd.kafka.binary.v2+json"
	attempts := []accessAttempt{
		kafka("describe", func() error { return errorOf(olga.EndOffsets(ctx, topic)) }),
		request("describe", "REST", "GET /topics/"+topic+"/partitions", ""),
		request("describe", "the registry", "GET "+subject+"/versions", ""),
		request("describe", "the console", "GET /console/topics/"+topic+"/partitions", ""),

		kafka("read", func() error { return c.fetchOnce(olga, topic) }),
		request("read", "REST", "GET /topics/"+topic+"/partitions/0/records", ""),
		request("read", "the console", "GET /console/topics/"+topic+"/records/0/0", ""),

		kafka("write", func() error {
			p := produce.New(olga.Cluster(), produce.Options{})
			defer p.Close(ctx)
			return p.Produce(ctx, cluster.Record{Topic: topic})
		}),
		request("write", "REST", "POST /topics/"+topic, `{"records":[{"value":"eA=="}]}`, binary),
		request("write", "the registry", "POST "+subject+"/versions", schema),
		request("write", "the console", "POST /console/topics/"+topic+"/produce", "value=x", form, "HX-Request: true"),

		kafka("create", func() error { return olga.CreateTopics(ctx, admin.NewTopic{Name: prefix + "new-kafka"}) }),
		request("create", "REST", "POST "+v3+"/topics", `{"topic_name":"`+prefix+`new-rest"}`, "Content-Type: application/json"),
		request("create", "the console", "POST /console/topics", "name="+prefix+"new-console", form, "HX-Request: true"),

		kafka("delete", func() error { return olga.DeleteTopics(ctx, prefix+"old-kafka") }),
		request("delete", "REST", "DELETE "+v3+"/topics/"+prefix+"old-rest", ""),
		request("delete", "the console", "POST /console/topics/"+prefix+"old-console/delete", "confirm="+prefix+"old-console", form, "HX-Request: true"),

		kafka("erase", func() error {
			return errorOf(olga.DeleteRecords(ctx, map[model.Partition]model.Offset{{Topic: topic}: 1}))
		}),
		request("erase", "the registry", "DELETE "+subject, ""),
		{"delete", "the console's button", func() bool {
			return strings.Contains(n.page("olga", "/topics/"+topic+"/partitions").body, "Delete topic")
		}},
		{"erase", "the console's button", func() bool {
			return strings.Contains(n.page("olga", "/topics/"+topic+"/partitions").body, "Delete records")
		}},
	}
	for _, action := range []string{"describe", "read", "write", "create", "delete", "erase"} {
		attempts = append(attempts, c.accessPredictions(action, topic)...)
	}
	return attempts
}

// accessPredictions asks both tools. They have no question for erasing, but note if its verdict differs from that of deleting.
func (c *testCluster) accessPredictions(action, topic string) []accessAttempt {
	operation := strings.Replace(action, "erase", "delete", 1)
	verdictIn := func(tool, notes string, isAllowed bool) bool {
		if !strings.Contains(notes, "cannot see claims") {
			c.t.Errorf("%s does not say that it cannot see claims: %s", tool, notes)
		}
		if action == "erase" && strings.Contains(notes, "deleting its records or its subjects is") {
			return strings.Contains(notes, "subjects is allowed")
		}
		return isAllowed
	}
	return []accessAttempt{
		{action, "acl test", func() bool {
			verdict, notes := c.command("admin", "acl test olga "+operation+" topic "+topic)
			return verdictIn("acl test", notes, strings.HasPrefix(verdict, "allowed"))
		}},
		{action, "Check access", func() bool {
			query := url.Values{"user": {"olga"}, "operation": {operation}, "type": {"TOPIC"}, "name": {topic}}
			page := c.nodes[0].page("admin", "/acls/check?"+query.Encode()).body
			return verdictIn("Check access", page, strings.Contains(page, ">Allowed<"))
		}},
	}
}

func errorOf[T any](_ T, err error) error { return err }

// fetchOnce sends one Fetch request for a topic's first partition.
func (c *testCluster) fetchOnce(client *admin.Client, topic string) error {
	leader, err := client.Cluster().Leader(c.t.Context(), topic, 0)
	if err != nil {
		return err
	}
	q := wire.NewFetchRequest()
	t := wire.Extend(&q.Topics)
	t.Topic = topic
	wire.Extend(&t.Partitions)
	r, err := cluster.Request[*wire.FetchResponse](c.t.Context(), leader, q)
	if err != nil {
		return err
	}
	if code := wire.ErrorCode(r.Responses[0].Partitions[0].ErrorCode); code != wire.None {
		return code
	}
	return nil
}

func TestToolsKnowTheActionsOnTheCluster(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, append(slices.Clone(secured), "allow.everyone.if.no.acl.found=true")...)
	expect := func(question, want string) {
		t.Helper()
		if got, _ := c.command("admin", "acl test olga "+question); got != want+"\n" {
			t.Errorf("acl test olga %s prints %q, want %q", question, got, want)
		}
	}
	expect("cluster-action cluster", "denied: no ACL allows it")
	c.command("admin", "acl allow admin all cluster --yes")
	c.command("admin", "acl allow admin all topic *")
	expect("idempotent-write cluster", "denied: no ACL allows it")
	c.command("admin", "acl allow olga write topic orders")
	expect("idempotent-write cluster", "allowed: olga may write topic orders")
}

// The broker reveals the number of partitions only to a client that may describe the topic's settings.
func TestCreatorWithoutOtherRightsIsToldNoUnknownNumber(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	c.command("admin", "acl allow olga create cluster")
	if out, _ := c.command("olga", "topic create orders1"); out != "created orders1\n" {
		t.Errorf("topic create prints %q, want no number", out)
	}
}

func TestRoleTakesADistinguishedName(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	const user, group = "CN=olga,O=castle", "cn=staff,dc=example"
	c.command("admin", "config set role staff user."+user+"=true claim."+group+"=true user.sales.bytes=true issuer=https://id.example/?realm=a")
	role := c.nodes[0].Image().ACLs().Roles()["staff"]
	if !slices.Equal(role.Users, []string{user, "sales.bytes"}) || !slices.Equal(role.Claims, []string{group}) || role.Issuer != "https://id.example/?realm=a" {
		t.Errorf("config set has stored the role %+v", role)
	}
	c.command("admin", "config unset role staff user."+user)
	if role := c.nodes[0].Image().ACLs().Roles()["staff"]; slices.Contains(role.Users, user) {
		t.Errorf("config unset has left the role %+v", role)
	}
}

func TestAccessCheckSaysWhatItMayNotRead(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	c.command("admin", "acl allow olga describe cluster")
	page := c.nodes[0].page("olga", "/acls/check?user=admin&operation=READ&type=TOPIC&name=orders")
	page.expect(t, http.StatusOK, "Denied").expect(t, http.StatusOK, "Unknown: ").expect(t, http.StatusOK, "super.users, allow.everyone")
}
