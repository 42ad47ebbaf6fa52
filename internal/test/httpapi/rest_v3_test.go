package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/jsonschema-go/jsonschema"

	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
	"github.com/barnabas-log/barnabas/model"
)

// documentedAPI checks requests and responses against the OpenAPI document that a node serves.
type documentedAPI struct {
	t          *testing.T
	node       *testNode
	operations map[string]documentedOperation // Keyed by route pattern.
	router     *http.ServeMux
	schemas    json.RawMessage
	resolved   map[string]*jsonschema.Resolved // Keyed by the text of the schema.
	succeeded  map[string]bool
}

type documentedOperation struct {
	Parameters  []struct{ Name, In string }
	RequestBody documentedBody
	Responses   map[string]documentedBody
}

type documentedBody struct {
	Content map[string]struct{ Schema json.RawMessage }
}

func loadOpenAPI(t *testing.T, n *testNode) *documentedAPI {
	var document struct {
		Paths      map[string]map[string]documentedOperation
		Components struct{ Schemas json.RawMessage }
	}
	text := n.do("admin", "GET /openapi.json", "").expect(t, 200, `"openapi":"3.1.0"`).body
	must(t, json.Unmarshal([]byte(strings.ReplaceAll(text, "#/components/schemas/", "#/$defs/")), &document))
	api := &documentedAPI{
		t: t, node: n, operations: map[string]documentedOperation{}, router: http.NewServeMux(), schemas: document.Components.Schemas,
		resolved: map[string]*jsonschema.Resolved{}, succeeded: map[string]bool{},
	}
	for path, methods := range document.Paths {
		for method, operation := range methods {
			pattern := strings.ToUpper(method) + " " + path
			api.operations[pattern] = operation
			api.router.Handle(pattern, http.NotFoundHandler())
		}
	}
	return api
}

// resolve remembers its results, because it must parse all of the document's schemas for each one.
func (api *documentedAPI) resolve(schema json.RawMessage) *jsonschema.Resolved {
	if known := api.resolved[string(schema)]; known != nil {
		return known
	}
	var s jsonschema.Schema
	must(api.t, json.Unmarshal(fmt.Appendf(nil, `{"allOf":[%s],"$defs":%s}`, schema, api.schemas), &s))
	resolved, err := s.Resolve(nil)
	must(api.t, err)
	api.resolved[string(schema)] = resolved
	return resolved
}

func (api *documentedAPI) validate(schema json.RawMessage, text string) error {
	var value any
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return err
	}
	return api.resolve(schema).Validate(value)
}

// do sends a request as a super user, and checks the status and a part of the response.
func (api *documentedAPI) do(request, body string, status int, text string, headers ...string) response {
	t := api.t
	t.Helper()
	r := api.node.do("admin", request, body, headers...).expect(t, status, text)
	method, path, _ := strings.Cut(request, " ")
	q, err := http.NewRequest(method, path, nil)
	must(t, err)
	_, pattern := api.router.Handler(q)
	operation := api.operations[pattern]
	documented, ok := operation.Responses[fmt.Sprint(r.status)]
	if !ok {
		documented, ok = operation.Responses[fmt.Sprint(r.status/100, "XX")]
	}
	content, hasBody := documented.Content[r.header.Get("Content-Type")]
	if !ok || hasBody != (r.body != "") || !hasBody && documented.Content != nil {
		t.Errorf("%s: the status %d with the type %q is not documented", request, r.status, r.header.Get("Content-Type"))
	} else if hasBody {
		if err := api.validate(content.Schema, r.body); err != nil {
			t.Errorf("%s: the response does not match the document: %v", request, err)
		}
	}
	if r.status >= 300 {
		return r
	}
	api.succeeded[pattern] = true
	for name := range q.URL.Query() {
		if !slices.Contains(operation.Parameters, struct{ Name, In string }{name, "query"}) {
			t.Errorf("%s: the parameter %s is not documented", request, name)
		}
	}
	for _, content := range operation.RequestBody.Content {
		if err := api.validate(content.Schema, body); body != "" && err != nil {
			t.Errorf("%s: the request does not match the document: %v", request, err)
		}
	}
	return r
}

// await repeats a request until the node has applied a change.
func (api *documentedAPI) await(request, text string) {
	api.t.Helper()
	eventually.True(api.t, testTimeout, request+" has "+text, func() bool { return strings.Contains(api.node.do("admin", request, "").body, text) })
	api.do(request, "", 200, text)
}

