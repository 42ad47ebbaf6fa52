package limits

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/web/httpapi"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
)

const (
	// timesCounted is for records, headers and offsets, whose number has a limit that does not shrink with that of the body.
	timesCounted = 160
	// timesPage is for text that a page shows again, with HTML's escapes, and for the map of a request's headers.
	timesPage = 56
	// timesQuery is for a page that repeats its URL in the links of each row.
	timesQuery = 96
)

const jsonRecords = "application/vnd.kafka.json.v2+json"

// bodyEntry has the shapes of a route's body.
type bodyEntry struct {
	contentType string
	multiple    int
	shapes      []shape
}

// registryBodies has the routes of the schema registry. Compiling a schema has its own limits, and their own tests.
func registryBodies() map[string][]shape {
	annotations := func(metadata, rules string) []shape {
		return slices.Concat(
			listAt(`{"`+metadata+`":{"sensitive":@}}`, `""`), listAt(`{"`+rules+`":{"domainRules":@}}`, "0", `{"":0}`),
			[]shape{{`{"` + metadata + `":{"tags":{`, `"#":[],`, `"":[]}}}`}},
		)
	}
	submission := slices.Concat(structsAt(`{"references":@}`), listAt(`{"id":"1","schemaTagsToAdd":@}`, "{}"), annotations("metadata", "ruleSet"))
	settings := annotations("defaultMetadata", "defaultRuleSet")
	return map[string][]shape{
		"POST /subjects/{subject}":                                  submission,
		"POST /subjects/{subject}/versions":                         submission,
		"POST /compatibility/subjects/{subject}/versions":           submission,
		"POST /compatibility/subjects/{subject}/versions/{version}": submission,
		"POST /subjects/{subject}/versions/{version}/restore":       opaque(),
		"PUT /config":           settings,
		"PUT /config/{subject}": settings,
		"PUT /mode":             {{`{"mode":"`, "a", `"}`}},
		"PUT /mode/{subject}":   {{`{"mode":"`, "a", `"}`}},
	}
}

// consoleForms has the console's forms, and the shapes of their fields that hold lists.
func consoleForms() map[string][]shape {
	forms := map[string][]shape{
		"topics":                 {{"name=n&settings=", "#=\n", ""}},
		"topics/{topic}/produce": {{"value=a&headers=", "=\n", ""}},
		"topics/{topic}/import": {
			{"file=", `{"value":1}`, ""}, {`file={"value":1,"headers":{"":[`, `"",`, `""]}}`}, {`file={"value":[`, "0,", "0]}"},
		},
		"group/reset":        {{"id=g&offsets=", "t+0+0\n", ""}},
		"connectors":         {{"settings={", `"#":0,`, `"":0}`}},
		"connector/settings": {{"name=c&settings={", `"#":0,`, `"":0}`}},
		"schemas":            {{"subject=s&schema=1&references=", "a+b+1\n", ""}},
	}
	for _, withoutLists := range strings.Fields(`
		login logout deleted-topics/undelete deleted-topics/purge cluster/history/undo
		topics/{topic}/delete topics/{topic}/trim topics/{topic}/partitions topics/{topic}/settings topics/{topic}/dead-letters
		topics/{topic}/records/{partition}/{offset} group/delete group/pause group/resume transactions/abort
		cluster/nodes/{node}/drain cluster/nodes/{node}/undrain cluster/rebalance cluster/reassignments/cancel
		connector/pause connector/stop connector/resume connector/restart connector/reset-offsets connector/delete
		schema/compatibility schema/delete users users/delete acls acls/delete quotas quotas/delete`) {
		forms[withoutLists] = nil
	}
	return forms
}

func walkRoutes(t *testing.T) {
	n := startNode(t)
	g, err := nodeweb.Of(n).Gateway()
	must(t, err)
	api := httpClient{t, n}
	var described openAPI
	_, document := api.do("GET", "/openapi.json", "", nil, 1<<20)
	must(t, json.Unmarshal(document, &described))
	api.mustPost("/consumers/g", "application/json", `{"name":"i"}`)
	api.mustPost("/topics/t", jsonRecords, `{"records":[{"value":1}]}`)

	for _, pattern := range slices.Concat(httpapi.Patterns(n.Config), g.Patterns(), g.PagePatterns()) {
		method, path, _ := strings.Cut(pattern, " ")
		if plain := strings.TrimSuffix(strings.Replace(pattern, "/contexts/{context}", "", 1), "/{$}"); plain != pattern && slices.Contains(g.Patterns(), plain) {
			continue // Both have the same handler.
		}
		entries, isKnown := described.bodiesOf(method, path)
		form, isForm := consoleForms()[strings.TrimPrefix(path, "/console/")]
		switch shapes := registryBodies()[pattern]; {
		case isKnown && len(entries) > 0:
		case shapes != nil:
			entries = []bodyEntry{{"application/json", ordinary, shapes}}
		case isForm && method == http.MethodPost:
			const encoded = "application/x-www-form-urlencoded"
			entries = []bodyEntry{{encoded, timesCounted, form}, {encoded, timesPage, []shape{{"", "a&", ""}, {"a=", `"`, ""}}}}
		case isKnown || method == http.MethodGet || method == http.MethodDelete:
			api.checkQuery(pattern)
		default:
			t.Errorf("the route %s is in no table: add it with the lists of its body", pattern)
		}

		for _, entry := range entries {
			for _, s := range entry.shapes {
				check(t, pattern, s, maxBodyBytes, entry.multiple, func(body []byte) func() {
					return func() { api.do(method, api.pathOf(pattern), entry.contentType, body, 0) }
				})
			}
		}
	}
}

