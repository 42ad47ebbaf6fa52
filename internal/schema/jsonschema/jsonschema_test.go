package jsonschema

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	library "github.com/google/jsonschema-go/jsonschema"

	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func mustParse(t *testing.T, text string) *Schema {
	t.Helper()
	s, err := Parse(text, map[string]string{"seal.json": `{"definitions":{"wax":{"enum":["red"]}},"$ref":"#/definitions/wax"}`})
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestInvalidSchemasAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		`{`:                            "invalid JSON",
		`{"type":"record"}`:            `"record" is not a JSON type`,
		`{"properties":{"a":7}}`:       "#/properties/a: a schema must be",
		`{"minLength":-1}`:             "not negative",
		`{"multipleOf":0}`:             "greater than 0",
		`{"required":[1]}`:             "array of strings",
		`{"$ref":"#/definitions/a"}`:   "is not in the schema",
		`{"$ref":"other-schema.json"}`: "no reference",
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestSchemaThatExpandsTooMuchIsRejected(t *testing.T) {
	long, many := strings.Repeat("a", 100_000), `"allOf":[`+strings.Repeat(`true,`, 2000)+`true]`
	for name, text := range map[string]string{
		"long property name": `{"properties":{"` + long + `":{` + many + `}}}`,
		"long ID":            `{"$id":"` + long + `",` + many + `}`,
		"repetitions":        `{"pattern":"` + strings.Repeat("a{1000}b{1000}", 1000) + `"}`,
	} {
		if _, err := Parse(text, nil); err == nil || !strings.Contains(err.Error(), "bytes of memory") {
			t.Errorf("%s: got %.200v, want the memory limit", name, err)
		}
	}
	mustParse(t, `{"pattern":"^\\pL{1,255}$","properties":{"a":{`+many+`}}}`)
}

func TestCompatibilityRules(t *testing.T) {
	const (
		closed = `"type":"object","additionalProperties":false`
		eventA = `{"type":"object","properties":{"a":{}},"required":["a"]}`
		eventB = `{"type":"object","properties":{"b":{}},"required":["b"]}`
	)
	for _, c := range []struct{ reader, writer, want string }{
		{`{"type":"number","minimum":1}`, `{"type":"integer","minimum":0,"exclusiveMinimum":true}`, ""},
		{`{"type":"integer"}`, `{"type":"number"}`, "TYPE_NARROWED"},
		{`{"maximum":1}`, `{"maximum":2}`, "MAXIMUM_DECREASED"},
		{`{"multipleOf":0.1}`, `{"multipleOf":0.3}`, ""},
		{`{"enum":["red","black"]}`, `{"$ref":"seal.json"}`, ""},
		{`{"$ref":"seal.json#/definitions/wax"}`, `{"enum":["red","black"]}`, "ENUM_ARRAY_NARROWED"},
		{`{"$defs":{"n":{"$anchor":"n","type":"null"}},"$ref":"#n"}`, `{"const":null}`, ""},
		{`{"oneOf":[{"type":"null"},{"type":"string"}]}`, `{"type":["string","null"]}`, ""},
		{`{"type":["string","null"]}`, `{"oneOf":[{"type":"null"},{"type":"string"}]}`, ""},
		{`{"oneOf":[{"type":"null"}]}`, `{"oneOf":[{"type":"null"},{"type":"string"}]}`, "COMBINED_TYPE_NARROWED"},
		{`{"oneOf":[{"type":"integer"},{"type":"number"}]}`, `{"type":"integer"}`, "ONE_OF_AMBIGUOUS"},
		{`{"oneOf":[` + eventA + `,` + eventB + `]}`, `{"oneOf":[` + eventA + `]}`, "ONE_OF_AMBIGUOUS at #: a value may match both alternative 0 and 1 of oneOf, because"},
		{`{"anyOf":[` + eventA + `,` + eventB + `]}`, `{"oneOf":[` + eventA + `]}`, ""},
		{`{` + closed + `,"properties":{"a":{"type":"string"}}}`, `{` + closed + `}`, ""},
		{`{` + closed + `}`, `{` + closed + `,"properties":{"a":{}}}`, "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL at #/properties/a"},
		{`{"type":"object"}`, eventA, ""},
		{`{"properties":{"a":{"type":"string"}}}`, `{}`, "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
		{`{` + closed + `}`, `{"type":"object"}`, "ADDITIONAL_PROPERTIES_NARROWED"},
		{`{"allOf":[` + eventA + `],"unevaluatedProperties":false}`, eventA, "UNEVALUATED_PROPERTIES_NARROWED"},
		{`{"allOf":[` + eventA + `],"unevaluatedProperties":false}`, `{"allOf":[` + eventA + `],"unevaluatedProperties":false}`, ""},
		{`{"required":["a"]}`, `{}`, "REQUIRED_ATTRIBUTE_ADDED"},
		{`{"items":{"$ref":"#"},"maxItems":2}`, `{"items":{"$ref":"#"},"maxItems":1}`, ""},
		{`{"prefixItems":[{"type":"null"}]}`, `{"items":[{}]}`, "TYPE_NARROWED at #/items/0"},
		{`{"$ref":"#"}`, `{}`, "TOO_COMPLEX"},
	} {
		got := strings.Join(Incompatibilities(mustParse(t, c.reader), mustParse(t, c.writer), false), "; ")
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s reading %s: got %q, want %q", c.reader, c.writer, got, c.want)
		}
	}
}

func randomValue(random *rand.Rand, depth int) any {
	switch kind := random.IntN(4); {
	case depth > 0 && kind == 0:
		items := make([]any, random.IntN(4))
		for i := range items {
			items[i] = randomValue(random, depth-1)
		}
		return items
	case depth > 0 && kind == 1:
		object := map[string]any{}
		for range random.IntN(4) {
			object[[]string{"a", "b", "ab", "c"}[random.IntN(4)]] = randomValue(random, depth-1)
		}
		return object
	}
	scalars := []any{nil, true, 0.0, 0.5, 1.0, 1.5, 2.0, 3.0, 4.0, 8.0, "", "a", "b", "ab", "abc"}
	return scalars[random.IntN(len(scalars))]
}

// judge returns the library's validator for the original text, which shares no code with this package's parser.
func judge(t *testing.T, text string) *library.Resolved {
	s := new(library.Schema)
	if err := json.Unmarshal([]byte(text), s); err != nil {
		t.Fatal(err)
	}
	resolved, err := s.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	return resolved
}

func TestCompatibleReaderAcceptsTheWritersValues(t *testing.T) {
	changedAndCompatible := 0
	for seed := range seeds.Each(t, 1000) {
		readerText, writerText := schematest.JSONPair(seed)
		writer := mustParse(t, writerText)
		if reasons := Incompatibilities(mustParse(t, writerText), writer, false); reasons != nil {
			t.Errorf("%s is incompatible with itself: %v", writerText, reasons)
		}
		if readerText == writerText || Incompatibilities(mustParse(t, readerText), writer, false) != nil {
			continue
		}
		changedAndCompatible++
		reads, writes, random := judge(t, readerText), judge(t, writerText), rand.New(rand.NewPCG(seed, 0))
		for range 200 {
			value := randomValue(random, 2)
			isWritten := writes.Validate(value) == nil
			if (writer.Validate([]byte(keyOf(value))) == nil) != isWritten {
				t.Fatalf("the validators disagree on %s for %s", keyOf(value), writerText)
			}
			if err := reads.Validate(value); isWritten && err != nil {
				t.Fatalf("%s: %v\nreader %s\nwriter %s", keyOf(value), err, readerText, writerText)
			}
		}
	}
	if total := seeds.Count(1000); !seeds.Single() && changedAndCompatible < total/10 {
		t.Errorf("only %d of %d pairs differ and are compatible", changedAndCompatible, total)
	}
}

func FuzzParse(f *testing.F) {
	reader, writer := schematest.JSONPair(1)
	f.Add(reader, writer)
	f.Fuzz(func(_ *testing.T, reader, writer string) {
		r, readerErr := Parse(reader, nil)
		w, writerErr := Parse(writer, nil)
		if readerErr == nil && writerErr == nil {
			Incompatibilities(r, w, false)
			_ = r.Validate([]byte(writer))
		}
	})
}

func TestChangedDescriptionIsCompatibleInASchemaTooComplexToCompare(t *testing.T) {
	schema := func(leaf string) *Schema {
		var text strings.Builder
		for i := range 2 * maxDepth {
			fmt.Fprintf(&text, `"d%d":{"items":{"$ref":"#/definitions/d%d"}},`, i, i+1)
		}
		return mustParse(t, fmt.Sprintf(`{"$ref":"#/definitions/d0","definitions":{%s"d%d":%s}}`, &text, 2*maxDepth, leaf))
	}
	old := schema(`{"description":"a","const":{"title":"a"}}`)
	if got := Incompatibilities(schema(`{"description":"b","const":{"title":"a"}}`), old, false); got != nil {
		t.Error(got)
	}
	if got := Incompatibilities(schema(`{"description":"a","const":{"title":"b"}}`), old, false); got == nil {
		t.Error("another constant is compatible")
	}
}
