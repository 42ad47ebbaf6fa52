package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
	"github.com/barnabas-log/barnabas/model"
)

// startAlone starts a single node without a Kafka client.
func startAlone(t *testing.T, settings ...string) *testCluster {
	n := startNode(t, settings...)
	c := &testCluster{Cluster: testnode.Cluster{n.Node}, t: t, nodes: []*testNode{n}}
	c.addProbeRoutes()
	return c
}

func TestBearerTokenIsAPrincipal(t *testing.T) {
	t.Parallel()
	newKey := func() *ecdsa.PrivateKey {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		must(t, err)
		return key
	}
	key, file := newKey(), filepath.Join(t.TempDir(), "keys.json")
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "1"}}})
	must(t, err)
	must(t, os.WriteFile(file, keys, 0o600))
	bearer := func(key *ecdsa.PrivateKey, user, audience string, lifetime time.Duration) string {
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: key, KeyID: "1"}}, nil)
		must(t, err)
		claims := map[string]any{"iss": "castle", "aud": audience, "sub": user, "iat": time.Now().Add(-2 * time.Hour).Unix(), "exp": time.Now().Add(lifetime).Unix()}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		must(t, err)
		return "Authorization: Bearer " + token
	}
	n := startAlone(t, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://"+file,
		"sasl.oauthbearer.expected.issuer=castle", "sasl.oauthbearer.expected.audience=letters", "authorizer.class.name="+config.StandardAuthorizer, "super.users=User:olga").nodes[0]

	n.do("", "POST /probe/1/echo", "", bearer(key, "hans", "letters", time.Hour)).expect(t, 200, "user hans")
	n.do("", "GET /probe/1/acls", "", bearer(key, "hans", "letters", time.Hour)).expect(t, 403, "")
	n.do("", "GET /probe/1/acls", "", bearer(key, "olga", "letters", time.Hour)).expect(t, 200, "")
	for _, rejected := range []string{bearer(key, "olga", "letters", -time.Hour), bearer(key, "olga", "village", time.Hour), bearer(newKey(), "olga", "letters", time.Hour)} {
		n.do("", "GET /probe/1/acls", "", rejected).expect(t, 401, `"authentication failed: invalid credentials"`)
	}

	// The stream must end when its token expires. Otherwise this request times out.
	n.do("", "POST /topics/letters", `{"records":[{"value":1}]}`, jsonRecords, bearer(key, "olga", "letters", time.Hour)).expect(t, 200, "")
	n.do("", "GET /topics/letters/events", "", bearer(key, "olga", "letters", 4*time.Second)).expect(t, 200, "id: 1")
}

const testCertificates = "../../security/keystore/testdata/"

// startWithHTTPS starts a node whose Kafka clients use SASL, and whose HTTP listener trusts client.pem.
func startWithHTTPS(t *testing.T, clientAuth string) string {
	const prefix = "listener.name.http.ssl."
	trusted, err := os.ReadFile(testCertificates + "client.crt")
	must(t, err)
	n := startAlone(t, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-256", "http.tls=true",
		prefix+"keystore.location="+testCertificates+"server.pem", prefix+"truststore.certificates="+string(trusted), clientAuth,
		"ssl.principal.mapping.rules=RULE:^CN=(.*)$/$1/").nodes[0]
	return "https://" + n.HTTPAddr().String()
}

// postWithCertificate returns the response body, or "rejected" if the handshake fails.
func postWithCertificate(t *testing.T, file, url string) string {
	// The test certificate of the server does not name this address.
	settings := &tls.Config{InsecureSkipVerify: true}
	if file != "" {
		own, err := tls.LoadX509KeyPair(testCertificates+file, testCertificates+file)
		must(t, err)
		settings.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil }
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: settings, DisableKeepAlives: true}}
	r, err := client.Post(url, "application/json", nil)
	if err != nil {
		return "rejected"
	}
	defer r.Body.Close()
	body, _ := io.ReadAll(r.Body)
	return string(body)
}

