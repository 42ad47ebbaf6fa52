package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/internal/web/nodeweb"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

const (
	binaryRecords = "Content-Type: application/vnd.kafka.binary.v2+json"
	jsonRecords   = "Content-Type: application/vnd.kafka.json.v2+json"
	stringRecords = "Content-Type: application/vnd.kafka.string.v2+json"
)

func (c *testCluster) createRESTTopic(name string, partitions int32) {
	c.t.Helper()
	must(c.t, c.kafka.Admin().CreateTopics(c.t.Context(), admin.NewTopic{Name: name, Partitions: partitions}))
	c.AwaitMetadata()
}

// storedRecords reads the first n records of a topic with the Kafka protocol.
func (c *testCluster) storedRecords(topic string, n int) (records []cluster.Record) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
	defer cancel()
	consumer := consume.New(c.kafka.Admin().Cluster(), consume.Options{Topics: []string{topic}})
	defer consumer.Close(ctx)
	for len(records) < n {
		more, err := consumer.Poll(ctx)
		must(c.t, err)
		records = append(records, more...)
	}
	return records
}

// expectValues fails unless the response is a list of records with these JSON values, separated by spaces.
func (r response) expectValues(t testing.TB, want string) {
	t.Helper()
	var records []struct{ Value json.RawMessage }
	var values []string
	err := json.Unmarshal([]byte(r.body), &records)
	for _, record := range records {
		values = append(values, string(record.Value))
	}
	if err != nil || r.status != 200 || strings.Join(values, " ") != want {
		t.Errorf("got %d %s\nwant the values %s", r.status, r.body, want)
	}
}

func TestProduceV2(t *testing.T) {
	//test:quick,race
	t.Parallel()
	c := startCluster(t, 1, "auto.create.topics.enable=false", "message.max.bytes=2000")
	n := c.nodes[0]
	c.createRESTTopic("letters", 1)
	n.do("", "POST /topics/letters", `{"records":[{"key":"aw==","value":"\/\/8=","headers":[{"key":"h","value":"dg=="},{"key":"h","value":null}]},{"key":"","value":null}]}`, binaryRecords).
		expect(t, 200, `{"offsets":[{"partition":0,"offset":0,"error_code":null,"error":null},{"partition":0,"offset":1,"error_code":null,"error":null}],"key_schema_id":null,"value_schema_id":null}`)
	n.do("", "POST /topics/letters/partitions/0", `{"records": [ {"value": {"id": 9007199254740993, "s": "<\"]}"}} ]}`, jsonRecords).expect(t, 200, `"offset":2`)
	var got []string
	for _, r := range c.storedRecords("letters", 3) {
		got = append(got, fmt.Sprintf("%q %v %q %v %q", r.Key, r.Key == nil, r.Value, r.Value == nil, r.Headers))
	}
	if want := `"k" false "\xff\xff" false [{"h" "v"} {"h" ""}]; "" false "" true []; "" true "{\"id\":9007199254740993,\"s\":\"<\\\"]}\"}" false []`; strings.Join(got, "; ") != want {
		t.Errorf("stored %s\nwant   %s", strings.Join(got, "; "), want)
	}

	for body, want := range map[string]string{
		`{"records":[{"value":"YQ=="},{"value":"not base64"}]}`: `42203,"message":"record 1: invalid value`,
		`{"records":[{"value":"YQ==","partition":1}]}`:          `40402,`,
		`{"records":[{"value":"YQ==","partition":-1}]}`:         `40402,`,
		`{"records":[{"valeu":"YQ=="}]}`:                        `422,"message":"record 0: unknown or repeated field \"valeu\"`,
		`{"records":[{"value":"YQ=="}],"value_schema_id":1}`:    `422,"message":"the binary format takes no value schema`,
		`{"records":[{"value":"YQ=="},]}`:                       `400,`,
		`{"records":[]}`:                                        `422,`,
		``:                                                      `422,`,
	} {
		if r := n.do("", "POST /topics/letters", body, binaryRecords); !strings.Contains(r.body, `{"error_code":`+want) {
			t.Errorf("%s: got %s, want %s", body, r.body, want)
		}
	}
	n.do("", "POST /topics/letters", `{"records":[{"value":1}]}`, "Content-Type: application/x-www-form-urlencoded").expect(t, 415, "application/vnd.kafka.FORMAT.v2+json")
	n.do("", "POST /topics/missing", `{"records":[{"value":1}]}`, jsonRecords).expect(t, 404, "40401")
	n.do("", "GET /topics/letters/partitions/0/offsets", "").expect(t, 200, `{"beginning_offset":0,"end_offset":3}`)
	n.do("", "POST /topics/letters", `{"records":[{"value":"`+strings.Repeat("x", 3000)+`"}]}`, stringRecords).expect(t, 200, `{"partition":null,"offset":null,"error_code":41303,`)

	// A pooled producer must use added partitions at once.
	n.do("", "POST /topics/letters", `{"records":[{"value":1}]}`, jsonRecords).expect(t, 200, `"offset":3`)
	must(t, c.kafka.Admin().AddPartitions(t.Context(), "letters", 7))
	c.AwaitMetadata()
	for _, key := range []string{"a", "b", "c"} {
		want := produce.JavaPartitioner(&cluster.Record{Key: []byte(`"` + key + `"`)}, 7)
		n.do("", "POST /topics/letters", `{"records":[{"key":"`+key+`"}]}`, jsonRecords).expect(t, 200, fmt.Sprintf(`"partition":%d,`, want))
	}

	n.do("", "GET /brokers", "").expect(t, 200, `{"brokers":[1]}`)
	n.do("", "GET /topics", "").expect(t, 200, `["letters"]`)
	n.do("", "GET /topics/letters", "").expect(t, 200, `"cleanup.policy":"delete"`)
	n.do("", "GET /topics/letters/partitions", "").expect(t, 200, `{"partition":6,`)
	n.do("", "GET /topics/letters/partitions/6", "").expect(t, 200, `{"partition":6,"leader":1,"replicas":[{"broker":1,"leader":true,"in_sync":true}]}`)
	n.do("", "GET /topics/letters/partitions/7", "").expect(t, 404, "40402")
}

