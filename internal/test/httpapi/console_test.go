package httpapi_test

import (
	"crypto/rand"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

// hostileText would be markup, or end an attribute, if a page failed to escape it.
const hostileText = `"'><img src=x onerror=alert(1)>{{.}}/../&`

// page requests a page of the console as a browser does.
func (n *testNode) page(user, path string, headers ...string) response {
	n.t.Helper()
	return n.do(user, "GET /console"+path, "", append(headers, "Accept: text/html")...)
}

// submit posts a form as htmx does. The fields are pairs of name and value.
func (n *testNode) submit(user, path string, fields ...string) response {
	n.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	return n.do(user, "POST /console"+path, form.Encode(), "HX-Request: true", "Content-Type: application/x-www-form-urlencoded")
}

// expectDone fails the test unless a form has succeeded, and returns the path of the next page below /console.
func (r response) expectDone(t testing.TB) string {
	t.Helper()
	next := r.header.Get("HX-Redirect")
	if !strings.Contains(next, "done=") {
		t.Fatalf("the form has not succeeded: %d %s", r.status, r.body)
	}
	return strings.TrimPrefix(next, "/console")
}

// find returns the first group of each match of a pattern, without HTML escapes.
func (r response) find(pattern string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(r.body, -1) {
		found = append(found, html.UnescapeString(m[1]))
	}
	return found
}

func (c *testCluster) createConsoleTopic(name string, partitions int32, replicas int16, records ...cluster.Record) {
	c.t.Helper()
	must(c.t, c.kafka.Admin().CreateTopics(c.t.Context(), admin.NewTopic{Name: name, Partitions: partitions, Replicas: replicas}))
	c.AwaitMetadata()
	c.produceToPartitions(name, records...)
}

func (c *testCluster) produceToPartitions(topic string, records ...cluster.Record) {
	c.t.Helper()
	p := c.kafka.Producer(produce.Options{Partitioner: produce.ManualPartitioner})
	defer p.Close(c.t.Context())
	for i := range records {
		records[i].Topic = topic
	}
	must(c.t, p.Produce(c.t.Context(), records...))
}

// consoleRequest turns a route into a request about the topic, group and subject "classified", with a valid and
// confirmed form.
func consoleRequest(pattern string) (request, form string) {
	request = strings.NewReplacer("{topic}", "classified", "{partition}", "0", "{offset}", "0", "{part}", "value", "{node}", "1").Replace(pattern)
	fields := url.Values{
		"id": {"classified"}, "subject": {"classified"}, "name": {"classified"}, "topic": {"classified"}, "user": {"hans"}, "password": {"x"},
		"operation": {"READ"}, "type": {"TOPIC"}, "idle": {"0s"},
	}
	if strings.HasPrefix(pattern, "GET") {
		return request + "?" + fields.Encode(), ""
	}
	for name, value := range map[string]string{
		"confirm": "classified", "warned": "0:0", "to": "classified", "partitions": "5", "key": "retention.ms", "value": "1", "offsets": "classified 0 0",
		"partition": "0", "start": "0", "principal": "hans", "limit": "1", "schema": `"int"`, "file": `{"value": "x"}`,
	} {
		fields.Set(name, value)
	}
	if strings.Contains(pattern, "quotas") {
		fields.Set("key", "producer_byte_rate")
	} else if strings.Contains(pattern, "schemas") {
		fields.Set("type", "AVRO")
	}
	return request, fields.Encode()
}

func TestConsoleGivesNothingToUsersWithoutRights(t *testing.T) {
	//test:quick
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	c.createConsoleTopic("classified", 1, 1, cluster.Record{Value: []byte("classified")})
	must(t, c.kafka.Admin().Commit(t.Context(), "classified", map[model.Partition]model.Offset{{Topic: "classified"}: 1}))
	n.submit("admin", "/schemas", "subject", "classified", "schema", `"string"`).expectDone(t)

	// These pages list only what the user may describe, or are empty forms.
	open := strings.Fields(`/console /console/offsets /console/topics /console/new-topic /console/deleted-topics /console/groups /console/transactions
		/console/cluster /console/cluster/history /console/cluster/nodes/{node} /console/schemas /console/connectors`)
	for _, pattern := range console.Patterns() {
		request, form := consoleRequest(pattern)
		n.do("", request, form).expect(t, 401, `"error_code":40101`)
		switch r := n.do("olga", request, form); {
		case pattern == "GET /console/":
		case slices.Contains(open, strings.TrimPrefix(pattern, "GET ")):
			if r.status != 200 || regexp.MustCompile(`>[^<]*classified|topics/classified`).MatchString(r.body) {
				t.Errorf("%s: %d %s", pattern, r.status, r.body)
			}
		case r.status != 403 && !(r.status == 404 && (pattern == "GET /console/cluster/dafka" || pattern == "GET /console/connector")):
			t.Errorf("%s: got %d %.300s, want 403", pattern, r.status, r.body)
		}
	}
}

func TestConsoleReadOnly(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "http.console.read.only=true")
	c.createConsoleTopic("classified", 1, 1, cluster.Record{Value: []byte("x")})
	must(t, c.kafka.Admin().Commit(t.Context(), "classified", map[model.Partition]model.Offset{{Topic: "classified"}: 1}))
	for _, pattern := range console.Patterns() {
		request, form := consoleRequest(pattern)
		r := c.nodes[0].do("", request, form)
		if strings.HasPrefix(pattern, "POST") {
			r.expect(t, 403, "read-only")
		} else if r.status >= 500 || strings.Contains(r.body, "hx-post") {
			t.Errorf("%s fails or offers a change: %d %s", pattern, r.status, r.body)
		}
	}
}

func TestConsoleManagesTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	n.do("", "GET /", "", "Accept: application/vnd.schemaregistry.v1+json").expect(t, 200, "{}")
	n.do("", "GET /", "").expect(t, 200, "The node is up")
	n.page("", "/topics").expect(t, 200, "No topics yet")
	n.submit("", "/topics", "name", "a b").expect(t, 400, "INVALID_TOPIC")
	n.submit("", "/topics", "name", "letters", "settings", "nonsense").expect(t, 400, "want KEY=VALUE")
	next := n.submit("", "/topics", "name", "letters", "partitions", "2", "settings", "retention.ms=2d\r\n").expectDone(t)
	n.page("", next).expect(t, 200, "2 partitions").expect(t, 200, "No records here yet")
	n.page("", "/topics/letters/settings?q=retention.ms").expect(t, 200, "2 days")

	c.produceToPartitions("letters", cluster.Record{Value: []byte("a")}) // A change of an empty topic needs no confirmation.
	lower := []string{"key", "retention.ms", "value", "1h"}
	n.submit("", "/topics/letters/settings", lower...).expect(t, 200, "deletes records older than 1h")
	n.page("", "/topics/letters/settings").expect(t, 200, "<code>172800000</code>")
	n.page("", n.submit("", "/topics/letters/settings", append(lower, "confirm", "yes")...).expectDone(t)).expect(t, 200, "<code>3600000</code>")
	if r := n.page("", n.submit("", "/topics/letters/settings", "key", "retention.ms", "unset", "yes").expectDone(t)); strings.Contains(r.body, "Unset retention.ms") {
		t.Error("the setting is still set")
	}
	n.submit("", "/topics/letters/partitions", "partitions", "1").expect(t, 400, "INVALID_PARTITIONS")
	n.page("", n.submit("", "/topics/letters/partitions", "partitions", "60", "confirm", "yes").expectDone(t)).expect(t, 200, "1–50 of 60")
	n.page("", "/topics/letters/partitions?page=9").expect(t, 200, "Partition 59")

	c.createConsoleTopic("notes", 1, 1, cluster.Record{Value: make([]byte, 5000)})
	for query, want := range map[string]string{"": "[letters notes]", "?sort=size": "[notes letters]", "?q=OTE": "[notes]", "?show=unhealthy": "[]"} {
		if got := fmt.Sprint(n.page("", "/topics"+query).find(`href="/console/topics/(\w+)"`)); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	n.page("", "/topics?sort=colour").expect(t, 400, "want one of")

	n.submit("", "/topics/letters/delete").expect(t, 200, "cannot be undone").expect(t, 200, "On cluster ")
	n.submit("", "/topics/letters/delete", "confirm", "yes").expect(t, 400, "nothing was changed")
	n.submit("", "/topics/letters/delete", "confirm", "letters").expectDone(t)
	n.page("", "/topics/letters").expect(t, 404, "Not found")
}

