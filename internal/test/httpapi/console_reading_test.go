package httpapi_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/web/console"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/record"
)

const (
	markPattern  = `<mark>([^<]*)</mark>`
	offerPattern = `type="checkbox" name="column" value="([^"]*)"`
	cellPattern  = `<td class="field"[^>]*>(?:<div><[^>]*>|<span[^>]*>)?([^<]*)`
)

// expectFound fails the test unless a pattern finds exactly the wanted texts, and the hostile text has stayed text.
func (r response) expectFound(t testing.TB, what, pattern string, want ...string) response {
	t.Helper()
	if got := r.find(pattern); !slices.Equal(got, want) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
	if strings.Contains(r.body, "<img src=x") {
		t.Errorf("%s: a user's text has become markup", what)
	}
	return r
}

func quoted(text string) string {
	var out strings.Builder
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(text) // Every string can be encoded.
	return strings.TrimSpace(out.String())
}

func TestConsoleMarksMatches(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n, filler := c.nodes[0], strings.Repeat("é", 3000)
	c.createConsoleTopic("letters", 1, 1, cluster.Record{
		Key:     []byte(filler + "Schlüssel" + filler),
		Value:   []byte(`{"id":"` + filler + `","to":{"name":"Jiří STRAẞE","city":"M\u00fcnchen"},"note":"<img src=x>"}`),
		Headers: []record.Header{{Key: "a"}, {Key: "Trace-Id", Value: []byte(filler + filler + hostileText)}},
	}, cluster.Record{Value: []byte(strings.Repeat("\x00", 500) + "\xffSeal\x01")})

	for query, want := range map[string][]string{
		"q=" + url.QueryEscape("JIŘÍ straße"):               {"Jiří STRAẞE"},
		"q=" + url.QueryEscape("MÜNCHEN"):                   {`M\u00fcnchen`},
		"q=" + url.QueryEscape("SCHLÜSSEL"):                 {"Schlüssel"},
		"q=" + url.QueryEscape("<IMG"):                      {"<img", "<img"},
		"in=value&q=" + url.QueryEscape("<IMG"):             {"<img"},
		"in=headers&q=" + url.QueryEscape(hostileText[:20]): {hostileText[:20]},
		"q=trace-id": {"Trace-Id"},
	} {
		list := n.page("", "/topics/letters/more?"+query).expectFound(t, "the row's marks for "+query, markPattern, want...)
		n.page("", list.find(`class="n"><a href="/console([^"]*)"`)[0]).expectFound(t, "the record's marks for "+query, markPattern, want...)
	}

	n.page("", "/topics/letters/more?q=stra%C3%9Fe").expectFound(t, "the text before a match", `<code>([^<]*)<mark>`, `…"to":{"name":"Jiří `)
	n.page("", "/topics/letters/more?q=seal").expectFound(t, "the marks in binary data", markPattern, "53 65 61 6c")
	n.page("", "/topics/letters/more?q=ff5&values=hex").expectFound(t, "the marks in hexadecimal digits", markPattern, "ff 53")
	n.page("", "/topics/letters/records/0/0?q="+url.QueryEscape(`"name":"ji`)).expectFound(t, "the marks in indented JSON", markPattern, `"name": "Ji`)
}

