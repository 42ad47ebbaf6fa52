// Package jsonscan reads and writes the JSON of records without building Go values. A [Document] notes where each value is in a
// text, so that a schema's encoder or validator can visit the members of an object in the order that it needs.
//
// It accepts the same texts as encoding/json, and returns that package's errors. The streaming decoders, including jsontext, cannot go
// back to a member, and jsontext is still an experiment in Go 1.26.
package jsonscan

import (
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// maxDepth is the nesting that encoding/json accepts.
const maxDepth = 10_000

// Document is a parsed text. The zero value is ready for use. Each call of Parse reuses its memory, and ends the life of its values.
type Document struct {
	text   []byte
	tokens []token
	// unescaped has the content of the strings whose text differs from it.
	unescaped []byte
	// sorted has the members of the objects that have been sorted.
	sorted   []sortKey
	hasSpace bool
	// onlyChecks means that no tokens and no contents of strings are kept.
	onlyChecks bool
}

// token describes a value, or the name of a member. The tokens of a value's contents follow its own.
type token struct {
	kind  Kind
	flags uint8
	// start and end are the position in the text, and after is the index of the first token that is not part of the value.
	start, end, after int32
	// from and to are a range of unescaped if a string has isRewritten, and of sorted if an object has isSorted.
	from, to int32
	// count is the number of items or members.
	count int32
}

const (
	isRewritten = 1 << iota
	hasInvalidUTF8
	hasLoneSurrogate
	isSorted
	hasFraction
	hasExponent
)

// Parse returns the one value of a text, which must not change while the value is in use.
func (d *Document) Parse(text []byte) (Value, error) { return d.parse(text, false) }

// Check is like [Document.Parse] for a caller that needs only [Document.AppendCompact]. It allocates nothing.
func (d *Document) Check(text []byte) error {
	_, err := d.parse(text, true)
	return err
}

func (d *Document) parse(text []byte, onlyChecks bool) (Value, error) {
	if len(text) > math.MaxInt32/utf8.UTFMax {
		return Value{}, errors.New("the JSON is longer than 512 MiB")
	}
	*d = Document{text: text, tokens: d.tokens[:0], unescaped: d.unescaped[:0], sorted: d.sorted[:0], onlyChecks: onlyChecks}
	if end := d.value(d.skipSpace(0), 0); end == invalid || d.skipSpace(end) < len(text) {
		return Value{}, json.Unmarshal(text, new(json.RawMessage))
	}
	return Value{d, 0}, nil
}

// HasSpace reports whether the text has white space outside its strings.
func (d *Document) HasSpace() bool { return d.hasSpace }

// AppendCompact appends the text, which must be valid, without the white space between its tokens.
func (d *Document) AppendCompact(dst []byte) []byte {
	if !d.hasSpace {
		return append(dst, d.text...)
	}
	for i := 0; i < len(d.text); {
		switch c := d.text[i]; {
		case c == '"':
			end := SkipString(d.text, i)
			dst, i = append(dst, d.text[i:end]...), end
		case c > ' ':
			dst, i = append(dst, c), i+1
		default:
			i++
		}
	}
	return dst
}

// HasHugeNumber reports whether a number is beyond the range of a float64.
func (d *Document) HasHugeNumber() bool {
	const digitsThatAlwaysFit = 308
	for i := range d.tokens {
		if t := &d.tokens[i]; t.kind == Number && (t.flags&hasExponent != 0 || t.end-t.start > digitsThatAlwaysFit) {
			if _, err := strconv.ParseFloat(string(d.text[t.start:t.end]), 64); err != nil {
				return true
			}
		}
	}
	return false
}

// The functions below take the position at which something starts, and return the position after it, or invalid.
const invalid = -1

// byteAt returns 0, which is valid nowhere, beyond the end.
func byteAt(text []byte, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}

func (d *Document) skipSpace(i int) int {
	for ; i < len(d.text) && d.text[i] <= ' '; i++ {
		if c := d.text[i]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			break
		}
		d.hasSpace = true
	}
	return i
}

// add appends the token of a value without contents.
func (d *Document) add(kind Kind, flags uint8, start, end int) int {
	if !d.onlyChecks {
		d.tokens = append(d.tokens, token{kind: kind, flags: flags, start: int32(start), end: int32(end), after: int32(len(d.tokens) + 1)})
	}
	return end
}

func (d *Document) value(i, depth int) int {
	switch byteAt(d.text, i) {
	case '"':
		return d.quoted(i)
	case '{':
		return d.container(Object, '}', i, depth+1)
	case '[':
		return d.container(Array, ']', i, depth+1)
	case 't':
		return d.word(True, "true", i)
	case 'f':
		return d.word(False, "false", i)
	case 'n':
		return d.word(Null, "null", i)
	}
	end, flags := scanNumber(d.text, i)
	return d.add(Number, flags, i, end)
}

