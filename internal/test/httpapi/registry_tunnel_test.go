package httpapi_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/sasl"
)

func TestRegistryOverKafkaConnectionActsAsItsUser(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	const topic, write = 2, 4
	c.allow(admin.ACL{Resource: topic, Name: "letters", Principal: "User:olga", Host: "*", Operation: write})
	olga, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer olga.Close()
	transport, err := tunnel.OpenRegistry(t.Context(), olga.Cluster())
	must(t, err)
	registry := serde.NewWithClient(&http.Client{Transport: transport})

	large, stored := serde.Schema{Text: `{"type":"int","note":"` + strings.Repeat("ü", 50_000) + `"}`}, serde.Schema{}
	if must(t, registry.Do(t.Context(), "POST", "subjects/letters-value/versions", large, &stored)); stored.Text != large.Text {
		t.Error("the schema has changed")
	}
	for path, status := range map[string]int{"subjects/secret-value/versions": 403, "topics/letters": 404} {
		err := registry.Do(t.Context(), "POST", path, large, &stored)
		if failure, ok := errors.AsType[*serde.ResponseError](err); !ok || failure.Status != status {
			t.Errorf("%s: got %v, want status %d", path, err, status)
		}
	}
}

func TestRegistryIsNotOfferedOverKafkaWhereHTTPIsClosed(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{"http.api.enable=false", "http.login=ops:secret"} {
		n := startNode(t, setting)
		client, err := barnabas.Dial(t.Context(), n.Address())
		must(t, err)
		if _, err := tunnel.OpenRegistry(t.Context(), client.Cluster()); !errors.Is(err, tunnel.ErrNotSupported) {
			t.Errorf("%s: %v", setting, err)
		}
		client.Close()
	}
}
