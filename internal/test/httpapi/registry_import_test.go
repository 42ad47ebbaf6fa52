package httpapi_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/changes/schemaimport"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

func (n *testNode) importFrom(t *testing.T, source *testNode, reusesIDs bool) (steps int, _ error) {
	t.Helper()
	from, err := serde.New(source.URL(), time.Minute)
	must(t, err)
	to, err := serde.New(n.URL(), time.Minute)
	must(t, err)
	plan, err := schemaimport.NewPlan(t.Context(), from, to, reusesIDs)
	if err != nil {
		return 0, err
	}
	return len(plan.Steps), plan.Run(t.Context())
}

func TestImportMakesTheRegistriesEqual(t *testing.T) {
	t.Parallel()
	source, target := startCluster(t, 1).nodes[0], startCluster(t, 1).nodes[0]
	do := func(request, body string) { source.do("", request, body).expect(t, 200, "") }
	const letter = `{"schema":"[\"null\",\"Seal\"]","references":[{"name":"Seal","subject":"seal","version":2}],"metadata":{"properties":{"owner":"K."}}}`
	do("POST /subjects/seal/versions", `{"schema":"\"int\""}`)
	do("POST /subjects/seal/versions?force=true", `{"schema":"{\"type\":\"fixed\",\"name\":\"Seal\",\"size\":1}"}`)
	do("POST /subjects/letter/versions", letter)
	do("POST /subjects/:.village:inn/versions", `{"schema":"\"string\""}`)
	do("POST /subjects/gone/versions", `{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message A { int32 a = 1; }"}`)
	do("DELETE /subjects/gone", "")
	do("PUT /config", `{"compatibility":"FORWARD"}`)
	do("PUT /config/:.village:", `{"compatibility":"NONE"}`)
	do("PUT /config/seal", `{"compatibility":"FULL","normalize":true}`)
	do("PUT /mode/seal", `{"mode":"READONLY"}`)
	wantEqual := func(reusesIDs bool) {
		t.Helper()
		_, err := target.importFrom(t, source, reusesIDs)
		must(t, err)
		for _, request := range []string{"GET /schemas?deleted=true", "GET /config", "GET /config/:.village:", "GET /config/seal", "GET /mode/seal"} {
			if got, want := target.do("", request, "").body, source.do("", request, "").body; got != want {
				t.Errorf("%s returns %s, want %s", request, got, want)
			}
		}
		if steps, err := target.importFrom(t, source, false); steps > 0 || err != nil {
			t.Errorf("a repetition has %d steps, %v", steps, err)
		}
	}

	// An earlier attempt has given the first two IDs to other schemas, and has deleted one of those.
	target.do("", "POST /subjects/seal/versions", `{"schema":"\"long\""}`).expect(t, 200, `"id":1`)
	target.do("", "POST /subjects/old/versions", `{"schema":"\"float\""}`).expect(t, 200, `"id":2`)
	target.do("", "DELETE /subjects/old", "").expect(t, 200, "")
	target.do("", "DELETE /subjects/old?permanent=true", "").expect(t, 200, "")
	if _, err := target.importFrom(t, source, false); !errors.Is(err, schemaimport.ErrConflict) {
		t.Fatalf("an import over other schemas: %v", err)
	}
	target.do("", "POST /subjects/a/versions?import=true", `{"id":2,"version":1,"schema":"\"int\""}`).expect(t, 422, "--reuse-ids")
	wantEqual(true)

	// The source changes until the cutover.
	do("DELETE /mode/seal", "")
	do("DELETE /config/seal", "")
	do("POST /subjects/copy/versions", `{"schema":"{\"type\":\"fixed\",\"name\":\"Seal\",\"size\":1}"}`)
	do("POST /subjects/gone/versions/1/restore", "")
	do("DELETE /subjects/letter", "")
	do("DELETE /subjects/seal/versions/2", "")
	wantEqual(false)

	// apply keeps an ID, but not its metadata.
	do("POST /subjects/owned/versions", `{"schema":"\"bytes\"","metadata":{"properties":{"owner":"K."}}}`)
	target.do("", "POST /subjects/owned/versions?import=true", `{"id":5,"version":1,"schema":"\"bytes\""}`).expect(t, 200, "")
	if _, err := target.importFrom(t, source, false); !errors.Is(err, schemaimport.ErrConflict) {
		t.Fatalf("an import over a version without its metadata: %v", err)
	}
	wantEqual(true)

	// The target's own schemas do not take the source's next IDs.
	do("PUT /mode", `{"mode":"READONLY"}`)
	wantEqual(false)
	target.do("", "POST /subjects/own/versions", `{"schema":"\"double\""}`).expect(t, 200, fmt.Sprint(`"id":`, 1_000_006))
}

func TestRestoredVersionMustBeCompatible(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	n.do("", "POST /subjects/a/versions", `{"schema":"\"int\""}`).expect(t, 200, "")
	n.do("", "POST /subjects/a/versions", `{"schema":"\"long\""}`).expect(t, 200, "")
	n.do("", "DELETE /subjects/a", "").expect(t, 200, "")
	n.do("", "POST /subjects/a/versions", `{"schema":"[\"int\",\"string\"]"}`).expect(t, 200, "")
	n.do("", "POST /subjects/a/versions/1/restore", "").expect(t, 200, "")
	n.do("", "POST /subjects/a/versions/2/restore", "").expect(t, 409, "version 3 of the subject a is incompatible with version 2")
	n.do("", "POST /subjects/a/versions/2/restore?force=true", "").expect(t, 200, "")
}