func TestConsoleResetsOffsetsToThePreview(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n, a, p := c.nodes[0], c.kafka.Admin(), model.Partition{Topic: "letters"}
	c.createConsoleTopic("letters", 1, 1, make([]cluster.Record, 10)...)
	must(t, a.Commit(t.Context(), hostileText, map[model.Partition]model.Offset{p: 7}))
	must(t, a.Commit(t.Context(), "..", map[model.Partition]model.Offset{p: 1}))
	id := "?id=" + url.QueryEscape(hostileText)
	if got := fmt.Sprint(n.page("", "/groups?sort=lag").find(`<td class="n">(\d+)</td>`)); got != "[9 3]" {
		t.Errorf("lags %s", got)
	}
	n.page("", "/group/lag"+id).expect(t, 200, `"lag":3`)
	n.page("", "/group?id=..").expect(t, 200, "lag 9")
	n.page("", "/group?id=none").expect(t, 404, "")
	for _, path := range []string{"/groups", "/topics/letters/consumers", "/group" + id, "/group/reset" + id} {
		if r := n.page("", path).expect(t, 200, "&lt;img src=x"); strings.Contains(r.body, "<img src=x") {
			t.Errorf("%s has a group id as markup", path)
		}
	}
	n.page("", "/group/reset"+id+"&to=shift&at=-2").expect(t, 200, "read 2 records again and skip 0")
	n.page("", "/group/reset"+id+"&to=time&at=soon").expect(t, 400, "want a time")
	offsets := n.page("", "/group/reset"+id+"&to=latest").find(`name="offsets" value="([^"]*)"`)[0]
	c.produceToPartitions("letters", cluster.Record{})
	expectCommitted := func(want model.Offset) {
		t.Helper()
		if got, err := a.Committed(t.Context(), hostileText, false); err != nil || got[p] != want {
			t.Errorf("committed %v, %v; want %d", got, err, want)
		}
	}
	n.submit("", "/group/reset"+id, "offsets", offsets).expect(t, 200, "Reset the offsets of")
	expectCommitted(7)
	n.submit("", "/group/reset"+id, "offsets", offsets, "confirm", "yes").expectDone(t)
	expectCommitted(10)
	n.submit("", "/group/delete"+id, "confirm", "yes").expectDone(t)
	n.page("", "/group"+id).expect(t, 404, "")
}

func TestConsoleAbortsOnlyHangingTransactions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1)
	p := c.kafka.Producer(produce.Options{TransactionalID: "payments"})
	defer p.Close(t.Context())
	must(t, p.Begin(t.Context()))
	must(t, p.Produce(t.Context(), cluster.Record{Topic: "letters", Value: []byte("pending")}))
	n.page("", "/transactions").expect(t, 200, "payments").expect(t, 200, "letters: 0")
	n.page("", "/transactions/hanging?idle=0s").expect(t, 200, "No transaction hangs")
	n.submit("", "/transactions/abort?topic=letters&partition=0&start=0&idle=0s", "confirm", "yes").expect(t, 409, "barnabas txn fence payments")
	n.submit("", "/transactions/abort?topic=letters&partition=0&start=99&idle=0s", "confirm", "yes").expect(t, 404, "no hanging transaction")
	must(t, p.Abort(t.Context()))
	n.page("", "/topics/letters?uncommitted=yes").expect(t, 200, "pending")
	if r := n.page("", "/topics/letters"); r.status != 200 || strings.Contains(r.body, "pending") {
		t.Errorf("an aborted record counts as committed: %d", r.status)
	}
}

