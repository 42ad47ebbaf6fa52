// Package schematest generates pairs of similar schemas, for tests of the compatibility rules, and samples
// with known bytes, for tests of encoders and decoders.
package schematest

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// generator derives each random choice from the seed and from the choice's place in the schema. The two schemas of a
// pair are therefore equal, except at the few places where one side changes a choice.
type generator struct {
	seed uint64
	side string
	// names are the named types that have been defined so far.
	names []string
}

func hash(parts ...any) int {
	sum := sha256.Sum256(fmt.Appendln(nil, parts...))
	return int(binary.BigEndian.Uint32(sum[:]) >> 1)
}

// number returns a choice below n.
func (g *generator) number(place string, n int) int {
	const changeOneIn = 12
	if hash(g.seed, g.side, place, "changed")%changeOneIn == 0 {
		return hash(g.seed, g.side, place) % n
	}
	return hash(g.seed, place) % n
}

func (g *generator) one(place string, options ...string) string {
	return options[g.number(place, len(options))]
}

// some returns about half of the options.
func (g *generator) some(place string, options ...string) []string {
	return slices.DeleteFunc(options, func(option string) bool { return g.number(place+option, 2) == 0 })
}

func join(parts []string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), ",")
}

func pair(seed uint64, generate func(*generator) string) (reader, writer string) {
	return generate(&generator{seed: seed, side: "reader"}), generate(&generator{seed: seed, side: "writer"})
}

// AvroPair returns two valid Avro schemas.
func AvroPair(seed uint64) (reader, writer string) {
	return pair(seed, func(g *generator) string { return g.avro("t", "record", 3) })
}

func (g *generator) avroKind(place string, depth int) string {
	if depth == 0 || g.number(place+"simple", 2) == 0 {
		return g.one(place+"primitive", "null", "boolean", "int", "long", "float", "double", "bytes", "string")
	}
	return g.one(place+"complex", "record", "enum", "fixed", "array", "map", "union", "union")
}

func (g *generator) avroName(place string) string {
	name, space := place+g.one(place+"name", "", "", "", "New"), g.one(place+"space", "a", "a", "b.c")
	g.names = append(g.names, space+"."+name)
	return join([]string{
		g.one(place+"form", `"name":"`+name+`","namespace":"`+space+`"`, `"name":"`+space+"."+name+`"`),
		g.one(place+"alias", "", `"aliases":["a.`+place+`"]`, `"aliases":["`+place+`New"]`),
		g.one(place+"more", "", `"doc":"\"é\"\n"`, `"z":1.50,"y":{"b":1e10,"a":[2]}`),
	})
}

func (g *generator) avro(place, kind string, depth int) string {
	inner := func(place string) string { return g.avro(place, g.avroKind(place, depth-1), depth-1) }
	switch kind {
	case "record":
		head := g.avroName(place)
		self := g.names[len(g.names)-1]
		var fields []string
		for _, name := range g.some(place+"fields", "a", "b", "c", "d") {
			at := place + name
			field := g.one(at+"field", `"name":"`+name+`"`, `"name":"`+name+`","order":"ignore"`, `"name":"x`+name+`","aliases":["`+name+`"]`)
			switch g.number(at+"shape", 5) {
			case 0:
				field += `,"type":["null","` + self + `"],"default":null`
			case 1:
				field += `,"type":"` + g.one(at+"number", "int", "long", "double") + `","default":1`
			default:
				field += `,"type":` + inner(at)
			}
			fields = append(fields, "{"+field+"}")
		}
		return `{"type":"record",` + head + `,"fields":[` + join(fields) + `]}`
	case "enum":
		symbols := join(append(g.some(place+"symbols", `"B"`, `"C"`), `"A"`))
		return `{"type":"enum",` + g.avroName(place) + `,"symbols":[` + symbols + `]` + g.one(place+"default", "", `,"default":"A"`) + `}`
	case "fixed":
		return `{"type":"fixed",` + g.avroName(place) + `,"size":` + g.one(place+"size", "1", "2") + `}`
	case "array":
		return `{"type":"array","items":` + inner(place+"e") + `}`
	case "map":
		return `{"type":"map","values":` + inner(place+"e") + `}`
	case "union":
		var branches []string
		for _, branch := range append(g.some(place+"branches", "int", "double", "string", "record", "enum", "array"), "null") {
			branches = append(branches, g.avro(place+branch[:1]+"u", branch, max(depth-1, 1)))
		}
		return "[" + join(branches) + "]"
	}
	return g.one(place+"spelling", `"`+kind+`"`, `{"type":"`+kind+`"}`, `{"type":"`+kind+`","note":"x"}`)
}