func TestConsumerInstanceOnEveryNode(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, secured...)
	c.createRESTTopic("letters", 1)
	c.allow(admin.ACL{Resource: admin.ACLResourceGroup, Name: "castle", Principal: "User:*", Operation: admin.ACLOperationRead})
	c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: "letters", Principal: "User:olga", Operation: admin.ACLOperationAll})
	turn := 0
	do := func(request, body string, headers ...string) response { // Simulate a load balancer without session affinity.
		t.Helper()
		turn++
		return c.nodes[turn%3].do("olga", request, body, headers...)
	}
	const k = " /consumers/castle/instances/k"
	const partition = `{"partitions":[{"topic":"letters","partition":0}]}`
	do("POST /topics/letters", `{"records":[{"value":1},{"value":2},{"value":3},{"value":4}]}`, jsonRecords).expect(t, 200, `"offset":3`)
	config := `{"name":"k","format":"json","auto.offset.reset":"earliest","auto.commit.enable":"false"}`
	do("POST /consumers/castle", config).expect(t, 200, `{"instance_id":"k","base_uri":"`+c.nodes[turn%3].URL()+k[1:]+`"}`)
	for _, n := range c.nodes {
		do("POST /consumers/castle", config).expect(t, 409, "40902")
		n.do("hans", "GET"+k+"/records", "").expect(t, 404, "40403")
		n.do("admin", "DELETE"+k, "").expect(t, 404, "40403")
	}
	do("POST /consumers/castle", `{"format":"xml"}`).expect(t, 422, "42204")
	do("GET"+k+"/records", "").expect(t, 409, "40903")
	do("POST"+k+"/subscription", `{"topics":["secrets"]}`).expect(t, 403, "40301")
	do("POST"+k+"/subscription", `{"topics":["letters"]}`).expect(t, 204, "")
	do("GET"+k+"/subscription", "").expect(t, 200, `{"topics":["letters"]}`)
	do("GET"+k+"/records", "", "Accept: application/vnd.kafka.avro.v2+json").expect(t, 406, "40601")
	do("HEAD"+k+"/records", "").expect(t, 405, "")

	// The first poll has records although its timeout is too short to join a group.
	do("GET"+k+"/records?timeout=1&max_bytes=2", "").expectValues(t, "1 2")
	do("POST"+k+"/offsets", "").expect(t, 204, "")
	do("GET"+k+"/offsets", partition).expect(t, 200, `{"offsets":[{"topic":"letters","partition":0,"offset":2,"metadata":""}]}`)
	do("GET"+k+"/records?timeout=1", "").expectValues(t, "3 4")
	do("GET"+k+"/records?timeout=1", "").expect(t, 200, "[]")
	do("POST"+k+"/offsets", `{"offsets":[{"topic":"letters","partition":0,"offset":0,"metadata":"m"}]}`).expect(t, 204, "")
	do("GET"+k+"/offsets", partition).expect(t, 200, `"offset":1,"metadata":"m"`)
	do("POST"+k+"/offsets", partition).expect(t, 422, `unknown field \"partitions\"`)
	for _, path := range []string{"/offsets", "/offsets?async=true"} { // Only a synchronous commit can return the coordinator's error.
		do("POST"+k+path, `{"offsets":[{"topic":"letters","partition":9,"offset":0}]}`).expect(t, 404, "40402")
	}
	do("POST"+k+"/assignments", partition).expect(t, 409, "40903")

	do("DELETE"+k+"/subscription", "").expect(t, 204, "")
	do("POST"+k+"/assignments", partition).expect(t, 204, "")
	do("GET"+k+"/assignments", "").expect(t, 200, partition)
	do("GET"+k+"/records?timeout=1", "").expectValues(t, "2 3 4")
	do("POST"+k+"/positions", `{"offsets":[{"topic":"letters","partition":0,"offset":3}]}`).expect(t, 204, "")
	do("GET"+k+"/records?timeout=1", "").expectValues(t, "4")
	do("POST"+k+"/positions", `{"timestamps":[{"topic":"letters","partition":"0","timestamp":"1970-01-01T00:00:00Z"}]}`).expect(t, 204, "")
	do("GET"+k+"/records?timeout=1", "").expectValues(t, "1 2 3 4")
	do("POST"+k+"/positions", `{"timestamps":[{"topic":"letters","partition":0}]}`).expect(t, 422, "a timestamp")
	do("POST"+k+"/positions/beginning", partition).expect(t, 204, "")
	do("GET"+k+"/records?timeout=1&count=1", "").expectValues(t, "1")
	do("POST"+k+"/positions/end", partition).expect(t, 204, "")
	do("GET"+k+"/records?timeout=1", "").expect(t, 200, "[]")

	// A poll whose client has disconnected must not consume the next record, whichever node received the poll.
	for i, n := range c.nodes {
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		q, err := http.NewRequestWithContext(ctx, "GET", n.URL()+k[1:]+"/records?timeout=50000", nil)
		must(t, err)
		q.SetBasicAuth("olga", "secret")
		if _, err := http.DefaultClient.Do(q); err == nil {
			t.Error("the poll of an idle topic has returned")
		}
		cancel()
		do("GET"+k+"/subscription", "").expect(t, 200, "") // This request waits until the poll has ended.
		do("POST /topics/letters", fmt.Sprintf(`{"records":[{"value":%d}]}`, i), jsonRecords).expect(t, 200, "")
		do("GET"+k+"/records?timeout=50000", "").expectValues(t, fmt.Sprint(i))
	}
	do("DELETE"+k, "").expect(t, 204, "")
	do("DELETE"+k, "").expect(t, 404, "40403")

	// Auto-commit covers what was delivered, and not what max_bytes left out.
	do("POST /consumers/castle", `{"name":"k","format":"json"}`).expect(t, 200, "")
	do("POST"+k+"/subscription", `{"topic_pattern":"let.*"}`).expect(t, 204, "")
	do("GET"+k+"/records?max_bytes=1", "").expectValues(t, "2")
	do("DELETE"+k, "").expect(t, 204, "")

	// If its node stops, a consumer instance does not commit its last poll, because the client may not have received the
	// response.
	var created struct {
		ID string `json:"instance_id"`
	}
	must(t, json.Unmarshal([]byte(c.nodes[2].do("olga", "POST /consumers/castle", `{"format":"json"}`).body), &created))
	generated := " /consumers/castle/instances/" + created.ID
	do("POST"+generated+"/subscription", `{"topic_pattern":"let.*"}`).expect(t, 204, "")
	do("GET"+generated+"/records?count=1", "").expectValues(t, "3")
	do("GET"+generated+"/subscription", "").expect(t, 200, `{"topics":["letters"]}`)
	do("GET"+generated+"/records?count=1", "").expectValues(t, "4")
	c.nodes[2].Stop()
	committed, err := c.kafka.Admin().Committed(t.Context(), "castle", false)
	if got := committed[model.Partition{Topic: "letters"}]; err != nil || got != 3 {
		t.Errorf("committed offset %d, %v; want 3", got, err)
	}
}

