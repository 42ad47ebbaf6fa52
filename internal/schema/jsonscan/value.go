package jsonscan

import (
	"iter"
	"strings"
)

// Kind is the type of a value.
type Kind uint8

// These are the kinds of values. The zero [Value] is Absent.
const (
	Absent Kind = iota
	Null
	False
	True
	Number
	String
	Array
	Object
)

// Value is a part of a [Document].
type Value struct {
	document *Document
	at       int32
}

// Member is a member of an object. Its name is a string.
type Member struct{ Name, Value Value }

func (v Value) token() *token { return &v.document.tokens[v.at] }

// Kind returns the value's type.
func (v Value) Kind() Kind {
	if v.document == nil {
		return Absent
	}
	return v.token().kind
}

// Raw returns the value's part of the text.
func (v Value) Raw() []byte {
	t := v.token()
	return v.document.text[t.start:t.end]
}

// Offset returns the position at which the value starts in the text.
func (v Value) Offset() int { return int(v.token().start) }

// String returns the start of the value's text, for an error message.
func (v Value) String() string {
	const maxBytes = 40
	if raw := v.Raw(); len(raw) > maxBytes {
		return strings.ToValidUTF8(string(raw[:maxBytes]), "") + "…"
	}
	return string(v.Raw())
}

// Text returns the content of a string. As in encoding/json, it has U+FFFD for invalid UTF-8 and for half of a surrogate pair.
func (v Value) Text() []byte {
	t := v.token()
	if t.flags&isRewritten != 0 {
		return v.document.unescaped[t.from:t.to]
	}
	return v.document.text[t.start+1 : t.end-1]
}

// HasInvalidUTF8 reports whether [Value.Text] has replaced bytes of a string.
func (v Value) HasInvalidUTF8() bool { return v.token().flags&hasInvalidUTF8 != 0 }

// HasLoneSurrogate reports whether [Value.Text] has replaced an escape of a string.
func (v Value) HasLoneSurrogate() bool { return v.token().flags&hasLoneSurrogate != 0 }

// IsPlainInteger reports whether a number has neither a fraction nor an exponent.
func (v Value) IsPlainInteger() bool { return v.token().flags&(hasFraction|hasExponent) == 0 }

// Len counts the items of an array, or the members of an object with those that repeat a name.
func (v Value) Len() int { return int(v.token().count) }

// Items returns the indexes and the items of an array.
func (v Value) Items() iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		tokens := v.document.tokens
		for i, at := 0, v.at+1; at < tokens[v.at].after; i, at = i+1, tokens[at].after {
			if !yield(i, Value{v.document, at}) {
				return
			}
		}
	}
}

// Members returns the names and values of an object, in the order of the text.
func (v Value) Members() iter.Seq2[Value, Value] {
	return func(yield func(name, value Value) bool) {
		tokens := v.document.tokens
		for at, end := v.at+1, tokens[v.at].after; at < end; at = tokens[at+1].after {
			if !yield(Value{v.document, at}, Value{v.document, at + 1}) {
				return
			}
		}
	}
}

// Only returns the member of an object that has exactly one.
func (v Value) Only() (only Member, ok bool) {
	if v.Kind() != Object || v.Len() != 1 {
		return Member{}, false
	}
	return Member{Name: Value{v.document, v.at + 1}, Value: Value{v.document, v.at + 2}}, true
}