type httpClient struct {
	t *testing.T
	node
}

// pathOf returns a path that matches a pattern. It names what exists, unless the route would delete that.
func (c httpClient) pathOf(pattern string) string {
	values := map[string]string{"{topic}": "t", "{group}": "g", "{instance}": "i", "{cluster}": c.ClusterID(), "{partition}": "0", "{offset}": "0", "{$}": ""}
	method, path, _ := strings.Cut(pattern, " ")
	if method == http.MethodDelete {
		values["{topic}"], values["{instance}"] = "absent", "absent"
	}
	if method == http.MethodPost && !strings.HasSuffix(path, "/dead-letters") { // The routes that read must not scan what others have written.
		values["{topic}"] = "written"
	}
	return regexp.MustCompile(`\{.*?\}`).ReplaceAllStringFunc(path, func(wildcard string) string {
		if value, ok := values[wildcard]; ok {
			return value
		}
		return "1"
	})
}

// checkQuery measures a route without a body. Go's server limits the URL, and the number of its parameters.
func (c httpClient) checkQuery(pattern string) {
	const limit = http.DefaultMaxHeaderBytes
	method, _, _ := strings.Cut(pattern, " ")
	queries := []string{"a=" + strings.Repeat("a", limit*9/10)}
	if strings.Contains(pattern, "/console/") { // A page repeats its URL in its links.
		queries = append(queries, strings.Repeat("column=a&", 9000), "a="+strings.Repeat("a", 127<<10), "q="+strings.Repeat("a", 127<<10))
	}
	for _, query := range queries {
		used := allocatedBy(func() { c.do(method, c.pathOf(pattern)+"?timeout=0&"+query, "", nil, 0) })
		if used > baseline+timesQuery*limit {
			c.t.Errorf("%s: the query %.20s… takes %d MiB", pattern, query, used>>20)
		}
	}
}

// do returns the status and the start of the response. It reads the rest too, unless that is an endless stream.
func (c httpClient) do(method, path, contentType string, body []byte, keep int64) (int, []byte) {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, method, "http://"+c.HTTPAddr().String()+path, bytes.NewReader(body))
	must(c.t, err)
	q.Header.Set("Content-Type", contentType)
	q.Close = true
	r, err := http.DefaultTransport.RoundTrip(q)
	if err != nil && len(body) > 0 && ctx.Err() == nil {
		return 0, nil // A server that responds before it has read the body can reset the connection.
	}
	must(c.t, err)
	defer r.Body.Close()
	if strings.HasPrefix(r.Header.Get("Content-Type"), "text/event-stream") {
		return r.StatusCode, nil
	}

	start, _ := io.ReadAll(io.LimitReader(r.Body, keep))
	_, _ = io.Copy(io.Discard, r.Body)
	return r.StatusCode, start
}

func (c httpClient) mustPost(path, contentType, body string) {
	if status, text := c.do("POST", path, contentType, []byte(body), 1000); status != http.StatusOK {
		c.t.Fatalf("POST %s: %d %s", path, status, text)
	}
}

// openAPI is the REST proxy's description of itself, which is built from the types that it decodes.
type openAPI struct {
	Paths map[string]map[string]struct {
		RequestBody struct {
			Content map[string]struct{ Schema *jsonSchema }
		}
	}
	Components struct{ Schemas map[string]*jsonSchema }
}

type jsonSchema struct {
	Ref        string `json:"$ref"`
	Type       any
	AnyOf      []*jsonSchema
	Items      *jsonSchema
	Properties map[string]*jsonSchema
}

func (d openAPI) bodiesOf(method, path string) (_ []bodyEntry, isDescribed bool) {
	operation, isDescribed := d.Paths[path][strings.ToLower(method)]
	content := operation.RequestBody.Content
	if len(content) == 0 {
		return nil, isDescribed
	}

	contentType := slices.Min(slices.Collect(maps.Keys(content)))
	if content[jsonRecords].Schema != nil {
		contentType = jsonRecords
	}
	schema := content[contentType].Schema
	entries := []bodyEntry{{contentType, timesPage, []shape{{"{", `"#":0,`, `"":0}`}}}}
	for _, template := range d.listsOf(schema, "@") {
		multiple := ordinary
		if template == `{"records":@}` && contentType == jsonRecords {
			multiple = timesCounted
		}
		entries = append(entries, bodyEntry{contentType, multiple, listAt(template, "{}", `""`, `"1"`)})
	}
	return entries, true
}

// listsOf returns a template for each list in a schema, which stands at the @ of outer.
func (d openAPI) listsOf(s *jsonSchema, outer string) (templates []string) {
	s = cmp.Or(d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")], s)
	for _, alternative := range s.AnyOf {
		templates = append(templates, d.listsOf(alternative, outer)...)
	}
	if s.Items != nil {
		templates = append(append(templates, outer), d.listsOf(s.Items, strings.Replace(outer, "@", "[@]", 1))...)
	}
	for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
		templates = append(templates, d.listsOf(s.Properties[name], strings.Replace(outer, "@", "{"+strconv.Quote(name)+":@}", 1))...)
	}
	return templates
}