// TestEveryOperationMatchesOpenAPI is also the functional test of v3.
func TestEveryOperationMatchesOpenAPI(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	c := startCluster(t, 3, secured...)
	n := c.nodes[1]
	api := loadOpenAPI(t, n)
	v3 := " /v3/clusters/" + n.ClusterID()
	api.do("GET /openapi.json", "", 200, "")
	api.do("GET /v3/clusters", "", 200, `"kind":"KafkaClusterList"`)
	api.do("GET"+v3, "", 200, `"topics":{"related":"`+n.URL()+v3[1:]+`/topics"}`)
	api.do("GET /v3/clusters/other/topics", "", 404, n.ClusterID())
	api.do("GET"+v3+"/brokers", "", 200, `"broker_id":3,"host":"127.0.0.1"`)
	api.do("GET"+v3+"/brokers/3", "", 200, `"resource_name":"crn:///kafka=`+n.ClusterID()+`/broker=3"`)
	api.do("GET"+v3+"/brokers/4", "", 404, "no live broker")
	checkV3Topics(api, v3)
	checkV3Configs(api, v3)
	checkV3ACLs(api, v3)
	checkRecordsAndGroups(api, v3)
	checkShareGroups(api)

	// A reassignment to a broker that is down stays in progress.
	api.do("POST"+v3+"/topics", `{"topic_name":"moving","replicas_assignments":[{"partition_id":0,"broker_ids":[1]}]}`, 201, "")
	api.do("GET"+v3+"/topics/moving/partitions/0/reassignment", "", 404, "not being reassigned")
	c.nodes[2].Stop()
	must(t, c.kafka.Admin().Reassign(t.Context(), map[model.Partition][]model.NodeID{{Topic: "moving"}: {3}}))
	for _, path := range []string{"-/partitions/-", "moving/partitions/-", "moving/partitions/0"} {
		api.await("GET"+v3+"/topics/"+path+"/reassignment", `"adding_replicas":[3],"removing_replicas":[1]`)
	}
	api.do("GET"+v3+"/topics/letters/partitions/-/reassignment", "", 200, `"data":[]`)

	api.succeeded["GET /topics/{topic}/events"] = true // This stream never ends, so TestReadWithoutInstance covers it instead.
	g, err := nodeweb.Of(n).Gateway()
	must(t, err)
	for _, pattern := range g.Patterns() {
		_, path, _ := strings.Cut(pattern, " ")
		if slices.Contains([]string{"brokers", "topics", "consumers", "share-groups", "v3", "openapi.json"}, strings.Split(path, "/")[1]) && !api.succeeded[pattern] {
			t.Errorf("%s is not documented, or no request to it has succeeded", pattern)
		}
	}
	for pattern := range api.operations {
		if !slices.Contains(g.Patterns(), pattern) {
			t.Errorf("%s is documented but not served", pattern)
		}
	}
}

func checkV3Topics(api *documentedAPI, v3 string) {
	topics := v3 + "/topics"
	api.do("POST"+topics, `{"topic_name":"letters","validate_only":true}`, 200, `"topic_name":"letters"`)
	api.do("GET"+topics+"/letters", "", 404, "40403")
	const letters = `{"topic_name":"letters","replicas_assignments":[{"partition_id":0,"broker_ids":[1,2]}],"configs":[{"name":"retention.ms","value":"5000000"}]}`
	api.do("POST"+topics, letters, 201, `"replication_factor":2,"partitions_count":1`)
	api.do("POST"+topics, letters, 400, "40002")
	api.do("POST"+topics, `{"topic_name":"x","replicas_assignments":[{"partition_id":1,"broker_ids":[1]}]}`, 422, "partition_id")
	api.do("POST"+topics, `{"topic_name":"x","partitions_count":"two"}`, 422, "partitions_count")
	api.do("PATCH"+topics+"/letters", `{"partitions_count":2}`, 200, `"partitions_count":2`)
	api.do("PATCH"+topics+"/letters", `{"partitions_count":1}`, 400, "40002")
	api.do("GET"+topics, "", 200, `"authorized_operations":[]`)
	api.do("GET"+topics+"/letters?include_authorized_operations=true", "", 200, `"authorized_operations":["READ","WRITE",`)
	api.do("GET"+topics+"/letters/partitions", "", 200, `"partition_id":1`)
	api.do("GET"+topics+"/letters/partitions/0", "", 200, `/partitions/0/replicas/1"}`)
	api.do("GET"+topics+"/letters/partitions/0/replicas", "", 200, `"broker_id":2,"is_leader":false,"is_in_sync":true`)
	api.do("GET"+topics+"/letters/partitions/0/replicas/1", "", 200, `"is_leader":true`)
	api.do("GET"+topics+"/letters/partitions/0/replicas/3", "", 404, "no replica")
	api.do("GET"+v3+"/brokers/2/partition-replicas", "", 200, `"topic_name":"letters","partition_id":0,"broker_id":2`)
	api.do("POST"+topics, `{"topic_name":"brief","partitions_count":3,"replication_factor":1}`, 201, `"replication_factor":1,"partitions_count":3`)
	api.do("DELETE"+topics+"/brief", "", 204, "")
	api.do("DELETE"+topics+"/brief", "", 404, "40403")
}

