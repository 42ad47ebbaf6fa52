package jsonschema

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

func TestDynamicReferencesAgreeWithTheLibrary(t *testing.T) {
	for seed := range seeds.Each(t, 200) {
		random := rand.New(rand.NewPCG(seed, 0))
		one := func(options ...string) string { return options[random.IntN(len(options))] }
		var resources []string
		for i, kind := range []string{"string", "integer", "null", "boolean"} {
			anchor, other := one("$dynamicAnchor", "$dynamicAnchor", "$anchor"), `"$dynamicRef":"r3#x"`
			if anchor == "$anchor" { // The library fails if the anchor is not in the dynamic scope.
				other = `"$ref":"r3#x"`
			}
			next := `"items":{` + one(`"$dynamicRef":"#x"`, other, `"$dynamicRef":"#/$defs/x"`, `"$ref":"#x"`, `"$ref":"r3#x","$dynamicRef":"#x"`) + `}`
			if i < 3 && random.IntN(4) > 0 {
				next = fmt.Sprintf(`"$ref":"r%d"`, i+1+random.IntN(3-i))
			}
			resources = append(resources, fmt.Sprintf(`"r%d":{"$id":"r%[1]d",%s,"$defs":{"x":{%q:"x","type":%q}}}`, i, next, anchor, kind))
		}
		expectSameVerdicts(t, `{"$id":"https://example.com/root","anyOf":[{"$ref":"r0"},{"$ref":"r1"}],"$defs":{`+strings.Join(resources, ",")+`}}`, seed, 200)
	}
}

func TestDynamicReferenceOutsideItsScopeIsStatic(t *testing.T) {
	s := mustParse(t, `{"$dynamicRef":"other#x","$defs":{"o":{"$id":"other","$dynamicAnchor":"x","type":"null"}}}`)
	if s.Validate([]byte("null")) != nil || s.Validate([]byte("1")) == nil {
		t.Error("the reference does not lead to its initial target")
	}
}

func TestReferencedSchemaIsExtendedRecursively(t *testing.T) {
	for anchor, ref := range map[string]string{`"$recursiveAnchor":true,`: `"$recursiveRef":"#"`, `"$dynamicAnchor":"n",`: `"$dynamicRef":"#n"`} {
		parse := func(outer, inner string) *Schema {
			s, err := Parse(`{`+outer+`"$ref":"list.json","maxItems":1}`, map[string]string{"list.json": `{` + inner + `"items":{` + ref + `}}`})
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		extended, value := parse(anchor, anchor), []byte(`[[1,2]]`)
		if extended.Validate(value) == nil || extended.Validate([]byte(`[[1]]`)) != nil {
			t.Errorf("%s does not lead to the outer schema", ref)
		}
		for _, static := range []*Schema{parse("", anchor), parse(anchor, `"$anchor":"n",`)} {
			if static.Validate(value) != nil || Incompatibilities(extended, static, false) == nil {
				t.Errorf("%s is dynamic with only one anchor", ref)
			}
		}
	}
}

func TestDynamicScopesAreBounded(t *testing.T) {
	//test:norace
	var resources, refs []string
	for i := range 30 {
		refs = append(refs, fmt.Sprintf(`{"$ref":"r%d"}`, i))
	}
	for i := range refs {
		resources = append(resources, fmt.Sprintf(`{"$id":"r%d","$dynamicAnchor":"a%[1]d","prefixItems":[%s],"title":"%10000s"}`, i, strings.Join(refs, ","), ""))
	}
	if _, err := Parse(`{"allOf":[`+strings.Join(resources, ",")+`]}`, nil); err == nil || !strings.Contains(err.Error(), "bytes of memory") {
		t.Errorf("got %v, want the memory limit", err)
	}
}
