package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/url"
	"strings"

	"github.com/google/jsonschema-go/jsonschema"
)

// jsonSchema is the codec for JSON Schema. Values are already JSON and are validated before they are written.
type jsonSchema struct{ *jsonschema.Resolved }

func newJSONSchema(text string, others map[string]string) (codec, error) {
	s := new(jsonschema.Schema)
	if err := json.Unmarshal([]byte(text), s); err != nil {
		return nil, err
	}
	const root = "registry:///"
	base, err := url.Parse(root + strings.TrimPrefix(s.ID, "/"))
	if strings.Contains(s.ID, "://") {
		base, err = url.Parse(s.ID)
	}
	if err != nil {
		return nil, err
	}
	at := make(map[string]string, len(others)) // Keyed by resolved reference URL.
	for name, other := range others {
		address, err := url.Parse(name)
		if err != nil {
			return nil, err
		}
		at[base.ResolveReference(address).String()] = other
	}
	resolved, err := s.Resolve(&jsonschema.ResolveOptions{BaseURI: root, Loader: func(address *url.URL) (*jsonschema.Schema, error) {
		other, ok := at[address.String()]
		if !ok {
			return nil, errors.New("the schema's references do not include this import")
		}
		s := new(jsonschema.Schema)
		return s, json.Unmarshal([]byte(other), s)
	}})
	if err != nil {
		return nil, err
	}
	return jsonSchema{resolved}, nil
}

func (jsonSchema) toJSON(data []byte) ([]byte, error) {
	var line bytes.Buffer
	err := json.Compact(&line, data)
	return line.Bytes(), err
}

func (s jsonSchema) fromJSON(text []byte) ([]byte, error) {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return nil, err
	}
	return text, s.Validate(value)
}