func TestClientCertificateIsAPrincipal(t *testing.T) {
	t.Parallel()
	base := startWithHTTPS(t, "listener.name.http.ssl.client.auth=requested")
	for _, c := range [][3]string{
		{"client.pem", "/probe/1/echo", "user olga,"},
		{"", "/probe/1/echo", "40101"},
		{"server.pem", "/probe/1/echo", "rejected"},
		{"client.pem", "/consumers/g", `"base_uri":"https://`},
	} {
		if got := postWithCertificate(t, c[0], base+c[1]); !strings.Contains(got, c[2]) {
			t.Errorf("certificate %q: got %s, want %s", c[0], got, c[2])
		}
	}
}

func TestInheritedClientAuthDoesNotReplaceSASL(t *testing.T) {
	t.Parallel()
	base := startWithHTTPS(t, "ssl.client.auth=required")
	if got := postWithCertificate(t, "client.pem", base+"/probe/1/echo"); !strings.Contains(got, "40101") {
		t.Errorf("a certificate without a password got %s, want error 40101", got)
	}
}

func TestQuotasApplyToHTTPCallers(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, secured...)
	a := c.kafka.Admin()
	must(t, a.CreateTopics(t.Context(), admin.NewTopic{Name: "on-1", Placed: [][]model.NodeID{{1}}}, admin.NewTopic{Name: "on-2", Placed: [][]model.NodeID{{2}}}))
	must(t, a.SetQuotas(t.Context(), admin.Entity{"user": new("olga")}, map[string]float64{"producer_byte_rate": 1024}))
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "*", Principal: "User:*", Operation: admin.ACLOperationWrite})
	throttled := regexp.MustCompile(`quota_throttled_answers_total\{key="producer_byte_rate"\} [1-9]`)
	for id := 1; id <= 2; id++ { // The node that receives the request, and another.
		for _, user := range []string{"hans", "olga"} {
			c.nodes[0].do(user, fmt.Sprint("POST /topics/on-", id), `{"records":[{"value":"`+strings.Repeat("x", 12_000)+`"}]}`, stringRecords).expect(t, 200, `"error":null`)
			if got := throttled.MatchString(c.nodes[id-1].do("", "GET /metrics", "").body); got != (user == "olga") {
				t.Errorf("node %d has throttled a producer after the request of %s: %v", id, user, got)
			}
		}
	}
}

// Node 2 behaves like a release without the HTTP API. A relay in front of it changes the prefix of the envelopes, so
// that the node does not recognize them.
func TestNodeWithoutHTTPAPIIsAClearError(t *testing.T) {
	t.Parallel()
	relay, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer relay.Close()
	addresses := make(chan string, 1)
	target := sync.OnceValue(func() string { return <-addresses })
	go func() {
		for {
			client, err := relay.Accept()
			if err != nil {
				return
			}
			go func() {
				defer client.Close()
				if node, err := net.Dial("tcp", target()); err == nil {
					go func() { _, _ = io.Copy(prefixChanger{node}, client); node.Close() }()
					_, _ = io.Copy(client, node)
				}
			}()
		}
	}()
	c := startCluster(t, 1)
	old := startNode(t, "node.id=2", "advertised.listeners=PLAINTEXT://"+relay.Addr().String(), "cluster.join="+c.nodes[0].Address())
	addresses <- old.Address()
	c.addProbeRoutes()
	n := c.nodes[0]
	eventually.True(t, testTimeout, "node 2 has joined", func() bool { return n.do("", "GET /brokers", "").body == `{"brokers":[1,2]}` })
	n.do("", "GET /probe/2/acls", "").expect(t, 500, "node 2 on behalf of an HTTP client: the node does not support the HTTP API: upgrade it")
	n.do("", "POST /probe/2/echo", "").expect(t, 500, "node 2: the node does not support the HTTP API: upgrade it")
}

type prefixChanger struct{ io.Writer }

