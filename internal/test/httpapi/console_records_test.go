package httpapi_test

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/record"
)

const valuePattern = `<code>(value \d+[^<]*)</code>`

// withoutMarks removes the markup of the search's matches.
func (r response) withoutMarks() response {
	r.body = strings.NewReplacer("<mark>", "", "</mark>", "").Replace(r.body)
	return r
}

// browseAll follows the link "Load more" to the end, and returns the values.
func (n *testNode) browseAll(path string) (values []string) {
	n.t.Helper()
	for next := []string{path}; len(next) > 0; {
		r := n.page("", next[0]).expect(n.t, 200, "")
		values, next = append(values, r.withoutMarks().find(valuePattern)...), r.find(`rel="next" href="[^"]*" hx-get="/console([^"]*)"`)
	}
	return values
}

func TestConsoleBrowsesEveryRecordOnce(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n, start, random := c.nodes[0], time.Now().Add(-time.Hour).Truncate(time.Second), rand.New(rand.NewPCG(1, 1))
	records := make([]cluster.Record, 400)
	for i := range records {
		x := cluster.Record{Timestamp: start.Add(time.Duration(i) * time.Second), Value: fmt.Append(nil, "value ", i), Key: fmt.Append(nil, "key", i%10)}
		if i%4 == 0 { // Partition 0 is much busier than the others.
			x.Partition = random.Int32N(12)
		}
		if i%97 == 0 {
			x.Value, x.Headers = append(x.Value, " Ärger"...), []record.Header{{Key: "trace", Value: []byte("RARE")}}
		}
		records[i] = x
	}
	c.createConsoleTopic("letters", 12, 1, records...)

	at := func(i int) string { return url.QueryEscape(records[i].Timestamp.UTC().Format(time.DateTime)) }
	for query, selects := range map[string]func(int, cluster.Record) bool{
		"from=newest":             func(int, cluster.Record) bool { return true },
		"from=oldest":             func(int, cluster.Record) bool { return true },
		"from=time&at=" + at(333): func(i int, _ cluster.Record) bool { return i >= 333 },
		"partition=3":             func(_ int, x cluster.Record) bool { return x.Partition == 3 },
		"q=VALUE+1":               func(i int, _ cluster.Record) bool { return fmt.Sprint(i)[0] == '1' },
		"q=key7&from=oldest":      func(i int, _ cluster.Record) bool { return i%10 == 7 },
		"q=key7&in=value":         func(int, cluster.Record) bool { return false },
		"q=rare&in=headers":       func(i int, _ cluster.Record) bool { return i%97 == 0 },
		"q=%C3%A4RGER":            func(i int, _ cluster.Record) bool { return i%97 == 0 },
	} {
		var want []string
		for i, x := range records {
			if selects(i, x) {
				want = append(want, string(x.Value))
			}
		}
		if !strings.Contains(query, "from=oldest") && !strings.Contains(query, "from=time") {
			slices.Reverse(want)
		}
		if got := n.browseAll("/topics/letters?" + query); !slices.Equal(got, want) {
			t.Errorf("%s: got %q\nwant %q", query, got, want)
		}
	}
	if got := n.browseAll("/topics/letters?from=offset&at=1&partition=0"); len(got) == 0 || got[0] == "value 0 Ärger" || slices.Contains(got[1:], "value 1") {
		t.Errorf("from offset 1: %q", got)
	}
	for _, bad := range []string{"partition=12", "from=offset&at=x", "position=99.0.1", "position=0.5.1", "position=0.0.1_0.0.1", "in=nothing", "reached=x", "topic-id=other"} {
		n.page("", "/topics/letters?"+bad).expect(t, 400, "")
	}

	poll := func(r response) response {
		return n.page("", r.find(`id="tail" hx-get="/console([^"]*)"`)[0]).expect(t, 200, "Live")
	}
	live := n.page("", "/topics/letters?from=live&q=value")
	c.produceToPartitions("letters", cluster.Record{Partition: 5, Value: []byte("value 400")}, cluster.Record{Value: []byte("other")})
	for _, want := range []string{"[value 400]", "[]"} {
		if live = poll(live); fmt.Sprint(live.withoutMarks().find(`<code>([^<]*)</code>`)) != want {
			t.Errorf("the live tail has %s, want %s", live.body, want)
		}
	}
	if groups, err := c.kafka.Admin().Groups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("looking has created groups: %v, %v", groups, err)
	}
}

func TestConsoleProducesToAPartitionThatIsNewerThanTheForm(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.createConsoleTopic("letters", 1, 1)
	send := func(partition string) response {
		return c.nodes[0].submit("", "/topics/letters/produce", "value", "v", "partition", partition)
	}
	send("0").expectDone(t)
	must(t, c.kafka.Admin().AddPartitions(t.Context(), "letters", 3))
	c.AwaitMetadata()
	send("2").expectDone(t)
}

