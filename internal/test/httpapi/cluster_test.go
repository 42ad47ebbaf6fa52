// Package httpapi_test tests the HTTP routes on clusters of in-process nodes with real sockets.
package httpapi_test

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/broker/embedded"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/onecore"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/internal/web/nodeconsole"
	"github.com/barnabas-log/barnabas/sasl"
)

func TestMain(m *testing.M) {
	onecore.CollectLessOften()
	m.Run()
}

// testTimeout is only reached by a failing test.
const testTimeout = time.Minute

// secured are the settings of a cluster with SASL, ACLs and a controller listener. The users admin, olga and hans
// have the password "secret". admin is a super user, and the others start without any rights.
var secured = []string{
	"listeners=CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "controller.listener.names=CONTROLLER", "inter.broker.listener.name=CLIENTS",
	"listener.security.protocol.map=CLIENTS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
	"sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=SCRAM-SHA-256",
	`listener.name.clients.plain.sasl.jaas.config=M required username=node password=secret user_node=secret user_admin=secret user_olga=secret user_hans=secret;`,
	"listener.name.controller.sasl.enabled.mechanisms=SCRAM-SHA-256",
	`listener.name.controller.scram-sha-256.sasl.jaas.config=M required username=node password=secret;`,
	"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:admin;User:node", "connection.failed.authentication.delay.ms=1",
}

// testCluster is a cluster whose nodes have the ids 1 to n.
type testCluster struct {
	testnode.Cluster
	t     testing.TB
	nodes []*testNode
	// kafka is a Kafka client with all rights.
	kafka *barnabas.Client
}

type testNode struct {
	*testnode.Node
	t          testing.TB
	takenBytes atomic.Int64
}

// options returns those of a node that serves the console.
func (n *testNode) options(now func() time.Time, settings []string) testnode.Options {
	return testnode.Options{Settings: settings, NewFrontend: nodeconsole.NewFrontend, FS: halfFullDisk{newDisk(n.t), &n.takenBytes}, Now: now}
}

// newDisk returns a real disk only for benchmarks. The tests would spend a fifth of their CPU time on creating and syncing files.
func newDisk(t testing.TB) vfs.FS {
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		return vfs.OS{}
	}
	return embedded.NewMemoryFS()
}

// startNode starts a node without a Kafka client, and does not wait for any other node.
func startNode(t testing.TB, settings ...string) *testNode {
	t.Helper()
	n := &testNode{t: t}
	n.Node = testnode.Start(t, n.options(time.Now, settings))
	return n
}

func startCluster(t testing.TB, nodes int, settings ...string) *testCluster {
	t.Helper()
	return startClusterWithClock(t, nodes, time.Now, settings...)
}

func startClusterWithClock(t testing.TB, nodes int, now func() time.Time, settings ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t}
	for range nodes {
		c.nodes = append(c.nodes, &testNode{t: t})
	}
	c.Cluster = testnode.StartCluster(t, nodes, func(index int) testnode.Options { return c.nodes[index].options(now, settings) })
	var addresses []string
	for index, n := range c.Cluster {
		c.nodes[index].Node = n
		addresses = append(addresses, n.Address())
	}

	var options []barnabas.DialOption
	if slices.Contains(settings, secured[0]) {
		options = append(options, barnabas.SASL(sasl.Plain("admin", "secret")))
	}
	if slices.Contains(settings, withTLS) {
		options = append(options, barnabas.TLS(&tls.Config{InsecureSkipVerify: true}))
	}
	var err error
	c.kafka, err = barnabas.Dial(t.Context(), strings.Join(addresses, ","), options...)
	must(t, err)
	t.Cleanup(func() { c.kafka.Close() })
	return c
}

// halfFullDisk hides the disk's real usage, which the console could report as a problem.
type halfFullDisk struct {
	vfs.FS
	taken *atomic.Int64 // Of the free half.
}

func (d halfFullDisk) DiskUsage(string) (vfs.Usage, error) {
	return vfs.Usage{Free: 50<<30 - d.taken.Load(), Used: 50<<30 + d.taken.Load(), Total: 100 << 30}, nil
}

type response struct {
	status int
	header http.Header
	body   string
}

// do sends a request such as "GET /topics" with "Name: value" headers. user is a name with the password "secret",
// NAME:PASSWORD, or empty.
func (n *testNode) do(user, request, body string, headers ...string) response {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testTimeout)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	q, err := http.NewRequestWithContext(ctx, method, n.URL()+path, strings.NewReader(body))
	must(n.t, err)
	if name, password, ok := strings.Cut(user, ":"); ok {
		q.SetBasicAuth(name, password)
	} else if user != "" {
		q.SetBasicAuth(user, "secret")
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if q.Header.Set(name, value); name == "Host" {
			q.Host = value
		}
	}
	r, err := http.DefaultClient.Do(q)
	must(n.t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(n.t, err)
	return response{r.StatusCode, r.Header, strings.TrimSpace(string(text))}
}

// expect fails the test unless the response has the status and contains the text.
func (r response) expect(t testing.TB, status int, text string) response {
	t.Helper()
	if r.status != status || !strings.Contains(r.body, text) {
		t.Errorf("got %d %s\nwant %d with %s", r.status, r.body, status, text)
	}
	return r
}

// allow adds an ACL, and waits until every node has it.
func (c *testCluster) allow(acl admin.ACL) {
	c.t.Helper()
	must(c.t, c.kafka.Admin().AddACLs(c.t.Context(), acl))
	c.AwaitMetadata()
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type lockedBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
