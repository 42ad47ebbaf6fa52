package lint

import (
	"regexp"
	"strings"
	"testing"
)

func TestTaggedFieldsAndFeaturesAreDocumented(t *testing.T) {
	page := read(t, "../../../docs/internals/formats/private-protocol.md")
	fields := regexp.MustCompile(`"name": "(\w+)".*"tag": (\d{5})`).FindAllStringSubmatch(read(t, "../../../tools/wiregen/ours.go"), -1)
	for _, field := range fields {
		if !strings.Contains(page, "| "+field[2]+" | `"+field[1]+"` |") {
			t.Errorf("docs/internals/formats/private-protocol.md lacks the field %s with the tag %s", field[1], field[2])
		}
	}
	tree, err := repository()
	if err != nil {
		t.Fatal(err)
	}
	var features [][]string
	declaration := regexp.MustCompile(`= "(barnabas\.[a-z.]+\.version)"`)
	for _, p := range tree.Packages {
		for _, f := range p.Files {
			features = append(features, declaration.FindAllStringSubmatch(read(t, "../../../"+f.Path), -1)...)
		}
	}
	for _, feature := range features {
		if !strings.Contains(page, "| `"+feature[1]+"` |") {
			t.Errorf("docs/internals/formats/private-protocol.md lacks the feature %s", feature[1])
		}
	}
	if len(fields) == 0 || len(features) == 0 {
		t.Errorf("found %d fields and %d features in the source", len(fields), len(features))
	}
}
