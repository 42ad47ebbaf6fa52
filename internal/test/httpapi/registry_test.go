package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
)

// schemaBody returns the body that submits a schema. members are further JSON members.
func schemaBody(text string, members ...string) string {
	quoted, _ := json.Marshal(text)
	return "{" + strings.Join(append(members, `"schema":`+string(quoted)), ",") + "}"
}

func recordSchema(name string) string {
	return schemaBody(`{"type":"record","name":"` + name + `","fields":[{"name":"to","type":"string"}]}`)
}

func schemaID(t testing.TB, r response) int {
	t.Helper()
	var v struct{ ID int }
	if err := json.Unmarshal([]byte(r.body), &v); err != nil || v.ID == 0 {
		t.Errorf("no schema ID in %d %s", r.status, r.body)
	}
	return v.ID
}

func TestSchemaIDsAreUniqueAndResolveOnEveryNode(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, "broker.session.timeout.ms=1500", "broker.heartbeat.interval.ms=200")
	c.nodes[1].do("", "GET /subjects", "").expect(t, 200, "[]")
	c.nodes[1].do("", "GET /schemas/ids/1", "").expect(t, 404, "40403")
	if c.nodes[1].Image().Topic("_schemas") != nil {
		t.Error("a read has created the topic")
	}

	var names sync.Map
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(func() {
			for i := range 8 {
				name := fmt.Sprintf("N%dx%d", n.NodeID(), i)
				id := schemaID(t, n.do("", "POST /subjects/"+name+"/versions", recordSchema(name)))
				if other, taken := names.LoadOrStore(id, name); taken {
					t.Errorf("%s and %s have the ID %d", name, other, id)
				}
				for _, other := range c.nodes {
					other.do("", fmt.Sprint("GET /schemas/ids/", id), "").expect(t, 200, name)
					other.do("", "GET /subjects/"+name+"/versions/latest", "").expect(t, 200, name)
				}
			}
		})
	}
	wg.Wait()

	partition := c.nodes[0].Image().Topic("_schemas").Partitions[0]
	if len(partition.Replicas) != 3 {
		t.Fatalf("the replicas are %v", partition.Replicas)
	}
	leader, a, b := c.nodes[partition.Leader-1], c.nodes[partition.Leader%3], c.nodes[(partition.Leader+1)%3]
	leader.do("", "POST /subjects/gone/versions", recordSchema("Gone")).expect(t, 200, `"id":25`)
	leader.do("", "DELETE /subjects/gone", "").expect(t, 200, "[1]")
	leader.do("", "DELETE /subjects/gone?permanent=true", "").expect(t, 200, "[1]")
	leader.do("", "POST /subjects/last/versions", recordSchema("Last")).expect(t, 200, `"id":26`)
	leader.Stop()
	a.do("", "GET /schemas/ids/26", "").expect(t, 200, "Last") // This waits for the election.
	b.do("", "POST /subjects/next/versions", recordSchema("Next")).expect(t, 200, `"id":27`)
	a.do("", "POST /subjects/again/versions", recordSchema("Last")).expect(t, 200, `"id":26`)
}