func checkV3Configs(api *documentedAPI, v3 string) {
	api.do("GET"+v3+"/topics/letters/configs/retention.ms", "", 200, `"value":"5000000","is_default":false`)
	api.do("GET"+v3+"/topics/missing/configs", "", 404, "40403")
	for _, scope := range [][3]string{
		{"/topics/letters/configs", "max.message.bytes", "DYNAMIC_TOPIC_CONFIG"},
		{"/brokers/3/configs", "message.max.bytes", "DYNAMIC_BROKER_CONFIG"},
		{"/broker-configs", "message.max.bytes", "DYNAMIC_DEFAULT_BROKER_CONFIG"},
	} {
		path, name := v3+scope[0], scope[1]
		api.do("PUT"+path+"/"+name, `{"value":"500001"}`, 204, "")
		api.await("GET"+path+"/"+name, `"value":"500001","is_default":false,"is_read_only":false,"is_sensitive":false,"source":"`+scope[2]+`"`)
		api.do("POST"+path+":alter", `{"data":[{"name":"`+name+`","value":500002}]}`, 204, "")
		api.do("POST"+path+":alter", `{"data":[{"name":"`+name+`","operation":"DELETE"}],"validate_only":true}`, 204, "")
		api.await("GET"+path, `"value":"500002"`)
		api.do("PUT"+path+"/"+name, `{"value":"large"}`, 400, "40002")
		api.do("GET"+path+"/no.such.setting", "", 404, "no.such.setting")
		api.do("DELETE"+path+"/"+name, "", 204, "")
		eventually.True(api.t, testTimeout, "the setting is reset", func() bool { return !strings.Contains(api.node.do("admin", "GET"+path, "").body, "500002") })
	}
}

func checkV3ACLs(api *documentedAPI, v3 string) {
	const prefixed = `"resource_type":"TOPIC","resource_name":"let","pattern_type":"PREFIXED","principal":"User:olga","host":"*","operation":"READ","permission":"ALLOW"`
	denied := strings.NewReplacer("olga", "hans", "ALLOW", "DENY", "PREFIXED", "LITERAL").Replace(prefixed)
	api.do("POST"+v3+"/acls", "{"+prefixed+"}", 201, "")
	api.do("POST"+v3+"/acls:batch", `{"data":[{`+denied+`}]}`, 201, "")
	api.do("POST"+v3+"/acls", "{"+strings.Replace(prefixed, "ALLOW", "ANY", 1)+"}", 400, "only for filters")
	api.await("GET"+v3+"/acls?principal=User:hans", denied)
	if r := api.do("GET"+v3+"/acls?resource_name=letters&pattern_type=MATCH", "", 200, prefixed); strings.Contains(r.body, "hans") {
		api.t.Errorf("the filter is ignored: %s", r.body)
	}
	api.do("DELETE"+v3+"/acls", "", 400, "resource_type must be one of")
	api.do("DELETE"+v3+"/acls?resource_type=ANY&pattern_type=ANY&operation=ANY&permission=DENY", "", 200, denied+"}]}")
	api.do("GET"+v3+"/acls", "", 200, prefixed)
}