func TestConsumerLimits(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, "http.api.max.consumers=1", "http.api.consumer.idle.timeout.ms=100").nodes[0]
	n.do("", "POST /topics/created", `{"records":[{"value":1}]}`, jsonRecords).expect(t, 200, `"offset":0`)
	n.do("", "POST /consumers/g", `{"name":"idle"}`).expect(t, 200, "")
	var stream *eventReader
	eventually.True(t, testTimeout, "the idle instance has made room", func() bool {
		stream = n.openEvents("", "/topics/created/events")
		return stream.status == 200
	})
	n.do("", "GET /consumers/g/instances/idle/subscription", "").expect(t, 404, "40403")
	n.do("", "POST /consumers/g", "").expect(t, 429, "http.api.max.consumers")
	stream.close()
	eventually.True(t, testTimeout, "the stream has made room", func() bool { return n.do("", "POST /consumers/g", "").status == 200 })
}

// Over plain HTTP beyond loopback, browsers send no Sec-Fetch headers, and a page can suppress the Referer.
func TestOtherSitesCannotPollAnInstance(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	const instance, browser = " /consumers/g/instances/k", "User-Agent: Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0"
	n.do("", "POST /topics/letters", `{"records":[{"value":1}]}`, jsonRecords).expect(t, 200, `"offset":0`)
	n.do("", "POST /consumers/g", `{"name":"k","auto.offset.reset":"earliest"}`).expect(t, 200, "")
	n.do("", "POST"+instance+"/subscription", `{"topics":["letters"]}`).expect(t, 204, "")
	for _, headers := range [][]string{{browser}, {browser, "Referer: http://example.com/"}, {"Origin: http://example.com"}, {"Origin: null"}} {
		n.do("", "GET"+instance+"/records", "", headers...).expect(t, 403, "cross-origin")
	}
	for _, proof := range []string{"Referer: " + n.URL() + "/page", "X-Requested-With: fetch", "Sec-Fetch-Site: same-origin"} {
		n.do("", "GET"+instance+"/subscription", "", browser, proof).expect(t, 200, "letters")
	}
	n.do("", "GET"+instance+"/records", "").expect(t, 200, `"offset":0`)
}

