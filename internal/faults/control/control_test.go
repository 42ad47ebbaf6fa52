package control

import (
	"io"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func startCluster(t *testing.T, nodes int, settings ...string) *faultcluster.Cluster {
	return testnode.StartFaultCluster(t, faultcluster.Options{Nodes: nodes, Settings: settings})
}

func TestBadRequestsChangeNothing(t *testing.T) {
	handler := Handler(startCluster(t, 1), []string{"kafka"}, NewLog(io.Discard))
	f := func(line, body, header string, status int, want string) {
		t.Helper()
		method, target, _ := strings.Cut(line, " ")
		r, w := httptest.NewRequest(method, "http://"+target, strings.NewReader(body)), httptest.NewRecorder()
		if name, value, ok := strings.Cut(header, ": "); ok {
			r.Header.Set(name, value)
		}
		if handler.ServeHTTP(w, r); w.Code != status || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %d %s", line, w.Code, w.Body, status, want)
		}
	}
	const post, node = "POST localhost/v1/", `{"node":1}`
	f(post+"kill", node, "Origin: http://page.example", 403, "cross-origin")
	f("GET localhost/v1/status", "", "Sec-Fetch-Site: cross-site", 403, "cross-origin")
	f("POST page.example/v1/kill", node, "", 403, "host name")
	f("GET localhost/v1/kill", node, "", 405, "use POST")
	f(post+"explode", node, "", 404, "no such action")
	f(post+"kill", `[`, "", 400, "not a JSON object")
	f(post+"kill", node+strings.Repeat(" ", maxBody), "", 400, "too large")
	f(post+"kill", `{"node":1,"times":2}`, "", 400, "no parameter")
	f(post+"kill", `{"node":1,"leader_of":"t:0"}`, "", 400, "in one way")
	f(post+"kill", `{"leader_of":"t"}`, "", 400, "TOPIC:PARTITION")
	f(post+"isolate", `{"node":1,"from":"all"}`, "", 400, "its peers, its clients or both")
	f(post+"return-error", `{"api":"Produce","error":"BROKEN"}`, "", 400, "one of Kafka's errors")
	f(post+"delay-response", "{}", "", 400, "must be positive")
	f(post+"lose-response", "", "", 400, "needs a JSON object")
	f(post+"lose-response", "null", "", 400, "not a JSON object")
	f(post+"lose-response", "[]", "", 400, `not a JSON object"`)
	f(post+"lose-response", `{"times":1.5}`, "", 400, "parameter times is 1.5: want a 32-bit integer")
	f(post+"create-topic", `{"topic":"t"}`, "", 400, "at least one partition")
	f(post+"create-topic", `{"topic":"t","partitions":1,"settings":{"retention.ms":1}}`, "", 400, "want an object of strings")
	f(post+"wait-group", `{"group":"g"}`, "", 400, "the number of its members")
	f(post+"wait-rule", `{"rule":1}`, "", 400, "no rule 1")
	f(post+"wait-group", `{"group":"g","members":1,"timeout_ms":1}`, "", 504, "deadline")
	f("GET kafka/v1/status", "", "", 200, `true,"isolated_from_peers":false,"isolated_from_clients":false,"disk_full":false}],"rules":[]`)
}

// startAPI returns a function that posts a request, and checks that the response contains a text.
func startAPI(t *testing.T, nodes int, settings ...string) func(target, body, want string) {
	handler := Handler(startCluster(t, nodes, settings...), nil, NewLog(io.Discard))
	return func(target, body, want string) {
		t.Helper()
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("POST", "http://localhost/v1/"+target, strings.NewReader(body)))
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s %s: got %s, want %s", target, body, w.Body, want)
		}
	}
}

func TestNodeZero(t *testing.T) {
	post := startAPI(t, 3, "node.id=0", "broker.session.timeout.ms=60000", "node.health.enable=false")
	post("create-topic", `{"topic":"t","partitions":1}`, "{}")
	for range 2 { // The second move would choose another node if 0 meant that.
		post("move-leader", `{"partition":"t:0","to":0}`, `{"node":0}`)
	}
	post("lose-response", `{"api":"Produce","topic":"t","node":0,"times":2}`, `{"rule":1}`)
	post("check-rules", "", `the rule to lose the response for Produce requests on topic \"t\" to node 0 (2 times) never matched`)
	post("kill", `{"node":3}`, "want 0 to 2")
	post("stop", `{"node":0}`, `{"node":0}`)
	post("heal", "", "{}")
}

func TestFaultsBelongToTheirTest(t *testing.T) {
	post := startAPI(t, 1)
	post("lose-response?test=a", `{"api":"EndTxn","node":0}`, `{"rule":1}`)
	post("kill?test=a", `{"node":1}`, `{"node":1}`)
	post("check-rules?test=b", "", "{}")
	post("heal?test=b", "", "{}")
	post("status", "", `"running":false`)
	post("status", "", `"active":true`)
	post("restart?test=b", `{"node":1,"timeout_ms":1}`, "another test")
	post("check-rules?test=a", "", "EndTxn requests never matched")
	post("heal?test=a", "", "{}")
	post("status", "", `"active":false`)
	post("kill?test=b", `{"node":1}`, `{"node":1}`)
	post("heal", "", "{}")
	post("status", "", `"running":true`)
	post("log", "", "action=kill node=1")
}

func TestLogKeepsItsLatestLines(t *testing.T) {
	log := NewLog(io.Discard)
	for i := range 5 {
		log.Info(strings.Repeat("x", maxTailBytes/3), "line", i)
	}
	if kept := log.tail.String(); strings.Count(kept, "\n") != 2 || !strings.HasPrefix(kept, "time=") || !strings.HasSuffix(kept, "line=4\n") {
		t.Errorf("it has kept %d bytes in %d lines", len(kept), strings.Count(kept, "\n"))
	}
}

func TestChaosDependsOnlyOnItsSeed(t *testing.T) {
	steps := func(seed uint64) (all []string) {
		for next := Chaos(seed, 1, 3, true); len(all) < 50; {
			all = append(all, next().String())
		}
		return all
	}
	if first := steps(1); !slices.Equal(first, steps(1)) || slices.Equal(first, steps(2)) {
		t.Errorf("the seed does not decide the steps %v", first)
	}
}

func TestChaosRulesAreValid(t *testing.T) {
	c := startCluster(t, 1)
	for _, step := range requestFaults(rand.New(rand.NewPCG(1, 1))) {
		if err := step.Run(t.Context(), c); err != nil {
			t.Errorf("%v: %v", step, err)
		}
	}
}
