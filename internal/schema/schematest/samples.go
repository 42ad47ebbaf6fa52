package schematest

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// The schemas that samples reference, under the names Seal and wax.proto.
const (
	AvroSeal     = `{"type":"record","name":"Seal","fields":[{"name":"wax","type":"string"}]}`
	ProtobufSeal = `syntax = "proto3"; message Seal { oneof kind { string wax = 1; } string by = 2; }`
)

// Sample is a schema with one value. No encoder of Avro or Protobuf is involved in generating it.
type Sample struct {
	Schema string
	// Bytes follow the schema ID. They are what Java writes if its maps are sorted.
	Bytes []byte
	// HasLongMap means that serializers disagree on the bytes, because a map has several entries.
	HasLongMap bool
	value      object
}

// object is a JSON object whose members are objects or JSON text.
type object map[string]any

// JSON returns the value, with the members of its objects in an order that depends on seed.
func (s Sample) JSON(seed uint64) string { return s.value.format(rand.New(rand.NewPCG(seed, 0))) }

func (o object) format(random *rand.Rand) string {
	var members []string
	names := slices.Sorted(maps.Keys(o))
	for _, i := range random.Perm(len(names)) {
		value := o[names[i]]
		if inner, ok := value.(object); ok {
			value = inner.format(random)
		}
		members = append(members, fmt.Sprintf("%q: %v", names[i], value))
	}
	return "{" + join(members) + "}"
}

// mapKeys returns sorted keys, whose lengths are not sorted.
func (s *Sample) mapKeys() []string {
	if s.HasLongMap {
		return []string{"a", "aaa", "b", "cc"}
	}
	return []string{"a"}
}

// AvroSample returns a record with maps, nested records, references and omitted defaults.
func AvroSample(seed uint64) Sample {
	s := Sample{HasLongMap: seed%4 < 2}
	s.Schema, s.value, s.Bytes = s.avroRecord(rand.New(rand.NewPCG(seed, 0)), "Event", 2)
	return s
}

func avroString(text string) []byte { return append([]byte{byte(2 * len(text))}, text...) }

func (s *Sample) avroRecord(random *rand.Rand, name string, depth int) (schema string, value object, data []byte) {
	var fields []string
	value = object{}
	for _, kind := range random.Perm(4 + depth) {
		field := fmt.Sprint("f", kind)
		number := random.Int64N(1000) - 500
		fieldType, given, encoded := `"long"`, any(number), binary.AppendVarint(nil, number)
		switch kind {
		case 0:
			fields, data = append(fields, `{"name":"omitted","type":"string","default":"K."}`), append(data, avroString("K.")...)
			continue
		case 1:
			fieldType, given, encoded = `"Seal"`, object{"wax": `"red"`}, avroString("red")
		case 4, 5:
			fieldType, given, encoded = s.avroRecord(random, name+field, depth-1)
		}
		if kind == 2 || random.IntN(3) == 0 {
			entries, block := object{}, []byte{byte(2 * len(s.mapKeys()))}
			for _, key := range s.mapKeys() {
				entries[key], block = given, slices.Concat(block, avroString(key), encoded)
			}
			fieldType, given, encoded = `{"type":"map","values":`+fieldType+`}`, entries, append(block, 0)
		}
		fields = append(fields, `{"name":"`+field+`","type":`+fieldType+`}`)
		value[field], data = given, append(data, encoded...)
	}
	return `{"type":"record","name":"` + name + `","fields":[` + join(fields) + `]}`, value, data
}

// ProtobufFile is a sample of the message Event, with the other texts of its file.
type ProtobufFile struct {
	Sample
	// Stored is what Confluent's registry stores for the source. Derived is what Java derives from the generated class.
	Stored, Derived string
	Nested          []NestedMessage
}

// NestedMessage is a record whose type is declared in Event.
type NestedMessage struct {
	Name, JSON string
	// WithEntries and WithoutEntries follow the schema ID. Their message indexes do and do not count map entry types.
	WithEntries, WithoutEntries []byte
}

func delimited(number int, data string) string {
	return string([]byte{byte(number<<3 | 2), byte(len(data))}) + data
}

// ProtobufSample returns a file with maps, oneofs, nested messages and an import, in random order. If alike is set, the
// nested messages have the same encoding, so only the indexes tell them apart.
func ProtobufSample(seed uint64, alike bool) ProtobufFile {
	f := ProtobufFile{Sample: Sample{HasLongMap: seed%4 < 2, value: object{}}}
	syntax, label := "proto3", ""
	if seed%2 == 0 {
		syntax, label = "proto2", "optional "
	}
	const declarations = 10
	random, seal := rand.New(rand.NewPCG(seed, 0)), delimited(1, "red")+delimited(2, "K.")
	var source, fields, oneofs, messages, derivedFields, derivedMessages string
	numbers, encoded, entryTypes := random.Perm(declarations), make([]string, declarations+1), 0
	for i, kind := range random.Perm(declarations) {
		number := numbers[i] + 1
		name := fmt.Sprint("f", number)
		text, sealValue := fmt.Sprintf("%s = %d;", name, number), object{"wax": `"red"`, "by": `"K."`}
		switch kind {
		case 0, 1:
			entries := object{}
			for _, key := range f.mapKeys() {
				entries[key] = sealValue
				encoded[number] += delimited(number, delimited(1, key)+delimited(2, seal))
			}
			derivedFields += fmt.Sprintf("repeated .Event.F%dEntry %s", number, text)
			derivedMessages += fmt.Sprintf("message F%dEntry { option map_entry = true; %sstring key = 1; %[2]s.Seal value = 2; }", number, label)
			text = "map<string, Seal> " + text
			f.value[name], fields, entryTypes = entries, fields+text, entryTypes+1
		case 2, 3:
			text = "oneof o" + name + " { Seal " + text + " }"
			f.value[name], encoded[number], oneofs = sealValue, delimited(number, seal), oneofs+text
		case 4, 5, 6:
			text = label + "string " + text
			f.value[name], encoded[number] = `"`+name+`"`, delimited(number, name)
			fields, derivedFields = fields+text, derivedFields+text
		default:
			if alike {
				number = 1
			}
			text = fmt.Sprintf("message %s { %sstring %s = %d; }", strings.ToUpper(name), label, name, number)
			at := func(index int) []byte { return append([]byte{4, 0, byte(2 * index)}, delimited(number, "K.")...) }
			f.Nested = append(f.Nested, NestedMessage{"Event." + strings.ToUpper(name), `{"` + name + `":"K."}`, at(len(f.Nested) + entryTypes), at(len(f.Nested))})
			messages, derivedMessages = messages+text, derivedMessages+text
		}
		source += text
	}
	file := func(body string) string {
		return `syntax = "` + syntax + `"; import "wax.proto"; message Event { ` + body + ` }`
	}
	f.Schema, f.Stored, f.Derived = file(source), file(fields+oneofs+messages), file(derivedFields+oneofs+derivedMessages)
	f.Bytes = []byte("\x00" + strings.Join(encoded, ""))
	return f
}

// LegacyEvent is a text as release b25bf15c stored it, both for source with a map field and for a descriptor.
const LegacyEvent = `syntax = "proto3";

message Event {
  map<string, string> tags = 1;
  message Paid {
    int32 paid = 1;
  }
  message Refunded {
    int32 refunded = 1;
  }
}
`
