package protoschema

import (
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/barnabas-log/barnabas/internal/schema/schematest"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// Confluent's Go deserializer compiles the registry's text with protocompile, and counts all nested types. Java counts
// the text's message declarations.
func TestGoAndJavaNumberTheTextOfADescriptorAlike(t *testing.T) {
	for seed := range seeds.Each(t, 50) {
		f, files := schematest.ProtobufSample(seed, true), map[string]string{"wax.proto": schematest.ProtobufSeal}
		derived, err := Compile(f.Derived, files)
		if err != nil {
			t.Fatal(err)
		}
		text := derived.Canonical()
		if again, err := Compile(text, files); err != nil || again.Canonical() != text || Incompatibilities(derived, again, false) != nil {
			t.Fatalf("%s does not compile to the same schema: %v", text, err)
		}
		files["event.proto"] = text
		compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)}}
		compiled, err := compiler.Compile(t.Context(), "event.proto")
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		for _, m := range f.Nested {
			name, want := protoreflect.FullName(m.Name), int(m.WithEntries[2]/2)
			before, _, _ := strings.Cut(text, "  message "+string(name.Name())+" ")
			if inGo, inJava := compiled[0].FindDescriptorByName(name).Index(), strings.Count(before, "  message "); inGo != want || inJava != want {
				t.Fatalf("%s has the index %d in Go and %d in Java, want %d:\n%s", name, inGo, inJava, want, text)
			}
		}
	}
}

func TestMessagesThatResemblePlaceholdersAreKept(t *testing.T) {
	s := mustCompile(t, `syntax = "proto3"; message A { message B_IndexPlaceholder {} message B {}
		message TagsEntry_IndexPlaceholder { int32 n = 1; } map<string, string> tags = 1; }`)
	if got := s.File.Messages().Get(0).Messages().Len(); got != 4 || s.DeclaresMapEntries() {
		t.Errorf("A has %d nested types, want 4:\n%s", got, s.Canonical())
	}
}

func TestTextWithPlaceholdersIsValidated(t *testing.T) {
	const text = `syntax = "proto3"; message A { message TagsEntry_IndexPlaceholder {} message B {} map<string, string> tags = 1; int32 n = 1; }`
	if _, err := Compile(text, nil); err == nil {
		t.Error("two fields may have one number")
	}
}

func TestMapWithAPlaceholderFollowsGroups(t *testing.T) {
	s := mustCompile(t, `message A { repeated MEntry m = 1;
		message MEntry { option map_entry = true; optional string key = 1; optional string value = 2; } optional group G = 2 {} message B {} }`)
	const want = "message MEntry_IndexPlaceholder {} optional group G = 2 { } message B { } map<string, string> m = 1;"
	if got := strings.Join(strings.Fields(s.Canonical()), " "); !strings.Contains(got, want) || mustCompile(t, got).Declarations(false) != s.Declarations(false) {
		t.Errorf("got %s, want the same declarations as %s", got, want)
	}
}
