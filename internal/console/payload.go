package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// maxFailedSchemas is the number of failed schema lookups after which a decoder stops trying. Values may start with
// a zero byte without having a schema, as binary numbers do.
const maxFailedSchemas = 16

// decoder decodes the keys and values of one request by their schemas.
type decoder struct {
	ctx      context.Context
	registry *serde.Registry // Nil without a registry.
	failed   map[serde.SchemaID]error
}

func (r *request) newDecoder() *decoder {
	d := &decoder{ctx: r.http.Context(), failed: map[serde.SchemaID]error{}}
	if r.opts.Registry != nil {
		d.registry = r.opts.Registry(r.caller)
	}
	return d
}

// payload is a key, a value or the value of a header.
type payload struct {
	// bytes holds JSON if isDecoded is set, and otherwise the stored bytes.
	bytes     []byte
	size      int // The size of the stored bytes.
	isDecoded bool
	// err is why a payload that seems to have a schema was not decoded.
	err error
}

func rawPayload(b []byte) payload { return payload{bytes: b, size: len(b)} }

func (d *decoder) key(x *cluster.Record) payload {
	return d.decode(serde.Payload{Topic: x.Topic, IsKey: true, Data: x.Key, Headers: x.Headers})
}

func (d *decoder) value(x *cluster.Record) payload {
	return d.decode(serde.Payload{Topic: x.Topic, Data: x.Value, Headers: x.Headers})
}

func (d *decoder) decode(stored serde.Payload) payload {
	p := rawPayload(stored.Data)
	id, _, hasSchema := stored.Split()
	if d.registry == nil || !hasSchema || stored.Data == nil {
		return p
	}
	if p.err = d.failed[id]; p.err != nil || len(d.failed) >= maxFailedSchemas {
		return p
	}
	ctx, cancel := context.WithTimeout(d.ctx, nodeTimeout)
	defer cancel()
	text, err := d.registry.DecodePayload(ctx, stored)
	if err == nil {
		return payload{bytes: text, size: p.size, isDecoded: true}
	}
	if p.err = err; errors.As(err, new(*serde.SchemaError)) {
		d.failed[id] = err
	}
	return p
}

// payloadText is a payload prepared for display.
type payloadText struct {
	// Kind is null, empty, text, JSON, schema or binary.
	Kind      string
	Text      string
	Size      int
	IsClipped bool
	Err       error
}

func (p payload) isText() bool {
	return utf8.Valid(p.bytes) && !bytes.ContainsFunc(p.bytes, func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) })
}

// text formats at most limit bytes as text. Binary data is shown in hexadecimal, so fewer bytes fit.
func (p payload) text(limit int) payloadText {
	t := payloadText{Kind: "text", Size: p.size, Err: p.err}
	start := payload{bytes: clip(p.bytes, limit)}
	switch {
	case p.bytes == nil:
		t.Kind = "null"
	case len(p.bytes) == 0:
		t.Kind = "empty"
	case p.isDecoded:
		t.Kind = "schema"
	case !start.isText():
		t.Kind, start.bytes = "binary", p.bytes[:min(len(p.bytes), limit/4)]
		t.Text, t.IsClipped = fmt.Sprintf("% x", start.bytes), len(start.bytes) < len(p.bytes)
		return t
	}
	t.Text, t.IsClipped = string(start.bytes), len(start.bytes) < len(p.bytes)
	return t
}

// fullText is like text, but indents JSON and shows binary data as a hex dump.
func (p payload) fullText(limit int) payloadText {
	t := p.text(limit)
	switch {
	case t.Kind == "binary":
		t.Text = hex.Dump(p.bytes[:min(len(p.bytes), limit/4)])
	case !t.IsClipped && strings.IndexAny(t.Text, "{[") == 0:
		if indented, ok := indentJSON(t.Text); ok {
			t.Text, t.Kind = indented, cmp.Or(phrase.If(p.isDecoded, t.Kind), "JSON")
		}
	}
	return t
}

// maxIndentDepth keeps indentation from multiplying the size of deeply nested JSON.
const maxIndentDepth = 32

// indentJSON formats JSON without parsing its numbers, which could lose digits.
func indentJSON(text string) (string, bool) {
	depth, decoder := 0, json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for token, err := decoder.Token(); err == nil && depth <= maxIndentDepth; token, err = decoder.Token() {
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
	}
	var out bytes.Buffer
	if depth > maxIndentDepth || json.Indent(&out, []byte(text), "", "  ") != nil {
		return text, false
	}
	return out.String(), true
}

// clip returns at most limit bytes, without cutting a character in two.
func clip(b []byte, limit int) []byte {
	if len(b) <= limit {
		return b
	}
	end := limit
	for end > 0 && end > limit-utf8.UTFMax && !utf8.RuneStart(b[end]) {
		end--
	}
	return b[:end]
}