func TestConsoleManagesSecurity(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, secured...).nodes[0]
	n.page("admin", n.submit("admin", "/users", "user", "amalia", "password", "letter").expectDone(t)).expect(t, 200, "SCRAM-SHA-512")
	n.submit("admin", "/users", "user", "amalia", "password", "other").expect(t, 409, "exists")
	n.page("amalia:letter", "").expect(t, 200, "Every partition that you can see")

	check := "/acls/check?operation=READ&type=TOPIC&name=letters&user="
	n.page("admin", check+"amalia").expect(t, 200, "no ACL allows it")
	n.page("admin", check+"admin").expect(t, 200, "super.users")
	allow := []string{"principal", "amalia", "operation", "READ", "type", "TOPIC", "name", "let", "pattern", "PREFIXED"}
	n.page("admin", n.submit("admin", "/acls", allow...).expectDone(t)).expect(t, 200, "User:amalia")
	n.page("admin", check+"amalia").expect(t, 200, "amalia may read topic let*")
	deny := []string{"principal", "User:*", "operation", "ALL", "type", "TOPIC", "name", "*", "permission", "DENY", "host", "10.0.0.1"}
	n.submit("admin", "/acls", deny...).expect(t, 200, "Deny this access?")
	n.submit("admin", "/acls", append(deny, "confirm", "yes")...).expectDone(t)
	n.page("admin", check+"amalia&host=10.0.0.1").expect(t, 200, "no user may perform all operations on topic * from 10.0.0.1")
	n.submit("admin", "/acls/delete", append(allow, "confirm", "yes")...).expectDone(t)
	n.page("admin", check+"amalia").expect(t, 200, "Denied")

	quota := []string{"user", "<default>", "key", "producer_byte_rate"}
	n.submit("admin", "/quotas", append(quota, "limit", "fast")...).expect(t, 400, "want a positive number")
	n.page("admin", n.submit("admin", "/quotas", append(quota, "limit", "10MiB")...).expectDone(t)).expect(t, 200, "MiB/s")
	n.page("admin", n.submit("admin", "/quotas/delete", append(quota, "confirm", "yes")...).expectDone(t)).expect(t, 200, "No quotas")
	n.page("admin", n.submit("admin", "/users/delete?user=amalia", "confirm", "yes").expectDone(t)).expect(t, 200, "No SCRAM users")
}

func TestConsoleShowsChainsAndReassignments(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	n, a := c.nodes[0], c.kafka.Admin()
	c.createConsoleTopic("letters", 1, 1, cluster.Record{Value: make([]byte, 5000)})
	from := n.Image().Topic("letters").Partitions[0].Leader
	to := from%3 + 1
	chain := config.Chain{Name: "castle", From: "k", To: "m", Nodes: []int32{int32(to), int32(from)}}
	must(t, a.IncrementalAlterConfigs(t.Context(), map[admin.Resource][]admin.Change{{Kind: admin.BrokerResource}: {{Name: config.ChainsKey, Value: chain.String()}}}))
	c.AwaitMetadata()
	r := n.page("", "/cluster/chains").expect(t, 200, "castle").expect(t, 200, fmt.Sprint(to, " head")).expect(t, 200, fmt.Sprint(from, " tail"))
	if got := fmt.Sprint(r.find(`<td class="n">(\d+)</td>`)); got != "[1 1 1]" {
		t.Errorf("topics, partitions and misplaced partitions: %s", got)
	}

	n = c.nodes[from-1]
	c.nodes[to-1].Stop() // A replica on a stopped node never catches up, so the reassignment stays in progress.
	must(t, a.Reassign(t.Context(), map[model.Partition][]model.NodeID{{Topic: "letters"}: {to, from}}))
	eventually.True(t, testTimeout, "the reassignment is listed", func() bool { return strings.Contains(n.page("", "/cluster/reassignments").body, "letters-0") })
	n.page("", "/cluster/reassignments").expect(t, 200, ">– of ").expect(t, 200, "KiB")
	n.page("", n.submit("", "/cluster/reassignments/cancel", "confirm", "yes").expectDone(t)).expect(t, 200, "No partition is moving")
}

