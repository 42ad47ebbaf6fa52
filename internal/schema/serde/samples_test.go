package serde

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func sampleImports() map[string]string {
	return map[string]string{"wax.proto": schematest.ProtobufSeal}
}

func sampleCodec(t *testing.T, schemaType, text string) codec {
	t.Helper()
	c, err := (&Source{Type: schemaType, Text: text, Ordered: []string{schematest.AvroSeal}, ByName: sampleImports()}).compile()
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return c
}

func expectJSON(t *testing.T, c codec, data []byte, want string) {
	t.Helper()
	if got, err := c.toJSON(data); err != nil || string(got) != want {
		t.Fatalf("%x is read as %s, %v; want %s", data, got, err, want)
	}
}

func TestEqualValuesGiveEqualBytes(t *testing.T) {
	for seed := range seeds.Each(t, 100) {
		for schemaType, s := range map[string]schematest.Sample{"AVRO": schematest.AvroSample(seed), "PROTOBUF": schematest.ProtobufSample(seed, false).Sample} {
			c := sampleCodec(t, schemaType, s.Schema)
			for order := range uint64(5) {
				if got, err := c.fromJSON([]byte(s.JSON(order))); err != nil || !bytes.Equal(got, s.Bytes) {
					t.Fatalf("%s with %s:\ngot  %x, %v\nwant %x", s.JSON(order), s.Schema, got, err, s.Bytes)
				}
			}
		}
	}
}

// The bytes of a key decide its partition, so no upgrade of a library may change these.
func TestBytesOfKeys(t *testing.T) {
	for _, c := range []struct{ schemaType, schema, value, want string }{
		{"PROTOBUF", `syntax = "proto3"; message Till { string shop = 1; int32 lane = 2; string day = 3; }`, `{"shop":"n","lane":4,"day":"m"}`, "000a016e10041a016d"},
		{"PROTOBUF", `message A { optional group G = 1 { oneof o { int32 a = 1; } optional int32 b = 2; } extensions 2; } extend A { repeated int32 e = 2; }`, `{"[e]":[4,3],"g":{"b":2,"a":1}}`, "000b080110020c10041003"},
		{"PROTOBUF", `import "google/protobuf/any.proto"; import "wax.proto"; message A { optional google.protobuf.Any a = 1; }`, `{"a":{"by":"b","@type":"/Seal","wax":"a"}}`, "000a0f0a052f5365616c12060a0161120162"},
		{"PROTOBUF", `syntax = "proto3"; message A { map<sint32, bool> m = 1; }`, `{"m":{"0":false,"-1":true}}`, "000a04080110010a0408001000"},
		{"PROTOBUF", `syntax = "proto3"; message A { repeated double d = 1; float f = 2; }`, `{"d":["NaN"],"f":"NaN"}`, "000a08000000000000f87f150000c07f"},
		{"AVRO", `{"type":"map","values":"int"}`, `{"a":1,"b":2,"c":3}`, "0602610202620402630600"},
		{"AVRO", `{"type":"array","items":["null",{"type":"map","values":"int"}]}`, `[{"map":{"b":2,"a":1}},null]`, "040204026102026204000000"},
		{"AVRO", `{"type":"record","name":"R","fields":[{"name":"m","type":{"type":"map","values":"int"},"default":{"b":2,"a":1}}]}`, `{}`, "0402610202620400"},
		{"AVRO", `"double"`, `"NaN"`, "000000000000f87f"},
		{"AVRO", `"float"`, `"NaN"`, "0000c07f"},
		{"JSON", `{}`, `{ "a": 1 }`, "7b2261223a317d"},
	} {
		codec := sampleCodec(t, c.schemaType, c.schema)
		for range 200 {
			if got, err := codec.fromJSON([]byte(c.value)); err != nil || hex.EncodeToString(got) != c.want {
				t.Errorf("%s with %s: got %x, %v; want %s", c.value, c.schema, got, err, c.want)
				break
			}
		}
	}
}

func TestEveryWritersNestedMessageIsRead(t *testing.T) {
	compile := func(text string) *protoschema.Schema {
		s, err := protoschema.Compile(text, sampleImports())
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for seed := range seeds.Each(t, 50) {
		for _, alike := range []bool{true, false} {
			f := schematest.ProtobufSample(seed, alike)
			source, derived := compile(f.Schema), compile(f.Derived)
			fetched, _ := source.Serialized()
			descriptor, _ := derived.Serialized()
			for text, countsEntries := range map[string]bool{
				source.Canonical(): false, f.Stored: false, fetched: false, derived.CountingNoEntries().Normalized(): false,
				derived.Normalized(): true, derived.Canonical(): true, f.Derived: true, compile(descriptor).Canonical(): true,
			} {
				c := sampleCodec(t, "PROTOBUF", text)
				for _, m := range f.Nested {
					if countsEntries || !alike && (text == source.Canonical() || text == f.Stored) { // Go registers source text, and counts entries.
						expectJSON(t, c, m.WithEntries, m.JSON)
					}
					if !countsEntries || !alike { // JavaScript registers a descriptor, and counts no entries.
						expectJSON(t, c, m.WithoutEntries, m.JSON)
					}
				}
			}
		}
	}
}

func TestMessagesAfterAMapField(t *testing.T) {
	const messages = `message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } }`
	const paid, refunded = `{"paid":7}`, `{"refunded":7}`
	for text, want := range map[string][3]string{
		`syntax = "proto3"; message Event { map<string, string> tags = 1; ` + messages:                                                                                {paid, refunded, refunded},
		`syntax = "proto3"; message Event { repeated TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; string value = 2; }` + messages: {paid, paid, refunded},
		schematest.LegacyEvent: {paid, paid, refunded},
	} {
		c := sampleCodec(t, "PROTOBUF", text)
		for i := range want {
			expectJSON(t, c, []byte{4, 0, byte(2 * i), 8, 7}, want[i])
		}
		for _, indexes := range [][]byte{{4, 0, 6}, {4, 0, 1}, {1}, {4, 0}, {}} {
			if c.validate(indexes) == nil {
				t.Errorf("the indexes %x are valid", indexes)
			}
		}
	}
}
