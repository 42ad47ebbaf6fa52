package control

import (
	"context"
	"encoding/json"
	"io"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/faults/rules"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/sasl"
)

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// onSecuredCluster runs a test in virtual time, on three nodes where only the client's user has rights.
func onSecuredCluster(t *testing.T, test func(*testing.T, *faultcluster.Cluster, *barnabas.Client)) {
	synctest.Test(t, func(t *testing.T) {
		c := testnode.StartFaultCluster(t, faultcluster.Options{Nodes: 3, Private: true, Settings: []string{
			"listeners=SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=PLAIN", "super.users=User:olga",
			`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_olga="secret";`,
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		}})
		client, err := barnabas.Dial(t.Context(), c.Brokers()[0], barnabas.Dialer(c.Dial), barnabas.SASL(sasl.Plain("olga", "secret")))
		must(t, err)
		defer client.Close()
		test(t, c, client)
	})
}

func getNotes(t *testing.T, c *faultcluster.Cluster) string {
	t.Helper()
	log, w := NewLog(io.Discard), httptest.NewRecorder()
	Handler(c, nil, log).ServeHTTP(w, httptest.NewRequest("GET", "http://localhost/v1/notes", nil))

	var result Result
	if err := json.Unmarshal(w.Body.Bytes(), &result); err != nil || result.Notes == nil {
		t.Fatalf("GET /v1/notes: got %d %s, want notes", w.Code, w.Body)
	}
	if logged := log.tail.String(); logged != "" {
		t.Errorf("GET /v1/notes has logged %q", logged)
	}
	return *result.Notes
}

// skipRecord writes a record, and then runs a consumer that starts at the end and commits nothing, for a few seconds.
func skipRecord(t *testing.T, client *barnabas.Client) {
	must(t, client.Produce(t.Context(), barnabas.Record{Topic: "orders", Value: []byte("42")}))
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	consumer := client.Consumer(consume.Options{Group: "billing", Topics: []string{"orders"}, Start: consume.Latest, CommitEvery: -1})
	defer consumer.Close(t.Context())
	if _, err := consumer.Poll(ctx); ctx.Err() == nil {
		t.Fatalf("the consumer got a record or the error %v, want neither", err)
	}
}

func TestNotesNeedNoRightsAndMatchNoRule(t *testing.T) {
	onSecuredCluster(t, func(t *testing.T, c *faultcluster.Cluster, client *barnabas.Client) {
		skipRecord(t, client)
		rule, err := c.AddRule(rules.Spec{Effect: rules.Lose})
		must(t, err)

		got := getNotes(t, c)
		if !strings.HasPrefix(got, "group billing: ") || !strings.Contains(got, "started at the end") || strings.Contains(got, "not checked") {
			t.Errorf("the notes are %q, want complete ones that name the start at the end for the group billing", got)
		}
		if n := rule.Matches(); n != 0 {
			t.Errorf("a rule for all requests has matched %d requests for the notes", n)
		}
	})
}

func TestHealthyApplicationHasNoNotes(t *testing.T) {
	onSecuredCluster(t, func(t *testing.T, c *faultcluster.Cluster, client *barnabas.Client) {
		must(t, c.CreateTopic(t.Context(), metadata.SchemasTopic, 1, map[string]string{"cleanup.policy": "compact"}))
		for _, topic := range []string{"orders", metadata.SchemasTopic, metadata.SchemasTopic} {
			must(t, client.Produce(t.Context(), barnabas.Record{Topic: topic, Key: []byte("k"), Value: []byte("42")}))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for range client.Consume(ctx, "orders", barnabas.Group("billing")) {
		}

		if got := getNotes(t, c); got != "" {
			t.Errorf("the notes are %q, want none", got)
		}
	})
}

func TestNotesArePromptWhileNodesAreDown(t *testing.T) {
	onSecuredCluster(t, func(t *testing.T, c *faultcluster.Cluster, client *barnabas.Client) {
		must(t, c.CreateTopic(t.Context(), "orders", 3, nil))
		skipRecord(t, client)
		for i, end := range []func(int) error{c.PowerFail, c.Kill, c.PowerFail} {
			must(t, end(i+1))
			began := time.Now()
			got := getNotes(t, c)
			if took := time.Since(began); took > 3*time.Second || !strings.Contains(got, "not checked: ") {
				t.Errorf("with %d nodes down, the notes take %v of virtual time and are %q; want them at once, with what they lack", i+1, took, got)
			}
		}
	})
}
