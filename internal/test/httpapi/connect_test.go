package httpapi_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/testca"
	"github.com/barnabas-log/barnabas/model"
)

// lacks fails the test if the response has one of the texts.
func (r response) lacks(t testing.TB, texts ...string) response {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(r.body, text) {
			t.Errorf("got %q in %s", text, r.body)
		}
	}
	return r
}

func (c *testCluster) allowToSeeConnectors(user, statusTopic string) {
	c.allow(admin.ACL{Resource: admin.ACLResourceGroup, Name: "*", Principal: "User:" + user, Operation: admin.ACLOperationDescribe})
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: statusTopic, Principal: "User:" + user, Operation: admin.ACLOperationRead})
}

func (c *testCluster) connectMetrics() (lines []string) {
	for _, n := range c.nodes {
		lines = append(lines, n.do("admin", "GET /metrics", "").find(`(?m)^barnabas_(connect_.* [1-9]\d*)$`)...)
	}
	return lines
}

func TestConnectorsWithoutSetUp(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, secured...)
	n := c.nodes[1]
	c.writeStatuses("cdc-state")
	c.createCompacted("prices")
	c.write(cluster.Record{Topic: "prices", Key: []byte("status-task-tea-1"), Value: []byte(`{"cents":3}`)})
	c.createConsoleTopic("orders", 1, 3, cluster.Record{Value: []byte("a")}, cluster.Record{Value: []byte("b")}, cluster.Record{Value: []byte("c")})
	must(t, c.kafka.Admin().Commit(t.Context(), "connect-sink", map[model.Partition]model.Offset{{Topic: "orders"}: 1}))

	c.run("admin", "connect", "list").expect(t, 0, "No group of Connect workers exists").lacks(t, "sink")
	c.run("admin", "connect", "list", "--status-topic", "cdc-state").expect(t, 0, "sink sink UNKNOWN ?/2 2").lacks(t, "RUNNING")
	c.run("admin", "connect", "list", "--status-topic", "prices").expect(t, 1, "is no status topic")
	if got := c.connectMetrics(); got != nil {
		t.Errorf("a cluster without workers has %v", got)
	}

	leave := c.joinWorkers("workers")
	c.run("admin", "connect", "list").expect(t, 0, "sink sink FAILED 1/2 2 worker-1:8083 source - RUNNING 1/1 - worker-1:8083").
		expect(t, 0, "SQLException").lacks(t, "castle", "\x1b", "tea")
	c.run("admin", "connect", "describe", "sink").expect(t, 0, "Trace of task 1: ConnectException: Exiting at Task.run").lacks(t, "castle", "\x1b")
	c.write(statusRecord("cdc-state", "connector-unborn", "FAILED", liveWorker, "no file"))
	c.run("admin", "group", "describe", "connect-unborn").expect(t, 1, "The connector unborn has failed. The cause is no file.")
	c.write(cluster.Record{Topic: "cdc-state", Key: []byte("status-connector-unborn")})
	c.run("admin", "connect", "describe", "tea").expect(t, 1, "no connector tea was found")
	c.run("admin", "group", "describe", "connect-sink").expect(t, 0, "The connector sink has failed in 1 of 2 tasks")
	if doctor := c.run("admin", "doctor"); !strings.Contains(doctor.lacks(t, "castle").body, "The connector sink has failed in 1 of 2 tasks") {
		t.Errorf("doctor lacks the failure: %s", doctor.body)
	}
	n.page("admin", "/connectors").expect(t, 200, "SQLException: &lt;b&gt;").lacks(t, "castle", "hx-post")
	n.page("admin", "").expect(t, 200, "The connector sink has failed.")
	n.page("admin", "/connector?name=sink").expect(t, 200, "Trace of task 1").expect(t, 200, "http.console.connect.url").lacks(t, "castle", "<b>\x1b")
	n.page("admin", "/group?id=connect-sink").expect(t, 200, `data-note="connector-failed"`)
	want := []string{`connect_failures{connector="sink",group="workers"} 1`, `connect_tasks{group="workers",state="failed"} 1`, `connect_tasks{group="workers",state="running"} 2`}
	eventually.True(t, testTimeout, "one node reports the tasks", func() bool { return slices.Equal(c.connectMetrics(), want) })

	// An old copy of the status topic must not make its connectors look lost, or failed.
	c.createCompacted("old-state")
	outdated := statusRecord("old-state", "connector-source", "FAILED", liveWorker, "long ago")
	outdated.Timestamp = time.Now().Add(-time.Hour)
	c.write(outdated)
	c.run("admin", "connect", "list").expect(t, 0, "The connectors in old-state are left out").lacks(t, "long ago")

	// The topic without a likely name has been probed by all of the above.
	c.run("admin", "usage", "topic", "prices", "--json").expect(t, 0, `"write"`).lacks(t, `"read"`)

	c.allowToSeeConnectors("olga", "prices")
	c.run("olga", "connect", "list").expect(t, 0, "No status topic was found").lacks(t, "sink")
	n.page("olga", "/connectors").expect(t, 200, "No connectors were found").lacks(t, "SQLException")
	n.page("olga", "").lacks(t, "has failed")
	c.run("olga", "connect", "list", "--status-topic", "cdc-state").expect(t, 1, "TOPIC_AUTHORIZATION_FAILED")

	c.write(statusRecord("cdc-state", "task-sink-1", "RUNNING", liveWorker, ""), statusRecord("cdc-state", "task-source-0", "FAILED", "worker-2:8083", ""))
	c.nodes[2].Stop()
	c.nodes = c.nodes[:2]
	c.run("admin", "connect", "list").expect(t, 0, "sink sink RUNNING 2/2 2 worker-1:8083 source - UNKNOWN ?/1")
	want = []string{`connect_failures{connector="source",group="workers"} 1`, want[2], `connect_tasks{group="workers",state="unknown"} 1`}
	eventually.True(t, testTimeout, "only the failure of the lost worker is left", func() bool { return slices.Equal(c.connectMetrics(), want) })

	leave()
	c.run("admin", "connect", "list").expect(t, 0, "has no live workers").lacks(t, "RUNNING")
	c.run("admin", "group", "describe", "connect-sink").expect(t, 0, "The state of the connector sink is unknown")
}