func TestSubjectsHaveTheACLsOfTheirTopics(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, secured...)
	const topic, read, write, alterConfigs = 2, 3, 4, 11
	c.allow(admin.ACL{Resource: topic, Name: "letters", Principal: "User:olga", Host: "*", Operation: write})
	c.allow(admin.ACL{Resource: topic, Name: "letters", Principal: "User:olga", Host: "*", Operation: alterConfigs})

	// The first write creates _schemas, although the user may not create topics.
	for _, n := range c.nodes {
		n.do("olga", "POST /subjects/letters-key/versions", recordSchema("Key")).expect(t, 200, `"id":1`)
	}
	n := c.nodes[2]
	n.do("admin", "POST /subjects/seal/versions", recordSchema("Seal")).expect(t, 200, `"id":2`)
	n.do("admin", "POST /subjects/secret-value/versions", recordSchema("Secret")).expect(t, 200, `"id":3`)
	sealed := schemaBody(`["null","Seal"]`, `"references":[{"name":"Seal","subject":"seal","version":1}]`)
	n.do("olga", "POST /subjects/letters-value/versions", sealed).expect(t, 403, "seal")
	n.do("admin", "POST /subjects/letters-value/versions", sealed).expect(t, 200, `"id":4`)
	n.do("olga", "GET /subjects", "").expect(t, 200, `["letters-key","letters-value"]`)
	n.do("olga", "PUT /config/letters-key", `{"alias":"secret-value"}`).expect(t, 200, "")
	n.do("olga", "GET /subjects/letters-key/versions/1", "").expect(t, 403, "secret") // olga may read the alias anyway.
	for _, request := range []string{"GET /subjects/letters-key/versions/1", "GET /subjects/letters-key/versions", "POST /subjects/letters-key"} {
		if r := n.do("hans", request, sealed).expect(t, 403, "letters-key"); strings.Contains(r.body, "secret") {
			t.Errorf("%s reveals the alias: %s", request, r.body)
		}
	}
	n.do("olga", "PUT /mode/letters-value?force=true", `{"mode":"IMPORT"}`).expect(t, 403, "kafka-cluster")
	c.allow(admin.ACL{Resource: topic, Name: "notes", Principal: "User:olga", Host: "*", Operation: write})
	n.do("olga", "POST /subjects/notes-value/versions?force=true", schemaBody(`"int"`)).expect(t, 403, "ALTER_CONFIGS")
	n.do("olga", "DELETE /subjects/letters-value", "").expect(t, 403, "")

	g, err := nodeweb.Of(n).Gateway()
	must(t, err)
	var stored struct{ GUID string }
	must(t, json.Unmarshal([]byte(n.do("admin", "GET /schemas/ids/4", "").body), &stored))
	fill := strings.NewReplacer("{context}", ".", "{subject}", "letters-value", "{version}", "1", "{id}", "4", "{guid}", stored.GUID, "{$}", "", "{namespace}", "-", "{name}", "letters")
	routes := 0
	for _, pattern := range g.Patterns() {
		if first, _, _ := strings.Cut(strings.SplitN(pattern, "/", 2)[1], "/"); first == "" || !strings.Contains(" subjects schemas config mode compatibility contexts associations ", " "+first+" ") {
			continue
		}
		routes++
		request := strings.Replace(fill.Replace(pattern), "/contexts/./", "/contexts/:.:/", 1)
		n.do("", request, sealed).expect(t, 401, "")
		if strings.Contains(pattern, "{id}") || strings.Contains(pattern, "{guid}") {
			n.do("hans", request, sealed).expect(t, 404, "or you lack the ACL")
		} else if r := n.do("hans", request, sealed); r.status != 403 && r.body != "[]" && r.body != `["."]` && !strings.HasSuffix(request, "/types") {
			t.Errorf("%s without rights: %d %s", request, r.status, r.body)
		}
	}
	if routes < 50 {
		t.Errorf("only %d routes were tried", routes)
	}

	c.allow(admin.ACL{Resource: topic, Name: "letters", Principal: "User:hans", Host: "*", Operation: read})
	n.do("hans", "GET /schemas/ids/4", "").expect(t, 200, "Seal")
	n.do("hans", "GET /subjects/seal/versions/1", "").expect(t, 200, "Seal") // hans may read this schema, because the schema of his topic references it.
	unknown := n.do("hans", "GET /schemas/ids/99", "")
	n.do("hans", "GET /schemas/ids/3", "").expect(t, 404, strings.Replace(unknown.body, "99", "3", 1))
	n.do("hans", "POST /subjects/letters-value/versions", sealed).expect(t, 403, "")
}

func TestCompilingASchemaIsChargedToTheBudget(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, "queued.max.request.bytes=4194304", "socket.request.max.bytes=4194304").nodes[0]
	g, err := nodeweb.Of(n).Gateway()
	must(t, err)
	// The probe's response fits the budget, except while a request holds far more than its small body.
	g.Handle("GET /probe", func(w http.ResponseWriter, r *http.Request, c *gateway.Caller) error {
		return c.Respond(w, r, 200, "text/plain", make([]byte, 100_000))
	})
	body := schemaBody(`syntax = "proto3"; message A {}`+strings.Repeat(" ", 10_000), `"schemaType":"PROTOBUF"`)
	w := blockingResponse{httptest.NewRecorder(), make(chan struct{})}
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		g.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/subjects/a/versions", strings.NewReader(body)))
	})
	<-w.gate
	n.do("", "GET /probe", "").expect(t, 503, "50302")
	<-w.gate
	serving.Wait()
	n.do("", "GET /probe", "").expect(t, 200, "")
}

// blockingResponse holds up its handler between two receives from gate.
type blockingResponse struct {
	http.ResponseWriter
	gate chan struct{}
}

func (w blockingResponse) WriteHeader(int) {
	w.gate <- struct{}{}
	w.gate <- struct{}{}
}