func TestConsoleShowsFieldsAsColumns(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	letter := func(i int) cluster.Record {
		value := fmt.Sprintf(`{"to":{"name":"K%d"},"items":[{"sku":9007199254740993}],%s:%[2]s}`, i, quoted(hostileText))
		return cluster.Record{Key: []byte(`{"id":null}`), Value: []byte(value), Headers: []record.Header{{Key: "trace-id", Value: []byte("t")}}}
	}
	var letters []cluster.Record
	for i := range 51 {
		letters = append(letters, letter(i))
	}
	c.createConsoleTopic("letters", 1, 1, letters...)

	paths := []string{".value.to.name", ".value.items", ".value.items[0].sku", ".value[" + quoted(hostileText) + "]", ".key.id", `.headers["trace-id"]`}
	n.page("", "/topics/letters").expectFound(t, "the offered fields", offerPattern, paths...)

	columns := url.Values{"column": append(paths, ".value.absent", ".value.to.name")}.Encode()
	cellsOf := func(i int) []string {
		return []string{fmt.Sprint("K", i), `[{"sku":9007199254740993}]`, "9007199254740993", hostileText, "null", "t", ""}
	}
	first := n.page("", "/topics/letters?from=oldest&"+columns).expectFound(t, "the columns' names", `<span title="\.[^"]*">([^<]*)`,
		"to.name", "items", "items[0].sku", "value["+quoted(hostileText)+"]", "key.id", "header trace-id", "absent")
	for _, link := range []string{`rel="next" href="/console([^"]*)"`, `rel="next" href="[^"]*" hx-get="/console([^"]*)"`} {
		n.page("", first.find(link)[0]).expectFound(t, "the cells of the second page", cellPattern, cellsOf(50)...)
	}
	n.page("", first.find(`class="expand"[^>]* hx-get="/console([^"]*)"`)[0]).expect(t, 200, `colspan="12"`)
	n.page("", first.find(`class="remove" href="/console([^"]*)"`)[1]).
		expectFound(t, "the columns after a removal", offerPattern+" checked", append(slices.Delete(slices.Clone(paths), 1, 2), ".value.absent")...)
	n.page("", "/topics/letters/more?q=k50&column=.value.to.name").expectFound(t, "the marks in a column and in the value", markPattern, "K50", "K50")

	live := n.page("", "/topics/letters?from=live&"+columns)
	c.produceToPartitions("letters", cluster.Record{Value: []byte("new=1&to=x")}, letter(51))
	n.page("", live.find(`id="tail" hx-get="/console([^"]*)"`)[0]).expect(t, 200, `value=".value.new"`).
		expectFound(t, "the cells of the live tail", cellPattern, append(cellsOf(51), make([]string, 7)...)...)

	c.createConsoleTopic("undecoded", 1, 1, cluster.Record{Value: []byte(firstSchema + "\x00")})
	n.page("", "/topics/undecoded?column=.value.a").expectFound(t, "the cell of a record without its schema", cellPattern, "–")
}

func TestConsoleCopiesExactValues(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	value := "{\"a\":\r\n" + quoted(hostileText) + "}"
	c.createConsoleTopic("letters", 1, 1,
		cluster.Record{Key: []byte{0xff, 1}, Value: []byte(value), Headers: []record.Header{{Key: hostileText, Value: []byte(hostileText)}, {Key: "null"}}},
		cluster.Record{Value: []byte(strings.Repeat("w", 200_000))})

	var copied []string
	r := c.nodes[0].page("", "/topics/letters/records/0/0").expectFound(t, "the marks without a search", markPattern)
	if err := json.Unmarshal([]byte("["+strings.Join(r.find(`data-copy="([^"]*)"`), ",")+"]"), &copied); err != nil {
		t.Fatal(err)
	}
	if want := []string{"ff01", value, hostileText}; !slices.Equal(copied, want) {
		t.Errorf("the buttons copy %q, want %q", copied, want)
	}
	c.nodes[0].page("", "/topics/letters/records/0/1").expect(t, 200, "Download").expectFound(t, "the buttons for a clipped value", `(data-copy)`)
}

func TestConsoleShowsMistakesInTheForm(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("letters", 1, 1, cluster.Record{Value: []byte(`{"a":1}`)})
	check := func(query string) response {
		return n.do("", "GET /console/topics/letters?check=yes&"+query, "", "HX-Request: true")
	}

	const problemPattern = `data-field="([^"]*)"`
	mistakes := url.Values{
		"from": {"time"}, "at": {hostileText}, "partition": {hostileText}, "q": {hostileText}, "filter": {hostileText}, "column": {".value.a", hostileText},
	}.Encode()
	fields := []string{"at", "partition", "filter", "column"}
	check(mistakes).expect(t, 200, "want a time such as").expectFound(t, "the mistakes that a check finds", problemPattern, fields...)
	n.page("", "/topics/letters?"+mistakes).expect(t, 400, `value="time" selected`).expect(t, 400, `value=".value.a" checked`).
		expectFound(t, "the mistakes on the page", problemPattern, fields...).
		expectFound(t, "the invalid inputs", `name="(\w+)"[^<]* aria-invalid`, fields...).
		expectFound(t, "the inputs that are kept", `<input name="\w+"[^>]* value="([^"]*)"`, slices.Repeat([]string{hostileText}, 5)...)

	var tooMany []string
	for i := range 13 {
		tooMany = append(tooMany, fmt.Sprint("column=.value.a", i))
	}
	for query, want := range map[string]string{
		"from=soon": "want one of", "from=offset&at=x": "want a whole number", "partition=1": "no partition 1", "in=x": "want one of", "values=x": "want one of",
		"filter=.a+==": "the expression is incomplete", "filter=" + url.QueryEscape(`"ü" ]`): "at character 5",
		"position=7": "start again", "filter=" + url.QueryEscape(`"x" * 1e9`): "too much time or memory", strings.Join(tooMany, "&"): "at most 12",
	} {
		n.page("", "/topics/letters?"+query).expect(t, 400, want).expect(t, 400, `name="filter"`)
		n.do("", "GET /console/topics/letters?"+query, "").expect(t, 400, `"error_code":400`)
	}

	const wantNext = "/console/topics/letters?column=.value.a&column=.key.b&from=live"
	if next := check("from=live&in=all&q=&column=.value.a&column=.key.b&column=").header.Get("HX-Redirect"); next != wantNext {
		t.Errorf("a valid form leads to %q, want %q", next, wantNext)
	}
}

