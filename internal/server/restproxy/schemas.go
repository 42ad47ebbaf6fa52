package restproxy

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/server/gateway"
)

// schemaChoice selects the schema of keys or values: by text, by id, by version, or else the latest of the subject.
type schemaChoice struct {
	format  format // May be empty unless text is set.
	subject string
	text    string
	id      int32
	version int32
}

// resolvedSchema is a registered schema with its encoder.
type resolvedSchema struct {
	format      format
	id, version int32 // The version is 0 if the schema was not selected by it.
	encode      encoder
}

// registeredSchema is a schema in the requests and responses of the registry.
type registeredSchema struct {
	ID      int32  `json:"id,omitempty"`
	Version int32  `json:"version,omitempty"`
	Type    string `json:"schemaType,omitempty"`
	Text    string `json:"schema"`
}

// resolveSchema looks a schema up as the caller, and registers it first if it is given as text.
func resolveSchema(ctx context.Context, registry *http.Client, c schemaChoice) (r resolvedSchema, err error) {
	versions := "/subjects/" + url.PathEscape(c.subject) + "/versions"
	s := registeredSchema{ID: c.id}
	switch {
	case c.text != "":
		s = registeredSchema{Type: c.format.schemaType(), Text: c.text}
		err = callRegistry(ctx, registry, http.MethodPost, versions, &s)
	case c.id != 0:
		err = callRegistry(ctx, registry, http.MethodGet, fmt.Sprint("/schemas/ids/", c.id), &s)
	case c.version != 0:
		err = callRegistry(ctx, registry, http.MethodGet, versions+"/"+strconv.Itoa(int(c.version)), &s)
	default:
		err = callRegistry(ctx, registry, http.MethodGet, versions+"/latest", &s)
	}
	if err != nil {
		return r, err
	}
	r = resolvedSchema{id: s.ID, version: s.Version}
	for _, f := range []format{formatAvro, formatProtobuf, formatJSONSchema} {
		if f.schemaType() == cmp.Or(s.Type, "AVRO") {
			r.format = f
		}
	}
	if c.format != "" && c.format != r.format {
		return r, gateway.Errorf(42205, "schema %d has the format %s, not %s", s.ID, r.format, c.format)
	}
	encode, err := serde.NewWithClient(registry).EncoderByID(ctx, uint32(s.ID))
	if err != nil {
		return r, gateway.Errorf(42205, "%v", err)
	}
	r.encode = func(text []byte) ([]byte, error) {
		if !json.Valid(text) {
			return nil, errMalformedJSON
		}
		return encode(text)
	}
	return r, nil
}

// callRegistry sends s with a POST, and reads the response into it.
func callRegistry(ctx context.Context, registry *http.Client, method, path string, s *registeredSchema) error {
	var body bytes.Buffer
	if method == http.MethodPost {
		_ = json.NewEncoder(&body).Encode(s) // Strings and numbers always encode.
	}
	q, err := http.NewRequestWithContext(ctx, method, "http://localhost"+path, &body)
	if err != nil {
		return err
	}
	q.Header.Set("Content-Type", mediaTypeJSON)
	response, err := registry.Do(q)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return json.NewDecoder(response.Body).Decode(s)
	}
	failure := gateway.Error{Code: response.StatusCode}
	_ = json.NewDecoder(response.Body).Decode(&failure) // The status is enough.
	if status := response.StatusCode; status != http.StatusForbidden && status < 500 {
		failure.Code = 42205 // The registry's own codes mean other things here: its 40401 is not a missing topic.
	}
	return gateway.Errorf(failure.Code, "schema registry: %s", failure.Message)
}
