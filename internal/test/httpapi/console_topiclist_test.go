package httpapi_test

import (
	"log/slog"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

// expectTopicRow checks a topic's cleanup policy, retention, records per second and bytes per second, separated by "|".
func (r response) expectTopicRow(t *testing.T, topic, pattern string) {
	t.Helper()
	row := response{body: strings.Join(r.find(`(?s)>`+topic+`</a>(.*?)</tr>`), "")}
	cells := row.find(`<td[^>]*>(.*?)</td>`)
	if len(cells) < 7 || !regexp.MustCompile("^"+strings.ReplaceAll(pattern, "|", `\|`)+"$").MatchString(strings.Join(cells[3:7], "|")) {
		t.Errorf("%s has the cells %q, want %s", topic, cells, pattern)
	}
}

func TestConsoleListsRetentionAndThroughput(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	must(t, c.kafka.Admin().CreateTopics(t.Context(),
		admin.NewTopic{Name: "busy", Partitions: 2, Config: map[string]string{"retention.ms": "86400000", "retention.bytes": "1048576"}},
		admin.NewTopic{Name: "endless", Config: map[string]string{"retention.ms": "-1"}},
		admin.NewTopic{Name: "keyed", Config: map[string]string{"cleanup.policy": "compact"}}))
	c.AwaitMetadata()
	records := func(count int, partition int32, age time.Duration) []cluster.Record {
		r := cluster.Record{Partition: partition, Key: []byte("k"), Value: make([]byte, 1000), Timestamp: time.Now().Add(-age)}
		return slices.Repeat([]cluster.Record{r}, count)
	}
	const recent = -30 * time.Minute // These records stay recent however slowly the test runs.
	c.produceToPartitions("busy", slices.Concat(records(300, 0, time.Hour), records(90, 0, recent), records(30, 1, recent))...)
	c.produceToPartitions("endless", records(5, 0, time.Hour)...)
	c.produceToPartitions("keyed", records(1, 0, recent)...)
	page := n.page("admin", "/topics").expect(t, 200, "")
	page.expectTopicRow(t, "busy", `delete|1 day or 1 MiB per partition|2|2 KiB`)
	page.expectTopicRow(t, "endless", "delete|unlimited|0|0 B")
	page.expectTopicRow(t, "keyed", `compact|unlimited|0\.017|–`)
	if counts := page.find(`>(about [^<]*)</td>`); !slices.Equal(counts, []string{"about 1"}) {
		t.Errorf("the inexact counts are %q, want only that of the compacted topic", counts)
	}

	standalone := gateway.New(gateway.Options{Backend: remoteBackend{address: n.Address()}, Log: slog.New(slog.DiscardHandler)})
	defer standalone.Close()
	console.Register(standalone, console.Options{})
	olgaSees := func(operation admin.ACLOperation, want string) {
		t.Helper()
		c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "keyed", Principal: "User:olga", Operation: operation})
		w := httptest.NewRecorder()
		standalone.ServeHTTP(w, httptest.NewRequest("GET", "/console/topics", nil))
		for _, page := range []response{n.page("olga", "/topics"), {body: w.Body.String()}} {
			page.expectTopicRow(t, "keyed", want)
			if strings.Contains(page.body, "topics/busy") || strings.Contains(page.body, `<p class="notice warn">`) || !strings.Contains(page.body, "1 topic with 1 partition.") {
				t.Errorf("olga sees another topic or a warning:\n%s", page.body)
			}
		}
	}
	olgaSees(admin.ACLOperationDescribe, `–|–|0\.017|–`)
	olgaSees(admin.ACLOperationDescribeConfigs, `compact|unlimited|0\.017|–`)
}

func TestConsoleTopicCountsAgree(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 3, 1)
	must(t, c.kafka.Admin().Commit(t.Context(), "readers", map[model.Partition]model.Offset{{Topic: "letters"}: 0}))
	n.submit("", "/schemas", "subject", "letters-value", "schema", `"string"`).expectDone(t)
	n.page("", "").expect(t, 200, `<a href="/console/topics"><b>1</b>Topics, plus 2 internal</a>`)
	n.page("", "/topics").expect(t, 200, "1 topic with 3 partitions. Not shown: ").expect(t, 200, ">2 internal topics</a>")
	partitions := n.page("", "").find(`<b>(\d+)</b>Partitions`)[0]
	all := n.page("", "/topics?show=all").expect(t, 200, "3 topics with "+partitions+" partitions.</p>")
	if tags := all.find(`class="tag">(internal)<`); len(tags) != 2 {
		t.Errorf("%d topics are marked as internal, want 2", len(tags))
	}
}
