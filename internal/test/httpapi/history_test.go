package httpapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/history"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
)

// awaitHistory returns the newest entries once every node has delivered its own.
func (c *testCluster) awaitHistory(q history.Query) []history.Entry {
	c.t.Helper()
	var page history.Page
	eventually.True(c.t, testTimeout, "the history is complete", func() bool {
		var err error
		page, err = history.Fetch(c.t.Context(), c.kafka.Cluster(), q, nil)
		return err == nil && page.Warnings == nil
	})
	return page.Entries
}

func TestHistoryNamesTheUserBehindEveryNode(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, secured...)
	c.createConsoleTopic("letters", 1, 3)
	c.createConsoleTopic("salaries", 1, 3)
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga", Operation: admin.ACLOperationAll})
	c.allow(onAll(admin.ACLResourceGroup, admin.ACLOperationDescribe, false))
	for i, n := range c.nodes {
		n.submit("olga", "/topics/letters/settings", "key", "segment.ms", "value", strings.Repeat("7", 9+i)).expectDone(t)
		n.do("olga", "POST /subjects/letters-value/versions", `{"schema":"\"int\""}`).expect(t, 200, "")
		n.do("olga", "DELETE /subjects/letters-value", "").expect(t, 200, "")
		n.do("olga", "DELETE /subjects/salaries-value", "").expect(t, 403, "")
	}
	count := map[history.Action]int{}
	for _, e := range c.awaitHistory(history.Query{User: "olga", Search: "127.0.0.1"}) {
		count[e.Action]++
	}
	if count[history.SettingChanged] != 3 || count[history.SchemaRegistered] != 3 || count[history.SchemaDeleted] != 3 {
		t.Errorf("got %v", count)
	}

	const group = "<script>alert(1)</script>"
	must(t, c.kafka.Admin().Commit(t.Context(), group, map[model.Partition]model.Offset{{Topic: "letters"}: 7, {Topic: "salaries"}: 8}))
	must(t, c.kafka.Admin().DeleteGroups(t.Context(), group))
	var page string
	eventually.True(t, testTimeout, "the console shows the way back", func() bool {
		page = c.nodes[1].page("olga", "/cluster/history").body
		return strings.Contains(page, "letters-0: 7 -&gt; (none)") && strings.Contains(page, "group &lt;script&gt;") && strings.Contains(page, "barnabas history undo")
	})
	if strings.Contains(page, group) || strings.Contains(page, "salaries") || strings.Contains(page, "ACL added") {
		t.Error(page)
	}
}

func TestSchemaSettingsCanBeUndone(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	n.do("", "PUT /config/it's", `{"compatibility":"FULL","normalize":true}`).expect(t, 200, "")
	state := func() string {
		return n.do("", "GET /config/it's", "").body + n.do("", "GET /mode/it's", "").body + n.do("", "GET /config", "").body
	}
	want := state()
	for request, body := range map[string]string{
		"PUT /config/it's": `{"compatibility":"NONE","defaultMetadata":{"properties":{"key":"hunter2"}}}`, "DELETE /config/it's": "",
		"PUT /mode/it's": `{"mode":"READONLY"}`, "PUT /config": `{"compatibility":"NONE"}`,
	} {
		n.do("", request, body).expect(t, 200, "")
		if plan := c.undo(c.awaitHistory(history.Query{Limit: 1})...); state() != want {
			t.Errorf("%s, then %+v: got %s, want %s", request, plan.Steps, state(), want)
		}
	}
	if all, _ := json.Marshal(c.awaitHistory(history.Query{})); strings.Contains(string(all)+n.Log(), "hunter2") {
		t.Error("a subject's metadata is on record")
	}
}