func (w prefixChanger) Write(p []byte) (int, error) {
	for _, prefix := range []string{"\xffbarnabas act as 1", "\xffbarnabas http 1"} {
		p = bytes.ReplaceAll(p, []byte(prefix), []byte(strings.Replace(prefix, "1", "?", 1)))
	}
	return w.Writer.Write(p)
}

// TestEveryRouteChecksRights fails for a new route unless the route denies a user without ACLs, or is listed as
// open.
func TestEveryRouteChecksRights(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	v3 := "/v3/clusters/" + n.ClusterID()
	const schema = `{"schema":"{\"type\":\"record\",\"name\":\"confidential\",\"fields\":[]}"}`
	const acl = `{"resource_type":"TOPIC","resource_name":"*","pattern_type":"LITERAL","principal":"User:hans","host":"*","operation":"ALL","permission":"ALLOW"}`
	n.do("admin", "POST /topics/private", `{"records":[{"value":"confidential"}]}`, stringRecords).expect(t, 200, `"offset":0`)
	n.do("admin", "POST /subjects/private-value/versions", schema).expect(t, 200, `"id":1`)
	n.do("admin", "POST /consumers/private", `{"name":"private"}`).expect(t, 200, "")
	must(t, c.kafka.Admin().Commit(t.Context(), "private", map[model.Partition]model.Offset{{Topic: "private"}: 0}))
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "private", Principal: "User:confidential", Operation: admin.ACLOperationRead})
	var registered struct{ GUID string }
	must(t, json.Unmarshal([]byte(n.do("admin", "GET /subjects/private-value/versions/1", "").body), &registered))
	state := func() (all string) {
		for _, path := range []string{"/topics/private", "/topics/private/partitions/0/offsets", "/topics", "/schemas", "/config", "/mode", v3 + "/acls", v3 + "/broker-configs", v3 + "/consumer-groups/private/lags"} {
			all += n.do("admin", "GET "+path, "").expect(t, 200, "").body + "\n"
		}
		return all
	}
	before := state()

	// Kafka shows the brokers to every user, and filters listings instead of denying the request.
	open := []string{
		"GET /brokers", "GET /topics", "GET /openapi.json", "GET /v3/clusters", "GET /v3/clusters/{cluster}", "GET /v3/clusters/{cluster}/brokers",
		"GET /v3/clusters/{cluster}/brokers/{broker}", "GET /v3/clusters/{cluster}/brokers/{broker}/partition-replicas", "GET /v3/clusters/{cluster}/topics",
		"GET /v3/clusters/{cluster}/consumer-groups", "GET /subjects", "GET /subjects/{$}", "GET /schemas", "GET /schemas/types", "GET /contexts",
		"GET /associations/resources/{namespace}/{name}", "GET /v1/metadata/id", "GET /v1/metadata/version", "GET /v1/metadata/dialect",
	}
	values := map[string]string{
		"{cluster}": n.ClusterID(), "{partition}": "0", "{offset}": "0", "{broker}": "1", "{version}": "1", "{id}": "1", "{guid}": registered.GUID,
		"{subject}": "private-value", "{context}": ".", "{name}": "retention.ms", "{$}": "",
	}
	// Each request is valid, so that only the missing rights can be the reason for its failure.
	bodies := [][2]string{
		{`^POST /topics/`, `{"records":[{"value":1}]}`},
		{`^POST .*/records$`, `{"value":{"type":"JSON","data":1}}`},
		{`^POST /v3.*/topics$`, `{"topic_name":"new"}`},
		{`^PATCH `, `{"partitions_count":2}`},
		{`^PUT .*configs/`, `{"value":"1000"}`},
		{`:alter$`, `{"data":[{"name":"retention.ms","value":"1000"}]}`},
		{`^POST .*/acls$`, acl},
		{`acls:batch$`, `{"data":[` + acl + `]}`},
		{`^POST .*/subjects/`, schema},
		{`^PUT .*/config\b`, `{"compatibility":"NONE"}`},
		{`^PUT .*/mode\b`, `{"mode":"READONLY"}`},
	}
	g, err := nodeweb.Of(n).Gateway()
	must(t, err)
	for _, pattern := range g.Patterns() {
		request := regexp.MustCompile(`\{[^}]*\}`).ReplaceAllStringFunc(pattern, func(name string) string {
			if value, ok := values[name]; ok {
				return value
			}
			return "private"
		})
		if request = strings.Replace(request, "/contexts/./", "/contexts/:.:/", 1); strings.HasSuffix(request, "/acls") {
			request += "?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=ANY"
		}
		body := ""
		if i := slices.IndexFunc(bodies, func(b [2]string) bool { return regexp.MustCompile(b[0]).MatchString(pattern) }); i >= 0 {
			body = bodies[i][1]
		}
		if r := n.do("", request, body, jsonRecords); r.status != 401 || !strings.HasPrefix(r.body, `{"error_code":40101,`) {
			t.Errorf("%s without credentials: %d %.200s", pattern, r.status, r.body)
		}
		r := n.do("hans", request, body, "Content-Type: application/json")
		if slices.Contains(open, strings.Replace(pattern, "/contexts/{context}", "", 1)) {
			if r.status != 200 || strings.Contains(r.body, "private") || strings.Contains(r.body, "confidential") {
				t.Errorf("%s without rights: %d %.200s; want 200 with nothing private", pattern, r.status, r.body)
			}
		} else if strings.Contains(pattern, "/schemas/ids/") || strings.Contains(pattern, "/schemas/guids/") { // A 403 would reveal that the ID exists.
			if r.status != 404 || !strings.HasPrefix(r.body, `{"error_code":40403,`) || strings.Contains(r.body, "private") || strings.Contains(r.body, "confidential") {
				t.Errorf("%s without rights: %d %.200s; want 404", pattern, r.status, r.body)
			}
		} else if r.status != 403 || !strings.HasPrefix(r.body, `{"error_code":403`) || strings.Contains(r.body, "confidential") {
			t.Errorf("%s without rights: %d %.200s; want 403", pattern, r.status, r.body)
		}
	}
	if after := state(); after != before {
		t.Errorf("the requests have changed the cluster from\n%s\nto\n%s", before, after)
	}
}