func checkRecordsAndGroups(api *documentedAPI, v3 string) {
	const k, partitions = " /consumers/castle/instances/k", `{"partitions":[{"topic":"letters","partition":0}]}`
	for _, path := range []string{"/brokers", "/topics", "/topics/letters", "/topics/letters/partitions", "/topics/letters/partitions/0", "/topics/letters/partitions/0/offsets"} {
		api.do("GET "+path, "", 200, "")
	}
	api.do("POST /topics/letters", `{"records":[{"key":"a","value":1,"partition":0,"headers":[{"key":"h","value":"dg=="}]}]}`, 200, `"offset":0`, jsonRecords)
	api.do("POST /topics/letters/partitions/0", `{"records":[{"value":2}]}`, 200, `"offset":1`, jsonRecords)
	api.do("POST"+v3+"/topics/letters/records", `{"partition_id":0,"value":{"type":"JSON","data":3}}`, 200, `"offset":2`)
	api.do("GET"+v3+"/topics/letters/partitions/0/offset", "", 200, `"earliest_offset":0,"latest_offset":3`)
	api.do("GET /topics/letters/partitions/0/records?offset=0&format=json", "", 200, `"value":3`)
	api.do("POST /consumers/castle", `{"name":"k","auto.offset.reset":"earliest","auto.commit.enable":false}`, 200, "")
	api.do("POST"+k+"/assignments", partitions, 204, "")
	api.do("GET"+k+"/assignments", "", 200, "")
	api.do("POST"+k+"/positions", `{"offsets":[{"topic":"letters","partition":0,"offset":1}]}`, 204, "")
	api.do("POST"+k+"/positions/beginning", partitions, 204, "")
	api.do("POST"+k+"/positions/end", partitions, 204, "")
	api.do("DELETE"+k+"/subscription", "", 204, "")
	api.do("POST"+k+"/subscription", `{"topics":["letters"]}`, 204, "")
	api.do("GET"+k+"/subscription", "", 200, "")
	api.do("GET"+k+"/records?count=1&timeout=30000", "", 200, `"offset":0`)
	api.do("POST"+k+"/offsets", `{"offsets":[{"topic":"letters","partition":0,"offset":0}]}`, 204, "")
	api.do("GET"+k+"/offsets", partitions, 200, `"offset":1`)

	group := "GET" + v3 + "/consumer-groups/castle"
	api.await("GET"+v3+"/consumer-groups", `"consumer_group_id":"castle","is_simple":false`)
	api.await(group, `"state":"STABLE"`)
	api.do(group+"-missing", "", 404, "")
	var members struct {
		Data []struct {
			ID string `json:"consumer_id"`
		}
	}
	must(api.t, json.Unmarshal([]byte(api.do(group+"/consumers", "", 200, `"client_id":"barnabas-http"`).body), &members))
	member := group + "/consumers/" + members.Data[0].ID
	api.do(member, "", 200, `"instance_id":null`)
	api.do(member+"/assignments", "", 200, `"partition_id":1`)
	api.do(member+"/assignments/letters/partitions/0", "", 200, `/castle/lags/letters/partitions/0"`)
	api.do(group+"/lags", "", 200, `"current_offset":1,"log_end_offset":3,"lag":2,"consumer_id":"`+members.Data[0].ID)
	api.do(group+"/lags/letters/partitions/0", "", 200, `"lag":2`)
	api.do(group+"/lags/letters/partitions/1", "", 200, `"current_offset":-1`) // It is assigned, and has no commit yet.
	api.do(group+"/lags/letters/partitions/7", "", 404, "no committed offset")
	api.do(group+"/lag-summary", "", 200, `"max_lag_partition_id":0,"max_lag":2,"total_lag":2`)
	api.do("DELETE"+k, "", 204, "")
}

func TestStreamingProduce(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 1, "http.api.max.body.bytes=100000", "log.retention.ms=-1") // The first record is years old.
	n := c.nodes[0]
	c.createRESTTopic("letters", 1)
	path := "/v3/clusters/" + n.ClusterID() + "/topics/letters/records"
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	body, sender := io.Pipe()
	defer sender.Close()
	q, err := http.NewRequestWithContext(ctx, "POST", n.URL()+path, body)
	must(t, err)
	go fmt.Fprintln(sender, `{"key":{"type":"STRING","data":"k"},"value":{"type":"JSON","data":{"n": 9007199254740993}},"headers":[{"name":"h","value":"dg=="}],"timestamp":"2021-02-05T19:14:42Z"}`)
	r, err := http.DefaultClient.Do(q)
	must(t, err)
	defer r.Body.Close()
	results := bufio.NewScanner(r.Body)
	expect := func(text string) {
		t.Helper()
		if !results.Scan() || !strings.Contains(results.Text(), text) {
			t.Fatalf("got %s, %v; want %s", results.Text(), results.Err(), text)
		}
	}
	// Each result arrives while the request is still open, and a rejected record does not end the stream.
	expect(`"partition_id":0,"offset":0,"timestamp":"2021-02-05T19:14:42Z","key":{"size":1,"type":"STRING"},"value":{"size":22,"type":"JSON"}}`)
	fmt.Fprint(sender, `{"value":{"type":"BINARY","data":"?"}}{"partition_id":5} {"value":{"type":"BINARY","schema_id":1,"data":""}}`)
	expect(`{"error_code":42203,`)
	expect(`{"error_code":40402,`)
	expect("takes no schema")

	// The body limit applies to each record.
	large := func(size int) string {
		return `{"value":{"type":"STRING","data":"` + strings.Repeat("x", size) + "\"}}\n"
	}
	go fmt.Fprint(sender, strings.Repeat(large(60_000)+large(1), 3)+large(150_000))
	for offset := 1; offset <= 6; offset++ {
		expect(fmt.Sprintf(`"offset":%d,`, offset))
	}
	expect(`{"error_code":41301,`)

	stored := c.storedRecords("letters", 7)
	if got := fmt.Sprintf("%s %s %q %d %d", stored[0].Key, stored[0].Value, stored[0].Headers, stored[0].Timestamp.Unix(), len(stored[5].Value)); got != `k {"n":9007199254740993} [{"h" "v"}] 1612552482 60000` {
		t.Errorf("stored %s", got)
	}
	n.do("", "POST "+path, "").expect(t, 422, "at least one record")
	n.do("", "POST "+path, "{").expect(t, 400, "cannot read the next record")
	n.do("", "POST "+path, "{} ]").expect(t, 200, "\n"+`{"error_code":400,`)
}