type eventReader struct {
	status int
	lines  *bufio.Scanner
	close  func()
}

func (n *testNode) openEvents(lastEventID, path string) *eventReader {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), testTimeout)
	n.t.Cleanup(cancel)
	q, err := http.NewRequestWithContext(ctx, "GET", n.URL()+path, nil)
	must(n.t, err)
	q.Header.Set("Last-Event-ID", lastEventID)
	r, err := http.DefaultClient.Do(q)
	must(n.t, err)
	if r.StatusCode != 200 {
		r.Body.Close()
	}
	return &eventReader{r.StatusCode, bufio.NewScanner(r.Body), cancel}
}

// expect reads one event, joins its lines with "|", and checks that the result starts with prefix.
func (e *eventReader) expect(t testing.TB, prefix string) {
	t.Helper()
	var lines []string
	for e.lines.Scan() && (e.lines.Text() != "" || lines == nil) {
		if line := e.lines.Text(); line != "" && line[0] != ':' {
			lines = append(lines, line)
		}
	}
	if got := strings.Join(lines, "|"); !strings.HasPrefix(got, prefix) {
		t.Errorf("got the event %s\nwant %s", got, prefix)
	}
}

func TestReadWithoutInstance(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createRESTTopic("letters", 2)
	send := func(partition int, records string) {
		t.Helper()
		n.do("", fmt.Sprint("POST /topics/letters/partitions/", partition), `{"records":[`+records+`]}`, stringRecords).expect(t, 200, "")
	}
	send(0, `{"key":"k","value":"{\n\"a\": 1}","headers":[{"key":"h","value":"dg=="}]},{"value":"2"},{"value":"text"}`)

	const read = "GET /topics/letters/partitions/0/records"
	n.do("", read+"?count=1", "").expect(t, 200, `"headers":[{"key":"h","value":"dg=="}]`).expectValues(t, `"ewoiYSI6IDF9"`)
	n.do("", read+"?offset=1", "", "Accept: application/vnd.kafka.string.v2+json").expectValues(t, `"2" "text"`)
	n.do("", read+"?format=json&key_format=string", "").expectValues(t, `{"a":1} 2`)
	n.do("", read+"?format=json&offset=2", "").expect(t, 422, "the value at offset 2 of letters-0 cannot be read as json")
	n.do("", read+"?offset=3", "").expect(t, 200, "[]")
	n.do("", read+"?offset=4", "").expect(t, 416, "begins at 0 and ends at 3")

	const events = "/topics/letters/events?format=json&key_format=string"
	live := n.openEvents("", events)
	live.expect(t, "id: 3,0")
	all := n.openEvents("", events+"&from=earliest")
	all.expect(t, "id: 0,0")
	all.expect(t, `id: 1,0|data: {"topic":"letters","key":"k","value":{"a":1},"partition":0,"offset":0,"timestamp":`)
	all.close()
	resumed := n.openEvents("1,0", events)
	resumed.expect(t, "id: 1,0")
	resumed.expect(t, `id: 2,0|data: {"topic":"letters","key":null,"value":2,`)
	resumed.expect(t, `id: 3,0|event: undecodable|data: {"error_code":42206,`)
	send(1, `{"value":"true"}`)
	for _, stream := range []*eventReader{live, resumed} {
		stream.expect(t, `id: 3,1|data: {"topic":"letters","key":null,"value":true,"partition":1,`)
	}
	n.do("", "GET "+events, "", "Last-Event-ID: 1,2,3").expect(t, 400, "Last-Event-ID")
	n.do("", "GET "+events, "", "Last-Event-ID: -1").expect(t, 400, "Last-Event-ID")

	n.Stop()
	for live.lines.Scan() {
	}
	if err := live.lines.Err(); err != nil {
		t.Errorf("the stream did not end cleanly at shutdown: %v", err)
	}
}

