package httpapi_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
	"github.com/barnabas-log/barnabas/model"
)

// createSchemasTopic creates _schemas on node 1, with settings that make compaction start at once. Each line is a
// record: a key, a space and a value.
func (c *testCluster) createSchemasTopic(lines ...string) {
	settings := map[string]string{"cleanup.policy": "compact", "segment.ms": "1", "delete.retention.ms": "1", "min.cleanable.dirty.ratio": "0"}
	must(c.t, c.kafka.Admin().CreateTopics(c.t.Context(), admin.NewTopic{Name: "_schemas", Placed: [][]model.NodeID{{1}}, Config: settings}))
	c.produceToSchemas(lines...)
}

func (c *testCluster) produceToSchemas(lines ...string) {
	for _, line := range lines {
		r := barnabas.Record{Topic: "_schemas"}
		key, value, hasValue := strings.Cut(line, " ")
		if r.Key = []byte(key); hasValue {
			r.Value = []byte(value)
		}
		must(c.t, c.kafka.Produce(c.t.Context(), r))
	}
}

// schemasRecords appends a NOOP, which also lets the segment roll, and returns the records before it.
func (c *testCluster) schemasRecords() (lines []string) {
	results, err := c.kafka.ProduceSync(c.t.Context(), barnabas.Record{Topic: "_schemas", Key: []byte(`{"keytype":"NOOP","magic":0}`)})
	must(c.t, err)
	ctx, cancel := context.WithTimeout(c.t.Context(), testTimeout)
	defer cancel()
	for r, err := range c.kafka.Consume(ctx, "_schemas", barnabas.FromOffset(0)) {
		if must(c.t, err); r.Offset >= results[0].Offset {
			break
		}
		lines = append(lines, fmt.Sprintf("%s %s", r.Key, r.Value))
	}
	return lines
}

func TestTopicOfAnotherRegistryIsTakenOver(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	c.createSchemasTopic(
		`{"keytype":"NOOP","magic":0}`,
		`{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}`,
		`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1} {"subject":"a","version":1,"id":40,"schema":"{\"items\": \"int\", \"type\": \"array\"}","deleted":false}`,
		`{"keytype":"SCHEMA","subject":"p","version":3,"magic":1} {"subject":"p","version":3,"id":41,"schemaType":"PROTOBUF","schema":"syntax = \"proto3\";\n\nmessage A {\n  A a = 1;\n}\n","deleted":false}`,
		`{"keytype":"SCHEMA","subject":"hidden","version":1,"magic":1} {"subject":"hidden","version":1,"id":42,"schema":"\"long\"","deleted":false}`,
		`{"keytype":"DELETE_SUBJECT","subject":"hidden","magic":0} {"subject":"hidden","version":1}`,
		`{"keytype":"ASSOC","resourceId":"x","magic":0} {}`,
		`garbage {}`,
	)
	n := c.nodes[0]
	n.do("", "GET /subjects", "").expect(t, 200, `["a","p"]`)
	n.do("", "GET /config", "").expect(t, 200, "FULL")
	n.do("", "GET /schemas/ids/42", "").expect(t, 200, "long")
	n.do("", "POST /subjects/a/versions", schemaBody(`{"type":"array","items":"int"}`)).expect(t, 200, `"version":1,"id":40`)
	n.do("", "POST /subjects/q/versions", schemaBody(`syntax="proto3"; message A { .A a = 1; }`, `"schemaType":"PROTOBUF"`)).expect(t, 200, `"id":41`)
	n.do("", "POST /subjects/new/versions", schemaBody(`"string"`)).expect(t, 200, `"id":43`)
	n.do("", "PUT /config", `{"compatibility":"NONE"}`).expect(t, 200, "")
	n.do("", "PUT /mode/a", `{"mode":"READONLY"}`).expect(t, 200, "")
	n.do("", "DELETE /subjects/q", "").expect(t, 200, "")
	records := c.schemasRecords()
	for _, want := range []string{
		`{"keytype":"SCHEMA","subject":"new","version":1,"magic":1} {"subject":"new","version":1,"id":43,"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schema":"\"string\"","deleted":false}`,
		`{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"NONE"}`,
		`{"keytype":"MODE","subject":"a","magic":0} {"subject":"a","mode":"READONLY"}`,
		`{"keytype":"DELETE_SUBJECT","subject":"q","magic":0} {"subject":"q","version":1}`,
	} {
		if !slices.Contains(records, want) {
			t.Errorf("the topic lacks %s:\n%s", want, strings.Join(records, "\n"))
		}
	}
}

func TestTopicThatExpiresRecordsIsNotWritten(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	must(t, c.kafka.Admin().CreateTopics(t.Context(), admin.NewTopic{Name: "_schemas", Partitions: 1}))
	c.nodes[0].do("", "POST /subjects/a/versions", schemaBody(`"int"`)).expect(t, 500, "cleanup.policy=compact")
}

// deleteAndCompact makes reader load a schema with the ID 7, deletes the schema through node 1, and waits until
// compaction has removed every trace of it. The schema's record key is in Redpanda's format.
func (c *testCluster) deleteAndCompact(reader *testNode) {
	c.createSchemasTopic(`{"keytype":"SCHEMA","subject":"gone","version":1,"magic":1,"seq":0,"node":0} {"subject":"gone","version":1,"id":7,"schema":"\"int\"","deleted":true}`)
	reader.do("", "GET /subjects/gone/versions?deleted=true", "").expect(c.t, 200, "[1]")
	c.nodes[0].do("", "DELETE /subjects/gone?permanent=true", "").expect(c.t, 200, "[1]")
	eventually.True(c.t, testTimeout, "the schema and its tombstones are compacted away", func() bool {
		time.Sleep(250 * time.Millisecond) // Do not poll faster: each cleaner pass waits for a recovery point, and each poll adds a segment.
		return !strings.Contains(strings.Join(c.schemasRecords(), "\n"), "gone")
	})
}

func TestSchemaIDIsNotReusedAfterCompactionAndRestart(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	c := startCluster(t, 1, "log.cleaner.backoff.ms=10")
	n := c.nodes[0]
	c.deleteAndCompact(n)
	n.Restart()
	eventually.True(t, testTimeout, "the node is ready", func() bool { return n.do("", "GET /ready", "").status == 200 })
	n.do("", "POST /subjects/next/versions", schemaBody(`"long"`)).expect(t, 200, `"id":8`)
}

func TestIdleNodeDoesNotMissCompactedTombstones(t *testing.T) {
	slowtest.SkipIfShort(t)
	t.Parallel()
	c := startCluster(t, 2, "log.cleaner.backoff.ms=10")
	c.deleteAndCompact(c.nodes[1])
	c.nodes[1].do("", "GET /subjects?deleted=true", "").expect(t, 200, "[]")
}