func TestSchemaFormats(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	for i, f := range []struct{ name, schema, value, invalid, stored string }{
		{"avro", `{"type":"record","name":"L","fields":[{"name":"to","type":["null","string"]}]}`, `{"to":{"string":"K"}}`, `{"to":{"int":1}}`, "\x02\x02K"},
		{"protobuf", `syntax = "proto3"; message L { string to = 1; }`, `{"to":"K"}`, `{"to":1}`, "\x00\x0a\x01K"},
		{"jsonschema", `{"type":"object","properties":{"to":{"type":"string"}}}`, `{"to":"K"}`, `{"to":1}`, `{"to":"K"}`},
	} {
		id, topic, mediaType := i+1, "POST /topics/"+f.name, "application/vnd.kafka."+f.name+".v2+json"
		contentType, records := "Content-Type: "+mediaType, `"records":[{"value":`+f.value+`}]}`
		n.do("", topic, fmt.Sprintf(`{"value_schema":%q,%s`, f.schema, records), contentType).expect(t, 200, fmt.Sprintf(`"key_schema_id":null,"value_schema_id":%d}`, id))
		n.do("", topic, fmt.Sprintf(`{"value_schema_id":%d,%s`, id, records), contentType).expect(t, 200, `"offset":1`)
		n.do("", topic, "{"+records, contentType).expect(t, 422, "42202")
		n.do("", topic, `{"records":[{"key":1}]}`, contentType).expect(t, 422, "42201")
		n.do("", topic, `{"value_schema":"{",`+records, contentType).expect(t, 422, "42205")
		n.do("", topic, `{"value_schema_id":99,`+records, contentType).expect(t, 422, "42205")
		n.do("", topic, fmt.Sprintf(`{"value_schema_id":%d,"records":[{"value":%s}]}`, id, f.invalid), contentType).expect(t, 422, "42203")
		for _, choice := range []string{"", `"schema_version":1,`, fmt.Sprintf(`"schema_id":%d,`, id), fmt.Sprintf(`"type":%q,"schema":%q,`, f.name, f.schema)} {
			n.do("", "POST /v3/clusters/"+n.ClusterID()+"/topics/"+f.name+"/records", `{"value":{`+choice+`"data":`+f.value+`}}`).
				expect(t, 200, fmt.Sprintf(`"type":%q,"subject":"%s-value","schema_id":%d`, strings.ToUpper(f.name), f.name, id))
		}
		for _, r := range c.storedRecords(f.name, 6) {
			if want := "\x00\x00\x00\x00" + string(rune(id)) + f.stored; string(r.Value) != want {
				t.Errorf("%s: stored %q, want %q", f.name, r.Value, want)
			}
		}
		instance := " /consumers/" + f.name + "/instances/k"
		n.do("", "POST /consumers/"+f.name, `{"name":"k","auto.offset.reset":"earliest","format":"`+f.name+`"}`).expect(t, 200, "")
		n.do("", "POST"+instance+"/subscription", `{"topics":["`+f.name+`"]}`).expect(t, 204, "")
		n.do("", "GET"+instance+"/records?count=1&timeout=30000", "", "Accept: "+mediaType).expectValues(t, f.value)
	}
	n.do("", "POST /topics/avro", `{"value_schema_id":2,"records":[{"value":{}}]}`, "Content-Type: application/vnd.kafka.avro.v2+json").expect(t, 422, "has the format protobuf")
}