// startWithWorker starts a cluster whose console has a worker.
func startWithWorker(t *testing.T, settings ...string) (*testCluster, *fakeWorker, *httptest.Server) {
	worker := new(fakeWorker)
	server := httptest.NewServer(worker)
	t.Cleanup(server.Close)
	c := startCluster(t, 1, append([]string{"http.console.connect.url=" + server.URL}, settings...)...)
	worker.set(func() { worker.clusterID = c.nodes[0].ClusterID() })
	c.writeStatuses("connect-status")
	c.joinWorkers("workers")
	return c, worker, server
}

func TestConnectWorkerNeedsAnAdministrator(t *testing.T) {
	t.Parallel()
	withoutAuthorizer := slices.DeleteFunc(slices.Clone(secured), func(s string) bool { return strings.HasPrefix(s, "authorizer") })
	for name, settings := range map[string][]string{
		"no login": nil, "no authorizer": withoutAuthorizer, "no ACL": secured, "open": append(slices.Clone(secured), "allow.everyone.if.no.acl.found=true"),
		"anonymous super user": {secured[len(secured)-3], "super.users=User:ANONYMOUS"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, worker, _ := startWithWorker(t, settings...)
			n := c.nodes[0]
			if name == "no ACL" {
				n.page("olga", "/connectors").expect(t, 200, "No connectors were found").lacks(t, "SQLException", "127.0.0.1:0")
				c.allowToSeeConnectors("olga", "connect-status")
			}
			n.page("olga", "/connector?name=sink").expect(t, 200, "Trace of task 1").lacks(t, "castle", "opensesame", "tasks.max", "hx-post")
			n.page("olga", "/group?id=connect-sink").lacks(t, "castle", "opensesame")
			n.page("olga", "/connector/settings?name=sink").expect(t, 403, "ALTER")
			for _, path := range []string{"s", "/settings", "/pause", "/stop", "/resume", "/restart", "/reset-offsets", "/delete"} {
				n.submit("olga", "/connector"+path, "name", "sink", "confirm", "sink", "settings", sinkSettings).expect(t, 403, "ALTER")
			}
			if got := worker.takeChanges(); got != "" {
				t.Errorf("the worker got %s", got)
			}
		})
	}
}