func TestConsoleProducesTheSampleOfASchema(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	register := func(subject, schemaType, schema string, references ...map[string]any) {
		body, err := json.Marshal(map[string]any{"schemaType": schemaType, "schema": schema, "references": references})
		must(t, err)
		n.do("admin", "POST /subjects/"+subject+"/versions", string(body), "Content-Type: application/json").expect(t, 200, `"id"`)
	}
	textIn := func(form response, name string) string { return form.find(`name="` + name + `"[^>]*>\n([^<]*)`)[0] }

	for schemaType, s := range map[string]struct{ referenceName, referenced, schema, wantColor string }{
		"AVRO": {
			"Seal", `{"type":"record","name":"Seal","fields":[{"name":"color","type":"string","default":` + quoted("</textarea>"+hostileText) + `}]}`,
			`{"type":"record","name":"Letter","fields":[{"name":"seal","type":["null","Seal"]},{"name":"reply","type":["null","Letter"]},
				{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`, "</textarea>" + hostileText,
		},
		"PROTOBUF": {
			"seal.proto", `syntax = "proto3"; message Seal { Color color = 1; } enum Color { NONE = 0; RED = 1; }`,
			`syntax = "proto3"; import "seal.proto"; message Letter { Seal seal = 1; Letter reply = 2; }`, "RED",
		},
		"JSON": {
			"seal.json", `{"type":"object","properties":{"color":{"const":` + quoted(hostileText) + `}}}`,
			`{"type":"object","properties":{"seal":{"$ref":"seal.json"},"reply":{"$ref":"#"}},"required":["seal"]}`, hostileText,
		},
	} {
		topic := strings.ToLower(schemaType)
		c.createConsoleTopic(topic, 1, 1)
		register(topic+"-seal", schemaType, s.referenced)
		register(topic+"-value", schemaType, s.schema, map[string]any{"name": s.referenceName, "subject": topic + "-seal", "version": 1})
		register(topic+"-key", "AVRO", `"long"`)

		form := n.page("admin", "/topics/"+topic+"/produce").expect(t, 200, html.EscapeString("a sample of "+topic+"-value, version 1")).
			expectFound(t, "the formats for "+schemaType, `value="(\w+)" selected`, "schema", "schema")
		n.submit("admin", "/topics/"+topic+"/produce",
			"key", textIn(form, "key"), "key-format", "schema", "value", textIn(form, "value"), "value-format", "schema").expectDone(t)
		n.page("admin", "/topics/"+topic+"?column=.value.seal.color").expectFound(t, "a field of the sample for "+schemaType, cellPattern, s.wantColor)
	}

	register("endless-value", "AVRO", `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`)
	c.createConsoleTopic("endless", 1, 1)
	if text := textIn(n.page("admin", "/topics/endless/produce").expect(t, 200, `value="schema" selected`), "value"); text != "" {
		t.Errorf("the form for a schema without values starts with %q, want nothing", text)
	}
}

func TestConsoleProducesWithoutAReadableRegistry(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	c.createConsoleTopic("letters", 1, 1)
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga", Operation: admin.ACLOperationWrite})
	denying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		gateway.WriteError(w, gateway.Errorf(40301, "denied"))
	}))
	defer denying.Close()
	registry, err := serde.NewAt(denying.URL, denying.Client())
	must(t, err)

	for name, options := range map[string]console.Options{
		"no registry": {}, "no rights": {Registry: func(context.Context, *gateway.Caller) (*serde.Registry, error) { return registry, nil }},
	} {
		standalone := gateway.New(gateway.Options{Backend: remoteBackend{address: c.nodes[0].Address()}, Log: slog.New(slog.DiscardHandler)})
		defer standalone.Close()
		console.Register(standalone, options)

		w := httptest.NewRecorder()
		standalone.ServeHTTP(w, httptest.NewRequest("GET", "/console/topics/letters/produce", nil))
		response{body: w.Body.String()}.
			expectFound(t, "the key and the value with "+name, `<textarea name="(?:key|value)"[^>]*>\n([^<]*)`, "", "").
			expectFound(t, "the warnings with "+name, `<p class="notice warn">([^<]*)`)
	}
}
