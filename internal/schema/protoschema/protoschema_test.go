package protoschema

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func mustCompile(t *testing.T, text string) *Schema {
	t.Helper()
	s, err := Compile(text, nil)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

// checkPrinting checks that the printed schema has the same descriptor, and that the descriptor prints the same.
func checkPrinting(t *testing.T, s *Schema) {
	t.Helper()
	serialized, err := s.Serialized()
	if err != nil {
		t.Fatal(err)
	}
	printed := mustCompile(t, s.Canonical())
	if again, _ := printed.Serialized(); again != serialized || printed.Canonical() != s.Canonical() {
		t.Errorf("printing changes the descriptor:\n%v\n%v", protoutil.ProtoFromFileDescriptor(s.File), protoutil.ProtoFromFileDescriptor(printed.File))
	}
	// A descriptor counts every entry type, so those that the source does not count come last in it.
	text := (*Schema).Canonical
	if s.shifts(s.entries) != "" {
		text = func(s *Schema) string { return s.Declarations(false) + s.shifts(s.counted) }
	}
	if got := text(mustCompile(t, serialized)); got != text(s) {
		t.Errorf("the descriptor prints as\n%s\nand the source as\n%s", got, text(s))
	}
	if normalized := mustCompile(t, s.Normalized()); normalized.Normalized() != s.Normalized() {
		t.Errorf("normalizing twice changes\n%s", s.Normalized())
	}
}

func TestPrintingKeepsEveryDeclaration(t *testing.T) {
	for _, text := range []string{
		`syntax = "proto2"; package a.b; import public "google/protobuf/descriptor.proto"; option java_package = "x\"\n"; option optimize_for = SPEED;
		extend google.protobuf.FieldOptions { repeated double weight = 50000; }
		message A {
			option deprecated = true; reserved 10 to 12, 20; reserved "old"; extensions 100 to max;
			message First {}
			optional group G = 1 { required bytes raw = 1 [default = "\000\xff\""]; }
			message Second {}
			map<int32, First> m = 2;
			oneof o { string s = 3 [default = "é\t", json_name = "t"]; group H = 4 {} }
			optional float f = 5 [default = -inf, (weight) = 1.5, (weight) = inf];
			enum E { option allow_alias = true; X = 2; Y = 2 [deprecated = true]; Z = -1; reserved 5 to max; }
			extend A { optional E e = 100 [default = Z]; }
		}
		service S { rpc Call(stream A) returns (A) { option idempotency_level = IDEMPOTENT; } }`,
		`syntax = "proto3"; import "confluent/meta.proto"; import "google/type/date.proto";
		message A { map<string, A> m = 3; message B {} optional google.type.Date born = 1 [(confluent.field_meta) = { tags: ["PII", "x"], params: [{key: "b", value: "1"}, {key: "a", value: "2"}] }]; oneof o { int32 n = 2; } }`,
		`edition = "2023"; option features.field_presence = IMPLICIT;
		message A { map<string, A> m = 3; message B {} reserved old; A a = 1 [features.message_encoding = DELIMITED]; int32 n = 2 [features.field_presence = LEGACY_REQUIRED]; }`,
	} {
		s := mustCompile(t, text)
		checkPrinting(t, s)
		raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(protoutil.ProtoFromFileDescriptor(s.File))
		if err != nil {
			t.Fatal(err)
		}
		checkPrinting(t, mustCompile(t, base64.StdEncoding.EncodeToString(raw)))
	}
}

func TestSpelledOutMapEntryIsAMap(t *testing.T) {
	const head = `syntax = "proto3"; import "confluent/meta.proto"; message A { optional int32 n = 2 [(confluent.field_meta) = { doc: "x" }]; `
	java := mustCompile(t, head+`repeated .A.TagsEntry tags = 1; message TagsEntry { option map_entry = true; string key = 1; int32 value = 2; } }`)
	if want := mustCompile(t, head+`map<string, int32> tags = 1; }`).Canonical(); java.Canonical() != want {
		t.Errorf("got\n%s\nwant\n%s", java.Canonical(), want)
	}
}

func TestCompatibilityRules(t *testing.T) {
	for _, c := range []struct{ reader, writer, want string }{
		{`optional int64 renamed = 1; optional string b = 2;`, `optional bool a = 1; optional int32 c = 3;`, ""},
		{`repeated string a = 1; map<string, int64> n = 2;`, `optional bytes a = 1; map<string, int32> m = 2;`, ""},
		{`oneof o { int32 a = 1; int32 b = 2; }`, `optional int32 a = 1;`, ""},
		{`optional sint32 a = 1;`, `optional int32 a = 1;`, "FIELD_SCALAR_KIND_CHANGED"},
		{`optional A a = 1;`, `optional bytes a = 1;`, "FIELD_KIND_CHANGED"},
		{`optional A a = 1; message B {}`, `optional B a = 1; message B {}`, "FIELD_NAMED_TYPE_CHANGED"},
		{`repeated int32 a = 1;`, `optional int32 a = 1;`, "FIELD_NUMERIC_LABEL_CHANGED"},
		{``, `message B {}`, "MESSAGE_REMOVED"},
		{`required int32 a = 1;`, `optional int32 a = 1;`, "REQUIRED_FIELD_ADDED"},
		{``, `required int32 a = 1;`, "REQUIRED_FIELD_REMOVED"},
		{`oneof o { int32 a = 1; }`, `oneof o { int32 a = 1; int32 b = 2; }`, "ONEOF_FIELD_REMOVED"},
		{`oneof payment { string card = 1; }`, `oneof pay { string card = 1; string iban = 2; }`, "ONEOF_FIELD_REMOVED"},
		{`oneof payment { string card = 1; }`, `oneof pay { string card = 1; } oneof gone { string iban = 2; }`, ""},
		{`oneof o { int32 a = 1; int32 b = 2; }`, `optional int32 a = 1; optional int32 b = 2;`, "MULTIPLE_FIELDS_MOVED_TO_ONEOF"},
		{`oneof o { int32 a = 1; int32 b = 2; }`, `oneof o { int32 a = 1; } optional int32 b = 2;`, "FIELD_MOVED_TO_EXISTING_ONEOF"},
		{`} package p; message B {`, ``, "PACKAGE_CHANGED"},
	} {
		got := strings.Join(Incompatibilities(mustCompile(t, "message A {"+c.reader+"}"), mustCompile(t, "message A {"+c.writer+"}"), false), "; ")
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s reading %s: got %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
}

// randomValue returns the number 1, which every numeric type can hold, text, or bytes that are no text.
func randomValue(f protoreflect.FieldDescriptor, random *rand.Rand, depth int) protoreflect.Value {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return protoreflect.ValueOfMessage(randomMessage(f.Message(), random, depth-1))
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(1)
	}
	return protoreflect.ValueOf(map[string]any{
		"bool": true, "string": "K.", "bytes": []byte("K.\xff"), "float": float32(1), "fixed32": uint32(1), "uint64": uint64(1),
		"int32": int32(1), "sint32": int32(1), "sfixed32": int32(1), "int64": int64(1), "sint64": int64(1),
	}[f.Kind().String()])
}

func randomMessage(d protoreflect.MessageDescriptor, random *rand.Rand, depth int) protoreflect.Message {
	m := dynamicpb.NewMessage(d)
	for f := range all(d.Fields()) {
		switch {
		case f.Cardinality() != protoreflect.Required && (depth <= 0 || random.IntN(3) == 0):
		case f.IsMap():
			m.Mutable(f).Map().Set(protoreflect.ValueOfString("k").MapKey(), randomValue(f.MapValue(), random, depth))
		case f.IsList():
			m.Mutable(f).List().Append(randomValue(f, random, depth))
		default:
			m.Set(f, randomValue(f, random, depth))
		}
	}
	return m
}

// lostField returns an error if a field that was written, and whose number the reader knows, has not been read.
func lostField(read, written protoreflect.Message) (err error) {
	written.Range(func(w protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch r := read.Descriptor().Fields().ByNumber(w.Number()); {
		case r == nil:
		case !read.Has(r):
			err = fmt.Errorf("%s is lost", w.FullName())
		case r.Message() != nil && r.Cardinality() != protoreflect.Repeated && w.Cardinality() != protoreflect.Repeated:
			err = lostField(read.Get(r).Message(), value.Message())
		}
		return err == nil
	})
	return err
}

func TestCompatibleReaderDecodesTheWritersData(t *testing.T) {
	compatible := 0
	for seed := range seeds.Each(t, 500) {
		readerText, writerText := schematest.ProtobufPair(seed)
		reader, writer := mustCompile(t, readerText), mustCompile(t, writerText)
		if checkPrinting(t, writer); Incompatibilities(reader, writer, false) != nil {
			continue
		}
		compatible++
		random := rand.New(rand.NewPCG(seed, 0))
		for range 10 {
			written, read := randomMessage(writer.File.Messages().Get(0), random, 3), dynamicpb.NewMessage(reader.File.Messages().Get(0))
			data, err := proto.Marshal(written.Interface())
			if err == nil {
				err = proto.Unmarshal(data, read)
			}
			if err == nil {
				err = lostField(read, written)
			}
			if err != nil {
				t.Fatalf("%v\nreader %s\nwriter %s", err, readerText, writerText)
			}
		}
	}
	if total := seeds.Count(500); !seeds.Single() && (compatible < total/5 || compatible > total*9/10) {
		t.Errorf("%d of %d pairs are compatible", compatible, total)
	}
}

func FuzzCompile(f *testing.F) {
	text, _ := schematest.ProtobufPair(1)
	f.Add(text)
	f.Add("CgdhLnByb3RvIg8KAUESCgoCdG8YASABKAliBnByb3RvMw==")
	f.Add(`message A { repeated E e = 1; message E { option map_entry = true; optional int32 key = 1; } }`)
	f.Fuzz(func(_ *testing.T, text string) {
		if s, err := Compile(text, nil); err == nil {
			s.Normalized()
			Incompatibilities(s, s, false)
		}
	})
}

func TestImportedMessageMayChangeItsPackage(t *testing.T) {
	importing := func(name, fieldType string) *Schema {
		s, err := Compile(`import "m.proto"; message A { optional `+name+`.Money m = 1; }`,
			map[string]string{"m.proto": "package " + name + "; message Money { optional " + fieldType + " units = 1; }"})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	for fieldType, want := range map[string]bool{"int64": true, "string": false} {
		if got := Incompatibilities(importing("new", fieldType), importing("old.v1", "int64"), false); (got == nil) != want {
			t.Errorf("%s: got %v", fieldType, got)
		}
	}
}

func TestOnlyLenientAssumesThatBytesAreText(t *testing.T) {
	text, raw := mustCompile(t, `syntax = "proto3"; message A { string a = 1; }`), mustCompile(t, `syntax = "proto3"; message A { bytes a = 1; }`)
	for _, lenient := range []bool{false, true} {
		if got := Incompatibilities(text, raw, lenient); (got == nil) != lenient || Incompatibilities(raw, text, lenient) != nil {
			t.Errorf("lenient %v: got %v", lenient, got)
		}
	}
}