func TestConsoleManagesConnectors(t *testing.T) {
	//test:race
	t.Parallel()
	c, worker, _ := startWithWorker(t, secured...)
	n := c.nodes[0]
	c.allow(admin.ACL{Resource: admin.ACLResourceCluster, Name: acl.ClusterName, Principal: "User:hans", Operation: admin.ACLOperationAlter})
	n.page("hans", "/connector?name=sink").expect(t, 200, "9007199254740993").expect(t, 200, "tasks.max").lacks(t, "castle", "opensesame")

	form := n.page("hans", "/connector/settings?name=sink").lacks(t, "castle", "opensesame")
	shown, target := form.find(`(?s)<textarea[^>]*>(.*)</textarea>`)[0], strings.TrimPrefix(form.find(`hx-post="([^"]*)"`)[0], "/console")
	edit := func(old, new string, more ...string) response {
		return n.submit("hans", target, append(more, "settings", strings.Replace(shown, old, new, 1))...).lacks(t, "castle", "opensesame")
	}
	edit("//db", "//other", "confirm", "yes").expect(t, 400, "connection.url is new or changed")
	edit("{", `{"proxy.host":"other",`, "confirm", "yes").expect(t, 400, "enter connection.url and magic.word again")
	n.submit("hans", "/connector/settings?name=sink&version=old", "settings", shown, "confirm", "yes").expect(t, 409, "have changed since")
	n.submit("hans", "/connector/delete?name=..", "confirm", "..").expect(t, 400, "cannot be a name")
	if got := worker.takeChanges(); got != "" {
		t.Errorf("the worker got %s", got)
	}
	edit(`"2"`, `"many"`).expect(t, 400, "tasks.max: Not a number, and (hidden) is wrong")
	edit(`"2"`, `"3"`).expect(t, 200, "tasks.max: 2 -&gt; 3")
	if got := worker.takeChanges(); strings.Contains(got, "/connectors/") {
		t.Errorf("before the confirmation, the worker got %s", got)
	}
	edit(`"2"`, `"3"`, "confirm", "yes").expectDone(t)
	const stored = `PUT /connectors/sink/config {"connection.url":"jdbc:x://db?password=castle","connector.class":"a.Sink","magic.word":"opensesame","name":"sink","tasks.max":"3"}`
	if got := worker.takeChanges(); !strings.HasSuffix(got, stored) {
		t.Errorf("the worker got %s", got)
	}

	n.submit("hans", "/connector/reset-offsets?name=sink", "confirm", "sink").expect(t, 400, "stop it before")
	n.submit("hans", "/connector/delete?name=sink", "confirm", "yes").expect(t, 400, "nothing was changed")
	n.submit("hans", "/connector/delete?name=sink", "confirm", "sink").expectDone(t)
	if got := worker.takeChanges(); got != "DELETE /connectors/sink " {
		t.Errorf("the worker got %s", got)
	}
	c.run("admin", "history", "connector").expect(t, 0, "hans").expect(t, 0, "connector deleted").expect(t, 0, "tasks.max: 2 -> 3").lacks(t, "castle", "opensesame")
	c.run("olga", "history").lacks(t, "connector")
	response{body: n.Log()}.expect(t, 0, `msg="connector changed"`).lacks(t, "castle", "opensesame")
}

