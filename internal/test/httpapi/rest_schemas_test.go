package httpapi_test

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

func TestCommandsGiveAJSONKeyTheBytesOfTheProxy(t *testing.T) {
	t.Parallel()
	const key = `"M\u00fcller 😀"`
	for dialect, want := range map[string]string{"barnabas": key, "confluent": `"Müller \uD83D\uDE00"`} {
		n := startCluster(t, 1, "http.api.dialect="+dialect).nodes[0]
		n.do("", "POST /topics/t", `{"key_schema":"{}","records":[{"key":`+key+`,"partition":0}]}`, "Content-Type: application/vnd.kafka.jsonschema.v2+json").
			expect(t, 200, "")
		registry, err := serde.New("http://"+n.HTTPAddr().String(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		encode, err := registry.Encoder(t.Context(), "t-key", serde.Standard)
		if err != nil {
			t.Fatal(err)
		}
		got, err := encode([]byte(key))
		if err != nil || string(got) != "\x00\x00\x00\x00\x01"+want {
			t.Errorf("%s: got %q, %v; want %s", dialect, got, err, want)
		}
		n.pollFirstPartition("t", "binary").expect(t, 200, base64.StdEncoding.EncodeToString(got))
	}
}

func TestNumberingOfNestedMessagesIsExplained(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1).nodes[0]
	event := func(tags string) string {
		return `{"schemaType":"PROTOBUF","schema":"syntax = 'proto3'; message Event { ` + tags +
			` message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } }"}`
	}
	n.do("", "POST /subjects/t-value/versions", event(`map<string, string> tags = 1;`)).expect(t, 200, `"id":1`)
	derived := event(`repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; }`)
	n.do("", "POST /subjects/t-value", derived).expect(t, 404, "version 1 has the same declarations")
	n.do("", "POST /subjects/t-value", event("")).expect(t, 404, `"Schema not found"`)
	n.do("", "POST /subjects/t-value/versions", derived).expect(t, 200, `"id":2`)
	n.do("", "POST /subjects/t-value", derived).expect(t, 200, `"id":2`)

	value := base64.StdEncoding.EncodeToString([]byte{0, 0, 0, 0, 1, 4, 0, 2, 8, 7})
	n.do("", "POST /topics/t", `{"records":[{"value":"`+value+`","partition":0}]}`, "Content-Type: application/vnd.kafka.binary.v2+json").expect(t, 200, "")
	n.pollFirstPartition("t", "protobuf").expect(t, 200, `{"refunded":7}`)
	if log := n.Log(); !strings.Contains(log, "may be Event.Paid") {
		t.Errorf("the log has no warning:\n%s", log)
	}
}

// pollFirstPartition reads partition 0 from its start with a new consumer instance, which is named after the format.
func (n *testNode) pollFirstPartition(topic, format string) response {
	instance := " /consumers/g/instances/" + format
	n.do("", "POST /consumers/g", `{"name":"`+format+`","format":"`+format+`","auto.offset.reset":"earliest"}`).expect(n.t, 200, "")
	n.do("", "POST"+instance+"/assignments", `{"partitions":[{"topic":"`+topic+`","partition":0}]}`).expect(n.t, 204, "")
	return n.do("", "GET"+instance+"/records?timeout=30000", "")
}

const avroV2 = "Content-Type: application/vnd.kafka.avro.v2+json"

func TestCompiledSchemasRespectRightsAndDeletions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	n := c.nodes[0]
	const topic, write = 2, 4
	c.createRESTTopic("notes", 1)
	c.allow(admin.ACL{Resource: topic, Name: "notes", Principal: "User:olga", Host: "*", Operation: write})
	n.do("admin", "POST /subjects/secret-value/versions", schemaBody(`"int"`)).expect(t, 200, `"id":1`)
	const body = `{"value_schema_id":1,"records":[{"value":7}]}`

	n.do("admin", "POST /topics/notes", body, avroV2).expect(t, 200, `"offset":0`)
	n.do("olga", "POST /topics/notes", body, avroV2).expect(t, 422, "or you lack the ACL")

	n.do("admin", "DELETE /subjects/secret-value", "").expect(t, 200, "")
	n.do("admin", "DELETE /subjects/secret-value?permanent=true", "").expect(t, 200, "")
	n.do("admin", "POST /topics/notes", body, avroV2).expect(t, 422, "no such schema")
}

func TestMisspelledAvroFieldDoesNotBecomeItsDefault(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, "http.api.dialect=confluent").nodes[0]
	price := `{"type":"record","name":"Price","fields":[{"name":"cents","type":"long","default":0}]}`
	n.do("", "POST /subjects/t-value/versions", schemaBody(price)).expect(t, 200, `"id":1`)
	post := func(value string) response {
		return n.do("", "POST /topics/t", `{"value_schema_id":1,"records":[{"value":`+value+`}]}`, avroV2)
	}
	post(`{"Cents":700}`).expect(t, 422, `has no field \"Cents\"`)
	post(`{"cents":700,"note":"dropped"}`).expect(t, 200, `"offset":0`)
}

func TestRecordWithoutKeyStoresNoneInACompactedTopic(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	must(t, c.kafka.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "state", Partitions: 1, Config: map[string]string{"cleanup.policy": "compact"}}))
	c.AwaitMetadata()
	post := func(records string) response {
		return c.nodes[0].do("", "POST /topics/state", `{"records":[`+records+`]}`, "Content-Type: application/vnd.kafka.json.v2+json")
	}
	post(`{"key":1,"value":1},{"value":2},{"key":3,"value":3}`).expect(t, 422, "record 1 has no key")
	post(`{"key":1,"value":1}`).expect(t, 200, `"offset":0`)
}
