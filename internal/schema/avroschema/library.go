package avroschema

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/twmb/avro"
)

// ForLibrary compiles a schema for the library that encodes and decodes values, without some attributes, such as
// "default". Each schema in references must come after the schemas that it references.
func ForLibrary(text string, references []string, without ...string) (schema *avro.Schema, err error) {
	var named avro.SchemaCache
	for _, source := range append(slices.Clip(references), text) {
		var tree any
		d := json.NewDecoder(strings.NewReader(StripComments(source)))
		d.UseNumber()
		if err := d.Decode(&tree); err != nil {
			return nil, err
		}
		stripAttributes(tree, without)
		plain, err := json.Marshal(tree)
		if err != nil {
			return nil, err
		}
		// Connectors derive names from tables and columns, which need not be valid Avro names.
		if schema, err = named.Parse(string(plain), avro.WithLaxNames(nil)); err != nil {
			return nil, err
		}
	}
	return schema, nil
}

func stripAttributes(schema any, names []string) {
	switch s := schema.(type) {
	case []any:
		for _, inner := range s {
			stripAttributes(inner, names)
		}
	case map[string]any:
		for name, inner := range s {
			if slices.Contains(names, name) {
				delete(s, name)
			} else if name != "default" {
				stripAttributes(inner, names)
			}
		}
	}
}