func TestConnectCommandsChange(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t, secured...)
	run := func(user, line string) response {
		return c.run(user, append(strings.Fields("connect "+line), "--connect-url", server.URL)...).lacks(t, "castle", "opensesame")
	}
	file := filepath.Join(t.TempDir(), "sink.properties")
	must(t, os.WriteFile(file, []byte("\ufeffconnector.class=a.Sink\r\nmagic.word=opensesame\r\n"), 0o600))

	run("admin", "edit sink --file "+file).expect(t, 1, "add --yes")
	run("admin", "create --name sink "+file).expect(t, 1, "already exists")
	run("admin", "delete sink --dry-run").expect(t, 0, "nothing was changed")
	run("admin", "edit sink tasks.max=2").expect(t, 0, "already has these settings")
	if got := worker.takeChanges(); strings.Contains(got, "/connectors") {
		t.Errorf("the worker got %s", got)
	}
	run("admin", "create --name a;b "+file).expect(t, 1, "choose a name without")
	run("admin", "create --name a?b "+file).expect(t, 0, "magic.word: (none) -> (hidden)")
	run("admin", "restart sink --only-failed").expect(t, 0, "restarted connector sink")
	run("olga", "pause sink").expect(t, 0, "missing from the cluster's history")
	response{body: worker.takeChanges()}.expect(t, 0, `"name":"a?b"`).expect(t, 0, "restart?includeTasks=true&onlyFailed=true").expect(t, 0, "PUT /connectors/sink/pause")

	// A worker that forwarded this request to its leader would have it delete the connector "sink".
	worker.set(func() {
		worker.intercept = func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete && r.URL.Query().Get("forward") == "false" {
				w.WriteHeader(http.StatusConflict)
			}
			fmt.Fprint(w, "{}")
		}
	})
	run("admin", "delete sink;old").expect(t, 1, "give the URLs of all workers")
	worker.takeChanges()

	worker.set(func() { worker.clusterID, worker.intercept = "staging", nil })
	run("admin", "delete sink").expect(t, 1, "uses another Kafka cluster")
	if got := worker.takeChanges(); got != "" {
		t.Errorf("the worker of another cluster got %s", got)
	}
}

func TestConnectWorkerFails(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t, secured...)
	var wasFollowed atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { wasFollowed.Store(true) }))
	defer other.Close()
	check := func(want string) {
		t.Helper()
		c.nodes[0].page("admin", "/connectors").expect(t, 200, want).expect(t, 200, "SQLException")
	}
	for want, serve := range map[string]http.HandlerFunc{
		"has not responded: the request timed out": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"is rebalancing": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"message":"stale"}`, http.StatusConflict)
		},
		"needs a valid user and password": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) },
		"check the URL":                   func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
		"is never followed": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
		},
	} {
		worker.set(func() { worker.intercept = serve })
		check(want)
	}
	if wasFollowed.Load() {
		t.Error("the console has followed a redirect")
	}

	// The group is not that of a standalone worker, so it says nothing about that one's connectors.
	worker.set(func() {
		worker.intercept = func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/connectors" {
				fmt.Fprint(w, `{"alone":{"status":{"type":"source","connector":{"state":"RUNNING","worker_id":"standalone:8083"}}}}`)
			}
			fmt.Fprint(w, "{}")
		}
	})
	c.run("admin", "connect", "list", "--connect-url", server.URL).expect(t, 0, "alone source RUNNING")

	worker.set(func() { worker.intercept = nil })
	other.Close()
	c.run("admin", "connect", "config", "sink", "--connect-url", other.URL+","+server.URL).expect(t, 0, `"tasks.max": "2"`)
	server.Close()
	check("is not reachable")
	c.run("admin", "connect", "list", "--connect-url", server.URL).expect(t, 0, "is not reachable").expect(t, 0, "FAILED 1/2")
}

func TestConnectWorkerWithTLSAndLogin(t *testing.T) {
	t.Parallel()
	ca, worker := testca.New(t, "connect"), new(fakeWorker)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "ops" || password != "a:b@c" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		worker.ServeHTTP(w, r)
	}))
	server.TLS = &tls.Config{ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	server.TLS.ClientCAs.AppendCertsFromPEM(ca.PEM())
	server.StartTLS()
	defer server.Close()
	truststore := testca.File(t, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))

	c := startCluster(t, 1, append(slices.Clone(secured), "http.console.connect.url="+server.URL, "http.console.connect.login=ops:a:b@c",
		"http.console.connect.truststore.location="+truststore, "http.console.connect.keystore.location="+ca.Issue("console").Keystore())...)
	c.nodes[0].page("admin", "/connector?name=sink").expect(t, 200, "tasks.max").lacks(t, "a:b@c", url.QueryEscape("a:b@c"))
	c.run("admin", "connect", "config", "sink", "--connect-url", server.URL).expect(t, 1, "certificate")
	c.run("admin", "connect", "config", "sink", "--connect-url", "http://ops:castle@127.0.0.1:1").expect(t, 2, "separately").lacks(t, "castle")
}
