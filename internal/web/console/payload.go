package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

func rawPayload(b []byte) recordview.Shown { return recordview.Shown{Text: b, Stored: b} }

// payloadText is a key, a value or a part of a header, prepared for display.
type payloadText struct {
	// Kind is null, empty, text, JSON, binary, or what the payload was decoded as.
	Kind   string
	Schema string
	Text   string
	Size   int
	// IsClipped means that Text lacks the end, and SkipsStart that it lacks the beginning.
	IsClipped, SkipsStart bool
	// Clipboard is what the copy button copies, or "" if there is none. It is a JSON string, because HTML loses carriage returns.
	Clipboard string
	Err       error
	Notes     []string
	// EnvelopeSchema is set if Text is the payload of one of Connect's envelopes.
	EnvelopeSchema *payloadText
	// matches are the parts of Text that the search has found, in order.
	matches []browse.Span
}

// clipboardOf returns the text of a payload without the indentation of the page, or binary data in hexadecimal. A part would be taken for
// the whole, so a payload that is too large to be shown cannot be copied.
func clipboardOf(s recordview.Shown, limit int) string {
	t := textOf(s, limit)
	if t.IsClipped || t.Text == "" {
		return ""
	}
	if t.Kind == "binary" {
		t.Text = hex.EncodeToString(s.Stored)
	}
	quoted, _ := json.Marshal(t.Text) // Every string can be encoded.
	return string(quoted)
}

func isText(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(c rune) bool { return unicode.IsControl(c) && !unicode.IsSpace(c) })
}

// textOf formats at most limit bytes as text. Binary data is shown in hexadecimal, so fewer bytes fit.
func textOf(s recordview.Shown, limit int) payloadText {
	t := payloadText{Kind: "text", Schema: s.SchemaName(), Size: len(s.Stored), Err: s.Err, Notes: s.Notes}
	start := clip(s.Text, limit)
	switch isStored := s.Encoding == recordview.None || s.Encoding == recordview.Text || s.Encoding == recordview.String; {
	case s.Text == nil:
		t.Kind = "null"
	case len(s.Text) == 0:
		t.Kind = "empty"
	case s.Encoding == recordview.Hex || isStored && !isText(start):
		start = s.Stored[:min(t.Size, limit/4)]
		t.Kind, t.Text, t.IsClipped = "binary", fmt.Sprintf("% x", start), len(start) < t.Size
		return t
	case !isStored:
		t.Kind = string(s.Encoding)
	}
	t.Text, t.IsClipped = string(start), len(start) < len(s.Text)
	return t
}

// fullTextOf is like textOf, but indents JSON and shows binary data as a hex dump. search may be nil.
func fullTextOf(s recordview.Shown, limit int, search *browse.Search) payloadText {
	if s.Envelope != nil {
		return fullEnvelopeOf(s, limit, search)
	}
	t := textOf(s, limit)
	t.Clipboard = clipboardOf(s, limit)
	if t.Kind == "binary" {
		t.Text = hex.Dump(s.Stored[:min(t.Size, limit/4)])
		return t
	}

	t.matches = findMatches(search, []byte(t.Text))
	if t.IsClipped || strings.IndexAny(t.Text, "{[") != 0 {
		return t
	}
	if indented, isJSON := indentJSON(t.Text); isJSON {
		t.Text, t.matches = indented, afterIndenting(t.matches, t.Text, indented)
		if t.Kind == "text" {
			t.Kind = "JSON"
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