func TestResumedEventStreamSaysWhatItSkips(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	must(t, c.kafka.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Partitions: 1}))
	for range 5 {
		must(t, c.kafka.Produce(t.Context(), cluster.Record{Topic: "letters"}))
	}
	_, err := c.kafka.Admin().DeleteRecords(t.Context(), map[model.Partition]model.Offset{{Topic: "letters"}: 4})
	must(t, err)

	const events, lastRecord = "/topics/letters/events", `id: 5|data: {"topic":"letters"`
	for _, id := range []string{"1", "9"} {
		stream := n.openEvents(id, events)
		stream.expect(t, "id: "+id)
		stream.expect(t, `id: 4|event: skipped|data: {"partition":0,"offset":`+id+`,"next_offset":4}`)
		stream.expect(t, lastRecord)
		stream.close()
	}

	whole := n.openEvents("4", events)
	whole.expect(t, "id: 4")
	whole.expect(t, lastRecord)
	whole.close()
}

// The records of a poll are returned again if the node that forwards the poll is killed or stopped.
func TestConsumerSkipsNothingWhenTheForwardingNodeStops(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 2)
	host, forwarder := c.nodes[0], c.nodes[1]
	must(t, c.kafka.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "letters", Placed: [][]model.NodeID{{1}}}))
	c.AwaitMetadata()
	var created struct {
		ID string `json:"instance_id"`
	}
	config := `{"format":"json","auto.offset.reset":"earliest","auto.commit.enable":"false"}`
	must(t, json.Unmarshal([]byte(host.do("", "POST /consumers/castle", config).body), &created))
	instance := "/consumers/castle/instances/" + created.ID
	poll := instance + "/records?timeout=50000"
	produce := func(value string) {
		host.do("", "POST /topics/letters", `{"records":[{"value":`+value+`}]}`, jsonRecords).expect(t, 200, "")
	}
	host.do("", "POST "+instance+"/assignments", `{"partitions":[{"topic":"letters","partition":0}]}`).expect(t, 204, "")
	produce("1")
	forwarder.do("", "GET "+poll, "").expectValues(t, "1")

	// This route forwards a poll as the proxy does, and then says no more, like a node that was killed.
	g, err := nodeweb.Of(forwarder).Gateway()
	must(t, err)
	g.Handle("GET /killed", func(w http.ResponseWriter, r *http.Request, caller *gateway.Caller) error {
		q, err := http.NewRequestWithContext(r.Context(), "GET", host.URL()+poll, nil)
		if err != nil {
			return err
		}
		q.Header.Set("Barnabas-Forward-Id", "lost")
		q.Header.Set("Barnabas-Will-Confirm", "true")
		return caller.Forward(w, q, nil, 1)
	})
	produce("2")
	forwarder.do("", "GET /killed", "").expectValues(t, "2")
	host.do("", "GET "+poll, "").expectValues(t, "2")

	q, err := http.NewRequestWithContext(t.Context(), "GET", forwarder.URL()+poll, nil)
	must(t, err)
	var polling sync.WaitGroup
	polling.Go(func() {
		if r, err := http.DefaultClient.Do(q); err == nil {
			r.Body.Close()
		}
	})
	time.Sleep(200 * time.Millisecond) // The poll reaches the host.
	forwarder.Stop()
	polling.Wait()
	produce("3")
	host.do("", "GET "+poll, "").expectValues(t, "3")
}