func TestConsoleProducesResendsAndExports(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1)
	c.createConsoleTopic("retry", 1, 1)
	send := func(fields ...string) response { return n.submit("", "/topics/letters/produce", fields...) }
	r := n.page("", send("key", "=1+1", "value", hostileText, "headers", "a=b=c\r\n").expectDone(t)).expect(t, 200, "&lt;img src=x").expect(t, 200, "b=c")
	if strings.Contains(r.body, "<img src=x") || !strings.HasPrefix(r.header.Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("a value can become markup: %v", r.header)
	}
	n.page("", send("value", `{"id":9007199254740993}`).expectDone(t)).expect(t, 200, "&#34;id&#34;: 9007199254740993")
	n.page("", send("value", "AP8=", "value-format", "base64").expectDone(t)).expect(t, 200, "00000000  00 ff")
	send("key", "k", "value-format", "null").expect(t, 200, "Send a tombstone?")
	send("key", "k", "value-format", "null", "confirm", "yes").expectDone(t)
	if r := n.page("", send("value", strings.Repeat("é", 400_000)).expectDone(t)).expect(t, 200, "Only the start is shown"); len(r.body) > 200_000 {
		t.Errorf("a large record gives a page of %d bytes", len(r.body))
	}
	send("value", "?", "value-format", "base64").expect(t, 400, "the value")
	send("partition", "1").expect(t, 400, "no partition 1")
	n.page("", "/topics/letters/records/0/5").expect(t, 404, "no record at offset 5")
	n.page("", "/topics/letters/produce?partition=0&offset=2").expect(t, 200, "AP8=")

	n.submit("", "/topics/letters/records/0/2", "to", "typo", "confirm", "yes").expect(t, 404, "typo")
	n.submit("", "/topics/letters/records/0/2", "to", "retry", "confirm", "yes").expectDone(t)
	if r := n.page("", "/topics/retry/records/0/0/value"); r.body != "\x00\xff" || !strings.HasPrefix(r.header.Get("Content-Disposition"), "attachment") {
		t.Errorf("resent %q with %v", r.body, r.header)
	}

	n.page("", "/topics/letters/export?format=csv&q=k&in=key").expect(t, 200, `,"k",text,,null,`)
	n.page("", "/topics/letters/export?format=jsonl").expect(t, 400, "want records or csv")
	n.page("", "/topics/letters/export").expect(t, 400, "want records or csv")
	rows, err := csv.NewReader(strings.NewReader(strings.TrimPrefix(n.page("", "/topics/letters/export?format=csv").body, "\ufeff"))).ReadAll()
	if must(t, err); len(rows) != 6 || rows[1][3] != "'=1+1" || rows[1][5] != hostileText || rows[3][6] != "base64" {
		t.Errorf("exported %.60q", rows)
	}
}

func TestConsoleUsesTheSchemaRegistry(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1)
	register := func(subject, moreFields string) response {
		return n.submit("", "/schemas", "subject", subject, "schema", `{"type":"record","name":"Letter","fields":[{"name":"pages","type":"int"}`+moreFields+`]}`)
	}
	register("letters-value", "").expectDone(t)
	register("letters-value", `,{"name":"seal","type":"string"}`).expect(t, 409, "seal")
	next := register("letters-value", `,{"name":"seal","type":"string","default":""}`).expectDone(t)
	if added := fmt.Sprint(n.page("", next).expect(t, 200, "Changes from version 1").find(`class="added">([^<]*)`)); !strings.Contains(added, "seal") || strings.Contains(added, "pages") {
		t.Errorf("the diff adds %s", added)
	}
	n.submit("", "/topics/letters/produce", "value", `{"pages":"many"}`, "value-format", "schema").expect(t, 400, "the value")
	n.submit("", "/topics/letters/produce", "value", `{"pages":4711,"seal":"red"}`, "value-format", "schema").expectDone(t)
	n.page("", "/topics/letters?q=4711").withoutMarks().expect(t, 200, "pages&#34;:4711")

	for _, subject := range []string{".", hostileText} {
		page := register(subject, "").expectDone(t)
		query := "?subject=" + url.QueryEscape(subject)
		n.submit("", "/schema/compatibility"+query, "level", "NONE").expectDone(t)
		n.page("", page).expect(t, 200, "compatibility NONE")
		n.submit("", "/schema/delete"+query, "confirm", "yes").expectDone(t)
		n.page("", page).expect(t, 404, "")
	}
	n.page("", next).expect(t, 200, "compatibility BACKWARD")
	n.page("", "/schemas").expect(t, 200, "letters-value").expect(t, 200, "AVRO")
}