func (d *Document) word(kind Kind, word string, i int) int {
	end := i + len(word)
	if end > len(d.text) || string(d.text[i:end]) != word {
		return invalid
	}
	return d.add(kind, 0, i, end)
}

func (d *Document) container(kind Kind, closing byte, i, depth int) int {
	if depth > maxDepth {
		return invalid
	}
	own := len(d.tokens)
	d.add(kind, 0, i, i)
	i = d.skipSpace(i + 1)
	var count int32
	for ; byteAt(d.text, i) != closing; count++ {
		if count > 0 {
			if byteAt(d.text, i) != ',' {
				return invalid
			}
			i = d.skipSpace(i + 1)
		}
		if kind == Object {
			if i = d.name(i); i == invalid {
				return invalid
			}
		}
		if i = d.value(i, depth); i == invalid {
			return invalid
		}
		i = d.skipSpace(i)
	}
	if !d.onlyChecks {
		t := &d.tokens[own]
		t.end, t.after, t.count = int32(i+1), int32(len(d.tokens)), count
	}
	return i + 1
}

// name reads the name of a member with its colon.
func (d *Document) name(i int) int {
	if byteAt(d.text, i) != '"' {
		return invalid
	}
	if i = d.quoted(i); i == invalid {
		return invalid
	}
	if i = d.skipSpace(i); byteAt(d.text, i) != ':' {
		return invalid
	}
	return d.skipSpace(i + 1)
}

func (d *Document) quoted(start int) int {
	if d.onlyChecks {
		return SkipString(d.text, start)
	}
	for i := start + 1; ; {
		i = SkipPlain(d.text, i)
		if byteAt(d.text, i) == '"' {
			return d.add(String, 0, start, i+1)
		}
		_, size := utf8.DecodeRune(d.text[i:])
		if size <= 1 {
			return d.rewrite(start, i)
		}
		i += size
	}
}

// SkipString checks a string without decoding it, and returns the position after it, or -1. As in encoding/json, it need not be UTF-8.
func SkipString(text []byte, start int) int {
	for i := start + 1; ; {
		i = skipToSpecial(text, i)
		if byteAt(text, i) == '"' {
			return i + 1
		}
		if byteAt(text, i) != '\\' {
			return invalid
		}
		r, size := unescape(text[i:])
		if r == invalid {
			return invalid
		}
		i += size
	}
}

// rewrite reads a string whose content differs from its text at i.
func (d *Document) rewrite(start, i int) int {
	from, flags := len(d.unescaped), uint8(isRewritten)
	d.unescaped = append(d.unescaped, d.text[start+1:i]...)
	for byteAt(d.text, i) != '"' {
		if byteAt(d.text, i) < ' ' {
			return invalid
		}
		r, size := utf8.DecodeRune(d.text[i:])
		switch {
		case r == '\\':
			if r, size = unescape(d.text[i:]); r == invalid {
				return invalid
			}
			if utf16.IsSurrogate(r) {
				flags |= hasLoneSurrogate
			}
		case r == utf8.RuneError && size == 1:
			flags |= hasInvalidUTF8
		}
		end := SkipPlain(d.text, i+size)
		d.unescaped = append(utf8.AppendRune(d.unescaped, r), d.text[i+size:end]...)
		i = end
	}
	d.add(String, flags, start, i+1)
	t := &d.tokens[len(d.tokens)-1]
	t.from, t.to = int32(from), int32(len(d.unescaped))
	return i + 1
}

// unescape reads the escape with which a text starts, or both halves of a surrogate pair.
func unescape(text []byte) (r rune, size int) {
	switch c := byteAt(text, 1); c {
	case '"', '\\', '/':
		return rune(c), 2
	case 'b':
		return '\b', 2
	case 'f':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	}
	r = codeUnit(text)
	if utf16.IsSurrogate(r) {
		if pair := utf16.DecodeRune(r, codeUnit(text[codeUnitBytes:])); pair != utf8.RuneError {
			return pair, 2 * codeUnitBytes
		}
	}
	return r, codeUnitBytes
}

const codeUnitBytes = len(`\u0000`)

func codeUnit(text []byte) rune {
	if len(text) < codeUnitBytes || text[0] != '\\' || text[1] != 'u' {
		return invalid
	}
	unit, err := strconv.ParseUint(string(text[2:codeUnitBytes]), 16, 16)
	if err != nil {
		return invalid
	}
	return rune(unit)
}
