package console

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// payload is a key, a value or the value of a header.
type payload struct {
	// bytes holds JSON if decodedAs is set, and otherwise the stored bytes.
	bytes []byte
	size  int // The size of the stored bytes.
	// decodedAs is "schema", the name of another decoder, or empty. schema describes the schema.
	decodedAs, schema string
	// asHex shows the bytes in hexadecimal even if they are text.
	asHex bool
	// err is why a payload was not decoded.
	err error
	// mayHaveSchema is set if the registry has not said whether it has the schema.
	mayHaveSchema bool
}

func rawPayload(b []byte) payload { return payload{bytes: b, size: len(b)} }

// filterInput returns the form that a jq filter sees.
func (p payload) filterInput() []byte {
	if p.asHex && p.bytes != nil {
		return fmt.Appendf(nil, `"%x"`, p.bytes)
	}
	return p.bytes
}

// payloadText is a payload prepared for display.
type payloadText struct {
	// Kind is null, empty, text, JSON, binary, or what the payload was decoded as.
	Kind      string
	Schema    string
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
	t := payloadText{Kind: "text", Schema: p.schema, Size: p.size, Err: p.err}
	start := payload{bytes: clip(p.bytes, limit)}
	switch {
	case p.bytes == nil:
		t.Kind = "null"
	case len(p.bytes) == 0:
		t.Kind = "empty"
	case p.decodedAs != "":
		t.Kind = p.decodedAs
	case p.asHex || !start.isText():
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
			t.Text, t.Kind = indented, cmp.Or(p.decodedAs, "JSON")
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
