package httpapi_test

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/ops/changes/undo"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

func (c *testCluster) planUndo(entries []history.Entry) (*undo.Plan, error) {
	c.t.Helper()
	transport, err := tunnel.OpenRegistry(c.t.Context(), c.kafka.Cluster())
	must(c.t, err)
	return undo.NewPlan(c.t.Context(), undo.Target{Admin: c.kafka.Admin(), Registry: serde.NewWithClient(&http.Client{Transport: transport})}, entries)
}

func (c *testCluster) undo(entries ...history.Entry) *undo.Plan {
	c.t.Helper()
	plan, err := c.planUndo(entries)
	must(c.t, err)
	must(c.t, plan.Apply(c.t.Context(), time.Minute))
	return plan
}

func TestDeletedSubjectsReturnWithTheirVersions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	do := func(request, body string) string { return c.nodes[0].do("", request, body).expect(t, 200, "").body }
	do("POST /subjects/seal/versions", `{"schema":"\"int\""}`)
	do("POST /subjects/seal/versions?force=true", `{"schema":"{\"type\":\"fixed\",\"name\":\"Seal\",\"size\":1}"}`)
	do("POST /subjects/letter/versions", `{"schema":"[\"null\",\"Seal\"]","references":[{"name":"Seal","subject":"seal","version":2}]}`)
	do("PUT /config/seal", `{"compatibility":"FULL"}`)
	do("PUT /config/unused", `{"compatibility":"FULL"}`)
	do("PUT /mode/seal", `{"mode":"READONLY"}`)
	state := func() string {
		return do("GET /schemas", "") + do("GET /config/seal", "") + do("GET /config/unused", "") + do("GET /mode/seal", "")
	}
	want, earlier := state(), len(c.awaitHistory(history.Query{}))
	do("POST /subjects/unused/versions", `{"schema":"\"int\""}`)
	do("PUT /mode/seal", `{"mode":"READWRITE"}`)
	do("DELETE /subjects/letter", "")
	do("DELETE /subjects/seal", "")
	c.nodes[0].do("", "POST /subjects/letter/versions/1/restore", "").expect(t, 422, "is deleted")
	all := c.awaitHistory(history.Query{})
	if c.undo(all[:len(all)-earlier]...); state() != want {
		t.Errorf("got %s, want %s", state(), want)
	}
}

func TestUndoChecksTheRightsOfAllSteps(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, 1, secured...), t.Context()
	c.createConsoleTopic("letters", 1, 1)
	c.allow(onAll(admin.ACLResourceTopic, admin.ACLOperationDescribe, false))
	c.allow(onAll(admin.ACLResourceTopic, admin.ACLOperationDescribeConfigs, false))
	letters := admin.Resource{Kind: admin.TopicResource, Name: "letters"}
	must(t, c.kafka.Admin().IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{letters: {{Name: "segment.ms", Value: "777777"}}}))
	c.createConsoleTopic("parcels", 1, 1)
	olga, err := barnabas.Dial(ctx, c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer olga.Close()
	page, err := history.Fetch(ctx, olga.Cluster(), history.Query{Limit: 2}, nil)
	must(t, err)
	_, err = undo.NewPlan(ctx, undo.Target{Admin: olga.Admin()}, page.Entries)
	if !errors.Is(err, wire.TopicAuthorizationFailed) || !strings.Contains(err.Error(), "topic parcels: you lack a permission") {
		t.Errorf("the plan should name both steps: %v", err)
	}
}

func TestConsoleUndeletesAndUndoesWithTheUsersRights(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, append(slices.Clone(secured), "deleted.topic.retention.ms=3600000")...)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1, cluster.Record{Value: []byte("Dear K.")})
	c.allow(onAll(admin.ACLResourceTopic, admin.ACLOperationDescribe, false))
	n.submit("admin", "/topics/letters/delete", "confirm", "letters").expectDone(t)
	c.createConsoleTopic("letters", 1, 1)
	submit := func(action, page string) {
		t.Helper()
		id := n.page("admin", page).find(`name="id" value="([^"]+)"`)[0]
		n.submit("olga", action, "id", id, "confirm", "letters").expect(t, 403, "")
		n.submit("admin", action, "id", id, "confirm", "yes").expect(t, 400, "confirmation")
		n.submit("admin", action, "id", id, "confirm", "letters").expectDone(t)
		c.AwaitMetadata()
	}
	submit("/deleted-topics/undelete", "/deleted-topics")
	n.page("admin", "/topics/letters").expect(t, 200, "Dear K.")
	submit("/deleted-topics/purge", "/deleted-topics")
	n.page("admin", "/deleted-topics").expect(t, 200, "No deleted topic is kept")
	submit("/cluster/history/undo", "/cluster/history?q=undeleted")
	n.page("olga", "/deleted-topics").expect(t, 200, ">letters<")
}

func TestUndoForeseesWhatTheClusterForbids(t *testing.T) {
	t.Parallel()
	c, ctx := startCluster(t, 1, "delete.topic.enable=false", "remote.storage.url=file://"+t.TempDir()), t.Context()
	c.createConsoleTopic("letters", 1, 1)
	c.nodes[0].do("", "POST /subjects/seal/versions", `{"schema":"\"int\""}`).expect(t, 200, "")
	c.nodes[0].do("", "PUT /config/seal", `{"compatibility":"FULL"}`).expect(t, 200, "")
	entries := c.awaitHistory(history.Query{})
	c.nodes[0].do("", "PUT /mode", `{"mode":"READONLY"}`).expect(t, 200, "")
	if _, err := c.planUndo(entries); err == nil || strings.Count(err.Error(), "READONLY") != 2 || !strings.Contains(err.Error(), "delete.topic.enable") {
		t.Errorf("the plan should reject all three steps: %v", err)
	}
	c.undo(c.awaitHistory(history.Query{Type: history.TypeSubject})...)

	must(t, c.kafka.Admin().IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{{Kind: admin.TopicResource, Name: "letters"}: {
		{Name: "remote.storage.enable", Value: "true"}, {Name: "local.retention.ms", Value: "1000"},
	}}))
	if plan := c.undo(c.awaitHistory(history.Query{Search: "remote.storage.enable"})...); len(plan.Steps) != 1 || len(plan.Irreversible) != 1 {
		t.Errorf("only the tiering should stay: %+v", plan)
	}
}