// ProtobufPair returns two valid Protobuf schemas, whose first message is the one to write.
func ProtobufPair(seed uint64) (reader, writer string) {
	syntax := []string{"proto2", "proto3"}[seed%2]
	return pair(seed, func(g *generator) string {
		return `syntax = "` + syntax + `"; package p;` + g.message(syntax, "A") + g.message(syntax, "B") + "enum E { X = 0; Y = 1; }"
	})
}

func (g *generator) message(syntax, name string) string {
	labels := []string{"optional ", "repeated ", "", "oneof"}
	if syntax == "proto2" {
		labels[2] = "required "
	}
	var body, oneof string
	for _, number := range g.some(name+"fields", "1", "2", "3", "4", "5") {
		place := name + number
		group := [][]string{{"int32", "int64", "uint64", "bool", "E"}, {"sint32", "sint64"}, {"fixed32", "sfixed32", "float"}, {"string", "bytes"}, {"A", "B"}}[g.number(place+"group", 5)]
		kind, label := g.one(place+"kind", group...), g.one(place+"label", labels...)
		field := fmt.Sprintf(" %s%s = %s;", g.one(place+"name", "f", "other_"), number, number)
		switch {
		case label == "oneof":
			oneof += kind + field
		case label == "repeated " && g.number(place+"map", 3) == 0:
			body += "map<string, " + kind + ">" + field + "message N" + number + " {}"
		case label == "required " && len(kind) == 1: // A message with a required field of its own type has no finite value.
			body += "optional " + kind + field
		default:
			body += label + kind + field
		}
	}
	if oneof != "" {
		body += "oneof choice {" + oneof + "}"
	}
	return "message " + name + " {" + body + "}"
}

// JSONPair returns two valid JSON Schemas of draft 7, about the properties a and b, small numbers and short strings.
func JSONPair(seed uint64) (reader, writer string) {
	return pair(seed, func(g *generator) string {
		return `{"$schema":"http://json-schema.org/draft-07/schema#","allOf":[` + g.json("t", 2) + `]}`
	})
}

