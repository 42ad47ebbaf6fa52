package serde

import (
	"bytes"
	"encoding/json"

	"github.com/barnabas-log/barnabas/internal/schema/jsonschema"
)

// jsonSchema is the codec for JSON Schema. Values are already JSON and are validated before they are written.
type jsonSchema struct{ check func(text []byte) error }

func newJSONSchema(text string, others map[string]string) (codec, error) {
	schema, err := jsonschema.Parse(text, others)
	if err != nil {
		return nil, err
	}
	return jsonSchema{schema.Validate}, nil
}

func (jsonSchema) toJSON(data []byte) ([]byte, error) {
	var line bytes.Buffer
	err := json.Compact(&line, data)
	return line.Bytes(), err
}

func (s jsonSchema) fromJSON(text []byte) ([]byte, error) { return text, s.validate(text) }

func (s jsonSchema) validate(data []byte) error {
	if _, err := countJSON(data); err != nil {
		return err
	}
	return s.check(data)
}