// Streams outlive connections.max.reauth.ms while their credentials are valid, and end when the user is deleted.
func TestStreamsEndWhenTheUserIsDeleted(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 1, append(slices.Clone(secured), "listener.name.clients.scram-sha-256.connections.max.reauth.ms=20")...)
	c.createRESTTopic("letters", 1)
	must(t, c.kafka.Admin().SetPassword(t.Context(), "amalia", "secret", admin.ScramSHA256))
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:amalia", Operation: admin.ACLOperationAll})
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	open := func(method, path string, body io.Reader) io.ReadCloser {
		q, err := http.NewRequestWithContext(ctx, method, c.nodes[0].URL()+path, body)
		must(t, err)
		q.SetBasicAuth("amalia", "secret")
		q.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(q)
		must(t, err)
		return r.Body
	}
	const record = `{"value":{"type":"JSON","data":1}}`
	more, records := io.Pipe()
	defer records.Close()
	events := open("GET", "/topics/letters/events", nil)
	defer events.Close()
	results := open("POST", "/v3/clusters/"+c.nodes[0].ClusterID()+"/topics/letters/records", io.MultiReader(strings.NewReader(record), more))
	defer results.Close()
	time.Sleep(100 * time.Millisecond) // Several checks succeed.
	_, err := io.WriteString(records, record)
	must(t, err)
	lines := &eventReader{lines: bufio.NewScanner(events)}
	for _, id := range []string{"id: 0", "id: 1", "id: 2"} {
		lines.expect(t, id)
	}

	must(t, c.kafka.Admin().RemovePassword(t.Context(), "amalia", admin.ScramSHA256))
	_, err = io.ReadAll(events)
	must(t, err)
	if text, _ := io.ReadAll(results); !strings.Contains(string(text), "no longer valid") {
		t.Errorf("the produce stream ends with %s", text)
	}
}
