package jsonschema

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func TestBothPolicies(t *testing.T) {
	const a, aNumber, b, c = `"a":{"type":"string"}`, `"a":{"type":"integer"}`, `"b":{"type":"string"}`, `"c":{"type":"string"}`
	open := func(properties string) string { return `{"properties":{` + properties + `}}` }
	with := func(keywords, properties string) string {
		return `{` + keywords + `,"properties":{` + properties + `}}`
	}
	closed := func(properties string) string {
		return with(`"type":"object","additionalProperties":false`, properties)
	}
	oneOf := func(first, rest string) string { return `{"oneOf":[` + first + `,` + rest + `]}` }
	const needsA, needsB, texts = `"required":["a"]`, `"required":["b"]`, `"additionalProperties":{"type":"string"}`
	const object = `"type":"object",`
	tagged := func(tag string) string { return with(object+needsA, `"a":{"const":`+tag+`}`) }
	const nested = `"anyOf":[{"properties":{"p":{"properties":{` + a + `}}}}]`
	for _, x := range []struct {
		writer, reader  string
		strict, lenient bool
	}{
		{open(a), open(a + "," + b), false, true},
		{open(a), with(`"additionalProperties":false`, a), false, true},
		{with(`"additionalProperties":true`, a), open(a + "," + b), false, true},
		{oneOf(open(a), open(b)), oneOf(open(aNumber), open(b)), false, false},
		{oneOf(open(a), `{"type":"null"}`), oneOf(open(aNumber), `{"type":"null"}`), false, false},
		{oneOf(with(needsA, a), with(needsB, b)), oneOf(with(needsA, aNumber), with(needsB, b)), false, false},
		{oneOf(with(needsA, a), with(needsB, b)), oneOf(with(needsA, a+","+c), with(needsB, b)), false, true},
		{oneOf(with(needsA, a+","+c), with(needsB, b)), oneOf(with(needsA, a), with(needsB, b)), false, true},
		{with(object+needsA, a), oneOf(with(object+needsA, a), with(object+needsB, b)), false, true},
		{closed(a), oneOf(closed(a), with(object+needsB, b)), true, true},
		{oneOf(tagged("1"), tagged("2")), oneOf(tagged("1"), tagged("2")+","+tagged("3")), true, true},
		{with(object+texts, a), oneOf(with(object+texts, a), with(needsB, b)), false, false},
		{with(object+`"anyOf":[`+open(b)+`]`, a), oneOf(open(a), with(needsB, b)), false, false},
		{with(object+`"enum":[{"b":"x"}]`, a), oneOf(open(a), with(needsB, b)), false, false},
		{with(texts, b), with(texts, b+","+aNumber), false, false},
		{with(texts, b), with(texts, b+","+a), true, true},
		{`{"additionalProperties":` + open(a) + `}`, `{"additionalProperties":` + open(aNumber) + `}`, false, false},
		{`{"additionalProperties":` + open(a) + `}`, `{"additionalProperties":` + open(a+","+b) + `}`, false, true},
		{with(nested, `"p":{}`), open(`"p":` + open(aNumber)), false, false},
		{`{"enum":[{"a":"x"}]}`, open(aNumber), false, false},
		{oneOf(closed(a), closed(b)), oneOf(closed(a+","+c), closed(b)), true, true},
		{oneOf(closed(a), closed(b)), oneOf(closed(a), closed(b)+","+closed(c)), true, true},
		{oneOf(closed(a), closed(b)), oneOf(closed(a+","+b), closed(b)), false, false},
	} {
		for lenient, want := range map[bool]bool{false: x.strict, true: x.lenient} {
			if got := Incompatibilities(mustParse(t, x.reader), mustParse(t, x.writer), lenient); (got == nil) != want {
				t.Errorf("%s reading %s, lenient %v: got %v", x.reader, x.writer, lenient, got)
			}
		}
	}
}

// flatObjects returns all objects whose properties a, b, c and d are absent, a string or an integer.
func flatObjects() (objects []any) {
	for digits := range 3 * 3 * 3 * 3 {
		object := map[string]any{}
		for _, name := range []string{"a", "b", "c", "d"} {
			if value := []any{nil, "K.", 1.0}[digits%3]; value != nil {
				object[name] = value
			}
			digits /= 3
		}
		objects = append(objects, object)
	}
	return objects
}

func TestLenientReaderAcceptsAllDescribedProperties(t *testing.T) {
	objects, relaxed := flatObjects(), 0
	for seed := range seeds.Each(t, 2000) {
		readerText, writerText := schematest.JSONObjectPair(seed)
		reader, writer := mustParse(t, readerText), mustParse(t, writerText)
		switch strict, lenient := Incompatibilities(reader, writer, false), Incompatibilities(reader, writer, true); {
		case strict == nil && lenient != nil:
			t.Fatalf("only LENIENT rejects it: %v\nreader %s\nwriter %s", lenient, readerText, writerText)
		case lenient != nil || readerText == writerText:
			continue
		case strict != nil:
			relaxed++
			// This schema allows only the described properties, and of alternatives only those of one.
			writerText = `{"unevaluatedProperties":false,"allOf":[` + strings.ReplaceAll(writerText, "anyOf", "oneOf") + `]}`
		}
		reads, writes := judge(t, readerText), judge(t, writerText)
		for _, value := range objects {
			if writes.Validate(value) == nil && reads.Validate(value) != nil {
				t.Fatalf("%s is rejected\nreader %s\nwriter %s", keyOf(value), readerText, writerText)
			}
		}
	}
	if total := seeds.Count(2000); !seeds.Single() && relaxed < total/100 {
		t.Errorf("LENIENT matters for only %d of %d pairs", relaxed, total)
	}
}
