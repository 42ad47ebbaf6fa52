package serde

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
)

// doubling returns a record with two fields of the next record, and so on, around an empty one.
func doubling(levels int, fieldSuffix string) string {
	schema := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i <= levels; i++ {
		schema = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s%s},{"name":"b","type":"R%d"%[3]s}]}`, i, schema, fieldSuffix, i-1)
	}
	return schema
}

func avroArray(count int, item string) []byte {
	return append(append(binary.AppendVarint(nil, int64(count)), strings.Repeat(item, count)...), 0)
}

func jsonArray(count int, item string) []byte {
	return []byte("[" + strings.Repeat(item+",", count-1) + item + "]")
}

func protoField(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

func wideMessage(fields int) string {
	var text strings.Builder
	for i := 1; i <= fields; i++ {
		fmt.Fprintf(&text, "int32 field_with_a_name_%d = %[1]d; ", i)
	}
	return `syntax = "proto3"; message A { repeated B b = 1; map<int32, B> m = 2; } message B { ` + text.String() + "}"
}

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

type conversion func(codec, []byte) ([]byte, error)

func validation(c codec, data []byte) ([]byte, error) { return nil, c.validate(data) }

// Small values that would decode to gigabytes are rejected before they are decoded.
func TestValuesThatExpandAreRejected(t *testing.T) {
	//test:norace
	f := func(what, kind, schema string, convert conversion, input []byte, want string) {
		t.Helper()
		c, err := (&Source{Type: kind, Text: schema}).compile()
		if err != nil {
			t.Fatal(what, err)
		}
		if size := allocatedBy(func() { _, err = convert(c, input) }); size > 64<<20 || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: allocated %d bytes: %.200v", what, size, err)
		}
	}
	const tooLarge = "once decoded"
	long := strings.Repeat("A", 100_000)
	longDefault := `{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":"` + long + `"}]}`
	f("doubling records", "AVRO", doubling(30, ""), validation, nil, tooLarge)
	f("doubling defaults", "AVRO", doubling(30, `,"default":{}`), codec.fromJSON, []byte("{}"), "missing")
	f("long symbols", "AVRO", `{"type":"array","items":{"type":"enum","name":"E","symbols":["`+long+`"]}}`, codec.toJSON, avroArray(50_000, "\x00"), tooLarge)
	f("long field names", "AVRO", `{"type":"array","items":{"type":"record","name":"R","fields":[{"name":"`+long+`","type":"int"}]}}`,
		codec.toJSON, avroArray(50_000, "\x00"), tooLarge)
	f("long type names", "AVRO", `{"type":"array","items":["null",{"type":"fixed","name":"`+long+`","size":0}]}`, codec.toJSON, avroArray(50_000, "\x02"), tooLarge)
	f("long defaults", "AVRO", `{"type":"array","items":`+longDefault+`}`, codec.fromJSON, jsonArray(50_000, "{}"), tooLarge)
	f("long defaults in a union", "AVRO", `{"type":"array","items":["null",`+longDefault+`]}`, codec.fromJSON, jsonArray(20_000, `{"R":{}}`), tooLarge)
	f("long defaults under a repeated name", "AVRO", `{"type":"map","values":`+longDefault+`}`, codec.fromJSON,
		[]byte("{"+strings.Repeat(`"a":{},`, 50_000)+`"a":{}}`), "twice")

	f("wide messages", "PROTOBUF", wideMessage(2000), codec.toJSON, append([]byte{0}, bytes.Repeat(protoField(1, nil), 50_000)...), tooLarge)
	f("wide map values", "PROTOBUF", wideMessage(2000), codec.toJSON, append([]byte{0}, bytes.Repeat(protoField(2, nil), 50_000)...), tooLarge)
	f("many messages", "PROTOBUF", wideMessage(1), validation, append([]byte{0}, bytes.Repeat(protoField(1, nil), 500_000)...), tooLarge)
	f("long enum names", "PROTOBUF", `syntax = "proto3"; message A { repeated E e = 1; } enum E { `+long+` = 0; }`,
		codec.toJSON, append([]byte{0}, protoField(1, make([]byte, 50_000))...), tooLarge)
	nested := protoField(2, []byte(long+long+long+long+long))
	for range 200 {
		nested = append(protoField(1, []byte("/google.protobuf.Any")), protoField(2, nested)...)
	}
	f("nested Any", "PROTOBUF", `syntax = "proto3"; import "google/protobuf/any.proto"; message A { google.protobuf.Any a = 1; }`,
		codec.toJSON, append([]byte{0}, protoField(1, nested)...), tooLarge)

	f("many JSON values", "JSON", `{}`, validation, jsonArray(2_000_000, "{}"), "JSON values")
}

// Values of the default max.message.bytes with ordinary schemas stay within the limits.
func TestLargeOrdinaryValuesAreConverted(t *testing.T) {
	//test:norace
	f := func(kind, schema string, text []byte) {
		t.Helper()
		c, err := (&Source{Type: kind, Text: schema}).compile()
		if err != nil {
			t.Fatal(err)
		}
		data, err := c.fromJSON(text)
		if err == nil {
			_, err = c.toJSON(data)
		}
		if err != nil {
			t.Errorf("%.100s: %v", schema, err)
		}
	}
	f("AVRO", `{"type":"array","items":`+letterAvro+`}`, jsonArray(30_000, `{"to":"Klamm","from":{"string":"Olga"},"created_at":1795262400000,"wax":"RED","weights":[1,2]}`))
	f("AVRO", `{"type":"map","values":{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":"`+strings.Repeat("A", 100_000)+`"}]}}`,
		[]byte(`{"given":{"a":""},"missing":{}}`))
	f("PROTOBUF", wideMessage(20), append(append([]byte(`{"b":`), jsonArray(20_000, `{"field_with_a_name_1":1}`)...), '}'))
	f("JSON", `{}`, []byte(`"`+strings.Repeat(`\",{`, 1_100_000)+`"`))
}

// Whatever the data, a conversion allocates in proportion to the limit for its size.
func FuzzDecodedSize(f *testing.F) {
	var codecs []codec
	for _, source := range []Source{
		{Text: `{"type":"array","items":["null",` + doubling(12, `,"default":{}`) + `]}`},
		{Text: `{"type":"record","name":"L","fields":[{"name":"m","type":{"type":"map","values":["null","L"]}},{"name":"n","type":{"type":"array","items":"null"}}]}`},
		{Type: "PROTOBUF", Text: wideMessage(500)},
	} {
		c, err := source.compile()
		if err != nil {
			f.Fatal(err)
		}
		codecs = append(codecs, c)
	}
	f.Add(byte(0), avroArray(3, "\x02"))
	f.Add(byte(0), jsonArray(3, "{}"))
	f.Add(byte(1), []byte("\x02\x02k\x02\x00\x00\x00\x06\x00"))
	f.Add(byte(2), []byte("\x00\x0a\x00\x12\x00"))
	f.Fuzz(func(t *testing.T, schema byte, data []byte) {
		c := codecs[int(schema)%len(codecs)]
		size := allocatedBy(func() {
			_, _ = c.toJSON(data)
			_, _ = c.fromJSON(data)
		})
		if size > 32*uint64(registryclient.DecodedLimit(len(data), 20_000)) {
			t.Errorf("%d bytes allocate %d", len(data), size)
		}
	})
}