func (g *generator) json(place string, depth int) string {
	var keywords []string
	maybe := func(keyword string, values ...string) {
		if g.number(place+"has"+keyword, 3) == 0 {
			keywords = append(keywords, `"`+keyword+`":`+g.one(place+keyword, values...))
		}
	}
	inner := func(step string) string {
		if step[0] == '/' && g.number(place+step+"recursive", 8) == 0 { // Only the schema of a property or an item may refer to the root.
			return `{"$ref":"#"}`
		}
		return g.json(place+step, depth-1)
	}
	kind := g.one(place+"scalar", "number", "string", "enum", "types")
	if depth > 0 && g.number(place+"nested", 4) > 0 {
		kind = g.one(place+"composite", "object", "object", "array", "combined", "conditional")
	}
	switch kind {
	case "number":
		keywords = append(keywords, `"type":`+g.one(place+"type", `"number"`, `"integer"`))
		for _, bound := range []string{"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"} {
			maybe(bound, "0.5", "1", "2", "4")
		}
	case "string":
		maybe("type", `"string"`)
		maybe("minLength", "1", "2")
		maybe("maxLength", "1", "2")
		maybe("pattern", `"^a"`, `"b"`)
	case "enum":
		keywords = append(keywords, `"enum":[`+join(append(g.some(place, `1`, `"a"`, `{"a":1}`, `[1]`, `0.5`), "null"))+`]`)
	case "types":
		keywords = append(keywords, `"type":[`+join(append(g.some(place, `"string"`, `"integer"`, `"object"`, `"boolean"`), `"null"`))+`]`)
	case "object":
		var properties []string
		for _, name := range g.some(place+"properties", `"a"`, `"b"`) {
			properties = append(properties, name+":"+inner("/"+name))
		}
		keywords = append(keywords, `"type":"object","properties":{`+join(properties)+`}`)
		maybe("required", `["a"]`, `["b"]`, `["a","b"]`)
		maybe("additionalProperties", "false", "false", inner("/other"))
		maybe("patternProperties", `{"^a":`+inner("/pattern")+`}`)
		maybe("dependencies", `{"a":["b"]}`, `{"b":{"maxProperties":1}}`)
		maybe("maxProperties", "1", "2")
	case "array":
		keywords = append(keywords, `"type":"array","items":`+g.one(place+"tuple", inner("/item"), "["+inner("/item")+"]"))
		maybe("additionalItems", "false", inner("/rest"))
		maybe("minItems", "1", "2")
		maybe("maxItems", "1", "2")
		maybe("uniqueItems", "true")
		maybe("contains", inner("/contains"))
	case "combined":
		var branches []string
		for _, branch := range append(g.some(place+"branches", "x", "y"), "z") {
			branches = append(branches, inner(branch))
		}
		keywords = append(keywords, g.one(place+"combinator", `"anyOf"`, `"oneOf"`, `"allOf"`)+":["+join(branches)+"]")
	default:
		for _, keyword := range []string{"not", "if", "then", "else"} {
			maybe(keyword, inner(keyword))
		}
	}
	return "{" + join(keywords) + "}"
}

// JSONObjectPair returns two valid JSON Schemas of draft 2020-12, which spread the properties a, b and c over subschemas.
func JSONObjectPair(seed uint64) (reader, writer string) {
	return pair(seed, func(g *generator) string { return g.jsonObject("t", 1) })
}

func (g *generator) jsonObject(place string, depth int) string {
	scalar := func(step string) string { return g.one(place+step+"type", `{"type":"string"}`, `{"type":"integer"}`) }
	var properties []string
	for _, name := range g.some(place, `"a"`, `"b"`, `"c"`) {
		properties = append(properties, name+":"+scalar(name))
	}
	keywords := []string{
		g.one(place+"type", "", `"type":"object"`),
		g.one(place+"properties", "", `"properties":{`+join(properties)+`}`),
		g.one(place+"required", "", "", `"required":["a"]`, `"required":["b"]`),
		g.one(place+"others", "", "", `"additionalProperties":false`, `"additionalProperties":`+scalar("others"), `"patternProperties":{"^a":`+scalar("pattern")+`}`),
	}
	if depth > 0 {
		parts := g.one(place+"parts", `"oneOf":[%s,%s]`, `"anyOf":[%s,%s]`, `"allOf":[%s,%s]`, `"if":{"required":["a"]},"then":%s,"else":%s`, `"dependentSchemas":{"a":%s,"b":%s}`)
		keywords = append(keywords, fmt.Sprintf(parts, g.jsonObject(place+"x", depth-1), g.jsonObject(place+"y", depth-1)))
	}
	return "{" + join(keywords) + "}"
}

// AvroDefaultPair returns two Avro schemas. The reader adds a field, whose default need not be valid.
func AvroDefaultPair(seed uint64) (reader, writer string) {
	g := &generator{seed: seed}
	value := g.one("default", "null", "true", "1", "1.5", "3000000000", `"A"`, `"none"`, `"€"`, "[]", "[1]", "{}", `{"a":1}`)
	const record = `{"type":"record","name":"R","fields":[%s]}`
	return fmt.Sprintf(record, `{"name":"added","type":`+g.avro("t", g.avroKind("t", 1), 1)+`,"default":`+value+`}`), fmt.Sprintf(record, "")
}
