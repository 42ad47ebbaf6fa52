package avroschema

import (
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/avro"

	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func mustParse(t *testing.T, text string) *Schema {
	t.Helper()
	s, err := Parse(text, nil, true)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s
}

func TestInvalidSchemasAreRejected(t *testing.T) {
	record := func(fields string) string { return `{"type":"record","name":"A","fields":[` + fields + `]}` }
	for text, want := range map[string]string{
		`string`:                              "invalid JSON",
		`7`:                                   "is not a type",
		`["int",["long"]]`:                    "another union",
		`["int",{"type":"int"}]`:              "int twice",
		`{"type":"array"}`:                    `no "items"`,
		`{"type":"fixed","name":"F"}`:         `"size"`,
		record(`{"name":"a-b","type":"int"}`): "must consist of letters",
		record(`{"name":"a","type":"B"}`):     `A: field a: the type "B" is not defined`,
		record(`{"name":"a","type":"int"},{"name":"a","type":"int"}`): "defined twice",
		record(`{"name":"a","type":` + record(``) + `}`):              "defined twice",
		`{"type":"enum","name":"E","symbols":["A"],"default":"B"}`:    "not one of the symbols",
		strings.Repeat("[", 600) + strings.Repeat("]", 600):           "levels deep",

		`{"type":"fixed","size":1,"name":"` + strings.Repeat("a", 1025) + `.F"}`: "namespace has more than",
	} {
		if _, err := Parse(text, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.100s: got %v, want %q", text, err, want)
		}
	}
}

// appendRandom appends a random value in Avro's binary encoding.
func appendRandom(b []byte, s *Schema, random *rand.Rand) []byte {
	switch s.kind {
	case "boolean":
		return append(b, byte(random.IntN(2)))
	case "int":
		return binary.AppendVarint(b, int64(random.Int32()))
	case "long":
		return binary.AppendVarint(b, random.Int64())
	case "float":
		return append(b, 0, 0, 0, 0x3f)
	case "double":
		return append(b, 0, 0, 0, 0, 0, 0, 0, 0x3f)
	case "bytes":
		return append(b, 2, 0xff)
	case "string":
		return append(b, 2, 'K')
	case "fixed":
		return append(b, make([]byte, s.size)...)
	case "enum":
		return binary.AppendVarint(b, random.Int64N(int64(len(s.symbols))))
	case "array":
		return append(appendRandom(append(b, 2), s.element, random), 0)
	case "map":
		return append(appendRandom(append(b, 2, 2, 'k'), s.element, random), 0)
	case "union":
		i := random.IntN(len(s.branches))
		if len(b) > 200 && s.branches[0].kind == "null" { // Choose the null branch, so that a recursive value does not grow forever.
			i = 0
		}
		return appendRandom(binary.AppendVarint(b, int64(i)), s.branches[i], random)
	}
	for _, f := range s.fields {
		b = appendRandom(b, f.schema, random)
	}
	return b
}

// hasInvalidString makes the check that Python's readers make, and that the Go library omits.
func hasInvalidString(value any) bool {
	switch v := value.(type) {
	case string:
		return !utf8.ValidString(v)
	case []any:
		return slices.ContainsFunc(v, hasInvalidString)
	case map[string]any:
		return hasInvalidString(slices.Collect(maps.Values(v)))
	}
	return false
}

func TestOnlyLenientAssumesThatBytesAreText(t *testing.T) {
	for _, form := range []string{`"T"`, `["null","T"]`, `{"type":"map","values":"T"}`} {
		text, raw := mustParse(t, strings.ReplaceAll(form, "T", "string")), mustParse(t, strings.ReplaceAll(form, "T", "bytes"))
		if got := Incompatibilities(text, raw, false); len(got) != 1 || !strings.Contains(got[0], "LENIENT") {
			t.Errorf("%s: got %v, want the advice to use LENIENT", form, got)
		}
		if got := slices.Concat(Incompatibilities(text, raw, true), Incompatibilities(raw, text, false)); len(got) > 0 {
			t.Errorf("%s: got %v", form, got)
		}
	}
}

func TestCompatibleReaderDecodesTheWritersData(t *testing.T) {
	compatible := 0
	for seed := range seeds.Each(t, 2000) {
		readerText, writerText := schematest.AvroPair(seed)
		reader, writer := mustParse(t, readerText), mustParse(t, writerText)
		if again := mustParse(t, writer.Canonical()); again.Canonical() != writer.Canonical() || Incompatibilities(again, writer, false) != nil {
			t.Fatalf("printing changes %s", writerText)
		}
		if Incompatibilities(reader, writer, false) != nil {
			continue
		}
		compatible++
		resolved, err := avro.Resolve(avro.MustParse(writerText), avro.MustParse(readerText))
		random := rand.New(rand.NewPCG(seed, 0))
		for i := 0; i < 20 && err == nil; i++ {
			var value any
			if _, err = resolved.Decode(appendRandom(nil, writer, random), &value); hasInvalidString(value) {
				err = errors.New("a string is not UTF-8")
			}
		}
		if err != nil {
			t.Errorf("%v\nreader %s\nwriter %s", err, readerText, writerText)
		}
	}
	if total := seeds.Count(2000); !seeds.Single() && (compatible < total/5 || compatible > total*9/10) {
		t.Errorf("%d of %d pairs are compatible", compatible, total)
	}
}

func FuzzParse(f *testing.F) {
	reader, writer := schematest.AvroPair(1)
	f.Add(reader, writer)
	f.Fuzz(func(t *testing.T, reader, writer string) {
		r, readerErr := Parse(reader, nil, true)
		w, writerErr := Parse(writer, nil, true)
		if readerErr == nil && writerErr == nil {
			Incompatibilities(r, w, false)
			mustParse(t, r.Normalized())
		}
	})
}

func TestAddedFieldNeedsAValidDefault(t *testing.T) {
	const record = `{"type":"record","name":"R","fields":[`
	for field, want := range map[string]bool{
		`"string","default":null`: false, `"int","default":"none"`: false, `"R","default":{}`: false,
		`["string","null"],"default":null`: true, `"double","default":"NaN"`: true,
	} {
		reader := mustParse(t, record+`{"name":"f","type":`+field+`}]}`)
		if got := Incompatibilities(reader, mustParse(t, record+`]}`), false); (got == nil) != want || Incompatibilities(reader, reader, false) != nil {
			t.Errorf("%s: got %v", field, got)
		}
	}
}

func TestDefaultIsCompatibleIfTheLibraryCanUseIt(t *testing.T) {
	for seed := range seeds.Each(t, 2000) {
		reader, writer := schematest.AvroDefaultPair(seed)
		schema, err := avro.Parse(reader)
		if err == nil {
			schema, err = avro.Resolve(avro.MustParse(writer), schema)
		}
		if err == nil {
			_, err = schema.Decode(nil, new(any))
		}
		if got := Incompatibilities(mustParse(t, reader), mustParse(t, writer), false); (got == nil) != (err == nil) {
			t.Fatalf("%s: got %v, and the library %v", reader, got, err)
		}
	}
}

func TestDecimalKeepsItsScaleAndItsDigits(t *testing.T) {
	for _, head := range []string{`"type":"bytes"`, `"type":"fixed","name":"F","size":8`} {
		with := func(digits string) *Schema {
			return mustParse(t, `["null",{`+head+`,"logicalType":"decimal",`+digits+`}]`)
		}
		writer := with(`"precision":6,"scale":2`)
		for digits, want := range map[string]bool{
			`"precision":6,"scale":2`: true, `"precision":9,"scale":2`: true,
			`"precision":5,"scale":2`: false, `"precision":9,"scale":3`: false, `"precision":6`: false,
		} {
			if got := Incompatibilities(with(digits), writer, false); (got == nil) != want || Incompatibilities(with(digits), writer, true) != nil {
				t.Errorf("%s with %s: got %v", head, digits, got)
			}
		}
	}
}
