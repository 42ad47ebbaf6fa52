// Package connectjson converts the envelope of Kafka Connect's JSON converter, {"schema": …, "payload": …}, between its stored form and
// a readable one. In the readable form, decimals are numbers, and dates and times are text. All else is the same in both. The package
// does not know what records are.
package connectjson

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/internal/schema/scratch"
)

// maxCachedBytes bounds the text of the schemas that a [Codec] keeps. It suffices for about a thousand tables.
const maxCachedBytes = 4 << 20

// The converter writes an envelope in this order, and without white space.
const (
	beforeSchema  = `{"schema":`
	beforePayload = `,"payload":`
)

// Codec converts envelopes, and parses each schema once. The zero value is ready for use. It is safe for concurrent use.
type Codec struct {
	documents scratch.Pool[jsonscan.Document]
	// recent has the last two schemas that were looked up, which are usually those of the keys and of the values.
	recent [2]atomic.Pointer[knownSchema]

	// mu guards the fields below.
	mu sync.RWMutex
	// schemas has valid schemas by their compact text.
	schemas     map[string]*knownSchema
	cachedBytes int
}

type knownSchema struct {
	text []byte
	*schema
}

// Envelope is an envelope in the readable form.
type Envelope struct {
	// Text is compact JSON. Schema and Payload are the parts of it that are the values of its two members.
	Text, Schema, Payload []byte
	// Times has positions in Payload, in their order.
	Times []avroschema.TimeMark
	// WasReadable says that the decoded bytes had a value that only the readable form has, and that Connect would misread.
	WasReadable bool

	schema            *schema
	hasNumericDecimal bool
}

// MayBeEnvelope is a quick test that nearly all other JSON fails after a few bytes.
func MayBeEnvelope(data []byte) bool {
	rest, isObject := bytes.CutPrefix(skipSpace(data), []byte("{"))
	rest = skipSpace(rest)
	switch {
	case !isObject:
		return false
	case bytes.HasPrefix(rest, []byte(`"schema":{"type":"`)): // Searching the schema would take as long as decoding the payload.
		return true
	case bytes.HasPrefix(rest, []byte(`"schema"`)):
		return bytes.Contains(rest, []byte(`"payload"`))
	}
	return bytes.HasPrefix(rest, []byte(`"payload"`)) && bytes.Contains(rest, []byte(`"schema"`))
}

func skipSpace(text []byte) []byte {
	for len(text) > 0 && text[0] <= ' ' {
		text = text[1:]
	}
	return text
}

// Decode returns nil unless data is an envelope with a valid schema. A value that does not fit its type stays as it is.
func (c *Codec) Decode(data []byte) *Envelope {
	if !MayBeEnvelope(data) {
		return nil
	}
	document := c.documents.Get()
	defer c.documents.Put(document, len(data))
	if e := c.decodeKnown(data, document); e != nil {
		return e
	}

	root, err := document.Parse(data)
	if err != nil || !isEnvelope(root) {
		return nil
	}
	if document.HasSpace() {
		root, _ = document.Parse(document.AppendCompact(nil)) // It is the same JSON.
	}
	s := c.compileOnce(root.Get("schema"))
	if s == nil {
		return nil
	}
	return newEnvelope(s, root.Get("schema").Raw(), root.Get("payload"))
}

func isEnvelope(root jsonscan.Value) bool {
	return root.Get("schema").Kind() == jsonscan.Object && root.Get("payload").Kind() != jsonscan.Absent && root.Len() == 2
}

// decodeKnown parses only the payload, which is often a tenth of the bytes. It returns nil unless the envelope is spelled as the
// converter spells it, and has a schema that has been seen before.
func (c *Codec) decodeKnown(data []byte, document *jsonscan.Document) *Envelope {
	rest, hasStart := bytes.CutPrefix(data, []byte(beforeSchema))
	rest, hasEnd := bytes.CutSuffix(rest, []byte("}"))
	if !hasStart || !hasEnd {
		return nil
	}
	known := c.schemaAtStart(rest)
	if known == nil {
		return nil
	}
	payloadText, hasPayload := bytes.CutPrefix(rest[len(known.text):], []byte(beforePayload))
	if !hasPayload {
		return nil
	}
	payload, err := document.Parse(payloadText)
	if err != nil || document.HasSpace() {
		return nil
	}
	return newEnvelope(known.schema, known.text, payload)
}

// schemaAtStart returns the cached schema with which a text starts, or nil.
func (c *Codec) schemaAtStart(text []byte) *knownSchema {
	for i := range c.recent {
		if known := c.recent[i].Load(); known != nil && bytes.HasPrefix(text, known.text) {
			return known
		}
	}
	schemaText, _, _ := bytes.Cut(text, []byte(beforePayload))
	known := c.cached(schemaText)
	if known != nil {
		c.recent[1].Store(c.recent[0].Swap(known))
	}
	return known
}

func (c *Codec) cached(text []byte) *knownSchema {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.schemas[string(text)]
}

// compileOnce returns nil for an invalid schema.
func (c *Codec) compileOnce(v jsonscan.Value) *schema {
	text := v.Raw()
	if known := c.cached(text); known != nil {
		return known.schema
	}
	s, err := compile(v, 0)
	if err != nil || len(text) > maxCachedBytes {
		return s
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.schemas == nil || c.cachedBytes+len(text) > maxCachedBytes {
		c.schemas, c.cachedBytes = map[string]*knownSchema{}, 0
	}
	c.schemas[string(text)] = &knownSchema{bytes.Clone(text), s}
	c.cachedBytes += len(text)
	return s
}

func newEnvelope(s *schema, schemaText []byte, payload jsonscan.Value) *Envelope {
	const growth = 128 // A time takes about ten bytes more as text.
	text := make([]byte, 0, len(beforeSchema)+len(schemaText)+len(beforePayload)+len(payload.Raw())+growth)
	d := decoder{out: appendHead(text, schemaText)}
	start := len(d.out)
	d.value(s, payload)
	for i := range d.times {
		d.times[i].At -= start
	}
	text = append(d.out, '}')
	return &Envelope{
		Text: text, Schema: text[len(beforeSchema):][:len(schemaText)], Payload: text[start : len(text)-1], Times: d.times,
		WasReadable: d.wasReadable, schema: s, hasNumericDecimal: d.hasNumericDecimal,
	}
}

func appendHead(dst, schemaText []byte) []byte {
	return append(append(append(dst, beforeSchema...), schemaText...), beforePayload...)
}

// Columns returns the fields of the struct in the payload's field "before", or nil if it has no such field.
func (e *Envelope) Columns() (columns []avroschema.Column) {
	row := e.schema.fieldNamed([]byte("before"), 0)
	if row == nil {
		return nil
	}
	var document jsonscan.Document
	for _, f := range row.fields {
		var d decoder
		if f.fallback != nil {
			fallback, _ := document.Parse(f.fallback) // It was a part of valid JSON.
			d.value(f.schema, fallback)
		}
		columns = append(columns, avroschema.Column{Name: f.name, IsOptional: f.isOptional, Default: d.out})
	}
	return columns
}