func TestDialects(t *testing.T) {
	t.Parallel()
	f := func(dialect, storedKey, fieldName, defaults, unknownTopic string, extraFieldStatus int) {
		c := startCluster(t, 1, "http.api.dialect="+dialect)
		n := c.nodes[0]
		topics := " /v3/clusters/" + n.ClusterID() + "/topics"
		produce := func(format, body string) response {
			n.do("", "POST"+topics+"/", `{"topic_name":"`+format+`","replicas_assignments":{"0":[1]}}`).expect(t, 201, "")
			return n.do("", "POST /topics/"+format, body, "Content-Type: application/vnd.kafka."+format+".v2+json")
		}
		consume := func(format string) response { return n.pollFirstPartition(format, format) }
		produce("json", `{"records":[{"key":"M\u00fcller","value":1,"partition":"0"}]}`).expect(t, 200, "")
		consume("json").expect(t, 200, storedKey)
		produce("protobuf", `{"value_schema":"message A { optional string first_name = 1; optional int32 n = 2 [default = 7]; }","records":[{"value":{"first_name":"K"}}]}`).
			expect(t, 200, "")
		consume("protobuf").expect(t, 200, fieldName)
		const withDefault = `"{\"properties\":{\"n\":{\"default\":7}}}"`
		produce("jsonschema", `{"key_schema":`+withDefault+`,"value_schema":`+withDefault+`,"records":[{"key":{},"value":{}}]}`).expect(t, 200, "")
		consume("jsonschema").expect(t, 200, `"key":{},"value":`+defaults)
		produce("avro", `{"value_schema":"{\"type\":\"record\",\"name\":\"A\",\"fields\":[]}","records":[{"value":{"extra":1}}]}`).
			expect(t, extraFieldStatus, "")
		n.do("", "GET"+topics+"/missing", "").expect(t, 404, unknownTopic)
		n.do("", "GET /topics/missing", "").expect(t, 404, unknownTopic)
	}
	f("barnabas", `"M\u00fcller"`, `{"first_name":"K"}`, `{}`, "40401", 422)
	f("confluent", `"Müller"`, `{"firstName":"K","n":7}`, `{"n":7}`, "40403", 200)
	f("auto", `"Müller"`, `{"firstName":"K","n":7}`, `{"n":7}`, "40403", 200)
}
