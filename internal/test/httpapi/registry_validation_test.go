package httpapi_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestProducedRecordsAreValidated(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3)
	topics := map[string]map[string]string{
		"off":     nil,
		"id":      {"value.schema.validation": "id"},
		"key":     {"key.schema.validation": "payload"},
		"payload": {"value.schema.validation": "payload", "schema.validation.subjects": "any"},
	}
	for name, settings := range topics {
		must(t, c.kafka.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: name, Partitions: 3, Config: settings}))
	}
	c.AwaitMetadata()
	produce := func(r barnabas.Record, want string) {
		t.Helper()
		for range 3 {
			err := c.kafka.Produce(t.Context(), r)
			if want == "" && err != nil || want != "" && !(errors.Is(err, wire.InvalidRecord) && strings.Contains(fmt.Sprint(err), want)) {
				t.Errorf("%q and %q to %s: got %v, want %q", r.Key, r.Value, r.Topic, err, want)
			}
		}
	}
	framed := func(id byte, data string) []byte { return append([]byte{0, 0, 0, 0, id}, data...) }
	produce(barnabas.Record{Topic: "off", Value: []byte("text")}, "")
	produce(barnabas.Record{Topic: "id", Value: []byte("text")}, "it has no schema ID")
	produce(barnabas.Record{Topic: "id", Value: framed(1, "\x02K")}, "schema 1 is not registered under the subject id-value")

	n := c.nodes[0]
	n.do("", "POST /subjects/id-value/versions", schemaBody(`"string"`)).expect(t, 200, `"id":1`)
	n.do("", "POST /subjects/key-key/versions", schemaBody(`{"type":"integer"}`, `"schemaType":"JSON"`)).expect(t, 200, `"id":2`)
	n.do("", "POST /subjects/castle.A/versions", schemaBody(`syntax="proto3"; message A { string to = 1; }`, `"schemaType":"PROTOBUF"`)).expect(t, 200, `"id":3`)
	produce(barnabas.Record{Topic: "id", Value: framed(1, "not Avro")}, "")
	produce(barnabas.Record{Topic: "id", Key: []byte("tombstone")}, "")
	produce(barnabas.Record{Topic: "id", Value: framed(2, "7")}, "not registered under the subject")
	produce(barnabas.Record{Topic: "key", Key: framed(2, "7"), Value: []byte("text")}, "")
	produce(barnabas.Record{Topic: "key", Key: framed(2, "7.5")}, "The key fails key.schema.validation")
	produce(barnabas.Record{Topic: "payload", Value: framed(1, "\x02K")}, "")
	produce(barnabas.Record{Topic: "payload", Value: framed(1, "\x04K")}, "it does not match schema 1")
	produce(barnabas.Record{Topic: "payload", Value: framed(3, "\x00\x0a\x01K")}, "")
	produce(barnabas.Record{Topic: "payload", Value: framed(3, "\x00\x0a\x02K")}, "it does not match schema 3")
	produce(barnabas.Record{Topic: "payload", Value: framed(4, "")}, "schema 4 is not registered")
	guid := []barnabas.Header{{Key: "__value_schema_id", Value: []byte("\x01\x09\x5d\x71\xcf\x12\x55\x6b\x9d\x5e\x33\x0a\xd5\x75\xb3\xdf\x5d")}}
	produce(barnabas.Record{Topic: "payload", Value: []byte("\x02K"), Headers: guid}, "")
	produce(barnabas.Record{Topic: "payload", Value: []byte("\x04K"), Headers: guid}, "it does not match schema 095d71cf-")
}

// A producer that fails only the named records would otherwise need a round trip for each.
func TestRejectionNamesUpToAHundredInvalidRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	strict := admin.NewTopic{Name: "strict", Partitions: 1, Config: map[string]string{"value.schema.validation": "id"}}
	must(t, c.kafka.Admin().CreateTopics(t.Context(), strict))
	c.AwaitMetadata()
	c.nodes[0].do("", "POST /subjects/strict-value/versions", schemaBody(`"string"`)).expect(t, 200, `"id":1`)

	builder := record.NewBuilder(record.BuilderOptions{})
	for i := range 300 {
		schemaID := byte(1 + i%2) // Each second record has an ID that is not registered.
		must(t, builder.Add(record.Record{Value: []byte{0, 0, 0, 0, schemaID, 0}}))
	}
	batch, _, err := builder.Build(nil)
	must(t, err)
	request := wire.NewProduceRequest()
	request.Acks, request.TimeoutMs = -1, 60_000
	topic := wire.Extend(&request.TopicData)
	topic.Name = "strict"
	wire.Extend(&topic.PartitionData).Records = batch
	const lastVersionWithNames = 12
	response, err := cluster.Request[*wire.ProduceResponse](t.Context(), c.kafka.Cluster(), wire.UpTo{Request: request, Version: lastVersionWithNames})
	must(t, err)

	named := response.Responses[0].PartitionResponses[0].RecordErrors
	if len(named) != 100 {
		t.Fatalf("the response names %d records, want 100", len(named))
	}
	for i, e := range named {
		if int(e.BatchIndex) != 2*i+1 || !strings.Contains(*e.BatchIndexErrorMessage, "schema 2 is not registered") {
			t.Fatalf("error %d names record %d: %s", i, e.BatchIndex, *e.BatchIndexErrorMessage)
		}
	}
}