func TestConsoleDrainsAndRebalances(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3)
	n := c.nodes[1]
	c.createConsoleTopic("letters", 3, 1, cluster.Record{Partition: 0}, cluster.Record{Partition: 1}, cluster.Record{Partition: 2})
	n.page("", "").expect(t, 200, "All 3 nodes are up")
	n.page("", "/traffic").expect(t, 200, `"scope":"[1 2 3]"`).expect(t, 200, `"records":3`)
	n.page("", "/offsets").expect(t, 200, `"records":3`)
	n.page("", "/cluster").expect(t, 200, "voter")
	n.page("", "/cluster/nodes/9/drain").expect(t, 404, "no node 9")
	awaitJob := func(next string) {
		t.Helper()
		eventually.True(t, testTimeout, "the job ends", func() bool { return strings.Contains(n.page("", next).body, "ompleted") })
		n.page("", next).expect(t, 200, ">Completed<")
		c.AwaitMetadata()
	}
	n.page("", "/cluster/nodes/3/drain").expect(t, 200, "1 of 1 replica can move")
	n.submit("", "/cluster/nodes/3/drain", "throttle", "slow").expect(t, 400, "throttle")
	awaitJob(n.submit("", "/cluster/nodes/3/drain", "confirm", "yes").expectDone(t))
	n.page("", "/cluster/nodes/3").expect(t, 200, "up, drained").expect(t, 200, "0 replicas")
	n.submit("", "/cluster/nodes/3/undrain").expectDone(t)
	c.AwaitMetadata()

	plan := n.page("", "/cluster/rebalance").find(`name="plan" value="(\w+)"`)[0]
	awaitJob(n.submit("", "/cluster/rebalance", "plan", plan, "confirm", "yes").expectDone(t))
	n.submit("", "/cluster/rebalance", "plan", plan, "confirm", "yes").expect(t, 409, "expired")
	n.page("", "/cluster/nodes/3").expect(t, 200, "1 replica<")
	n.submit("", "/cluster/reassignments/cancel", "confirm", "yes").expectDone(t)

	c.nodes[2].Stop()
	eventually.True(t, testTimeout, "the overview reports the node", func() bool { return strings.Contains(n.page("", "").body, "1 partition is offline.") })
	n.page("", "/topics?show=unhealthy").expect(t, 200, "1 offline")
	n.page("", "/topics/letters").expect(t, 200, "Unknown: the records of letters-").expect(t, 200, `class="record"`)
	n.page("", "/topics/letters/export?format=records").expect(t, 503, "incomplete")
}

func TestConsoleShowsDiskIOOfEachNode(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "durability=fsync")
	incompressible := make([]byte, 500_000)
	rand.Read(incompressible)
	c.createConsoleTopic("letters", 1, 3)
	for id := 1; id <= 3; id++ {
		eventually.True(t, testTimeout, fmt.Sprint("bulk I/O of node ", id), func() bool {
			c.produceToPartitions("letters", cluster.Record{Value: incompressible}) // Another sync may come before that of the bulk lane.
			got := c.nodes[0].page("", fmt.Sprint("/cluster/nodes/", id)).find(`>bulk</th><td class="n">([^<]*)<`)
			return len(got) == 1 && !strings.HasPrefix(got[0], "0")
		})
	}
}
