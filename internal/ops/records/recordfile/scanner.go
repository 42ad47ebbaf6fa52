package recordfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// errIncomplete means that the text ends inside a record.
var errIncomplete = errors.New("the input ends in the middle of the record: it is truncated, or a closing quote or bracket is missing")

// scanner reads the JSON of one record. encoding/json would replace the bytes that are not UTF-8, which kcat prints as they are.
// After the first error, all methods do nothing.
type scanner struct {
	text []byte
	at   int
	err  error
	// unescaped holds the strings that differ from their text.
	unescaped []byte
	// document checks the values that are kept as JSON.
	document *jsonscan.Document
	// hasRawBytes is set if a string is not UTF-8.
	hasRawBytes bool
	// isInNested is set within an object or an array whose text is kept as it is. That may have half of a surrogate pair.
	isInNested bool
}

func (s *scanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
}

func (s *scanner) failAsIncomplete() {
	if s.err == nil {
		s.err = errIncomplete
	}
}

// failAtNext reports the next character, and names the usual causes.
func (s *scanner) failAtNext(want string) {
	if s.err != nil {
		return
	}
	switch r, _ := utf8.DecodeRune(s.text[s.at:]); {
	case bytes.IndexByte(s.text[s.at:min(s.at+2, len(s.text))], 0) >= 0:
		s.err = bom.ErrUTF16
	case r == '\'' || r == '“' || r == '”' || r == '„':
		s.fail("found %q, want %s: JSON needs straight double quotes", r, want)
	case r == '/' || r == '#' || r == '`':
		s.fail("found %q, want %s: JSON has no comments and no Markdown fences", r, want)
	case (r == '}' || r == ']') && bytes.HasSuffix(bytes.TrimSpace(s.text[:s.at]), []byte(",")):
		s.fail("a comma precedes %c: remove it", r)
	case r == '\u00a0':
		s.fail("found a non-breaking space, want %s", want)
	default:
		s.fail("found %q, want %s", r, want)
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\r' || c == '\t' }

// peek skips white space and returns the next byte, or 0 after an error.
func (s *scanner) peek() byte {
	for ; s.at < len(s.text) && s.err == nil; s.at++ {
		if c := s.text[s.at]; c > ' ' || !isSpace(c) {
			return c
		}
	}
	s.failAsIncomplete()
	return 0
}

func (s *scanner) expect(c byte, want string) {
	if s.peek() != c {
		s.failAtNext(want)
		return
	}
	s.at++
}

// skip consumes a literal if it comes next.
func (s *scanner) skip(literal string) bool {
	if len(s.text)-s.at < len(literal) || string(s.text[s.at:s.at+len(literal)]) != literal {
		return false
	}
	s.at += len(literal)
	return true
}

// digitsAfter consumes a literal and up to 18 digits, which cannot overflow. It returns -1 if either is missing.
func (s *scanner) digitsAfter(literal string) (n int64) {
	if !s.skip(literal) {
		return -1
	}
	digits := s.text[s.at:min(s.at+18, len(s.text))]
	for i, c := range digits {
		if c-'0' > 9 {
			digits = digits[:i]
			break
		}
		n = n*10 + int64(c-'0')
	}
	s.at += len(digits)
	if len(digits) == 0 {
		return -1
	}
	return n
}

// hasItem reports whether another member or element precedes the closing bracket, and consumes the comma or that bracket.
func (s *scanner) hasItem(isFirst bool, closing byte) bool {
	switch c := s.peek(); {
	case c == closing:
		s.at++
		return false
	case isFirst:
	case c == ',':
		s.at++
	default:
		s.failAtNext("a comma or " + string(rune(closing)))
	}
	return s.err == nil
}

// name reads the name of a member, and its colon.
func (s *scanner) name() []byte {
	name := s.quoted("a name in double quotes")
	s.expect(':', "a colon")
	return name
}

// quoted reads a string. The result is not nil unless there is an error.
func (s *scanner) quoted(want string) []byte {
	if s.expect('"', want); s.err != nil {
		return nil
	}
	begin, copied, isASCII := s.at, -1, true // copied is where the string starts in s.unescaped, once it has an escape.
	for s.err == nil {
		if s.at = jsonscan.SkipPlain(s.text, s.at); s.at == len(s.text) {
			s.failAsIncomplete()
			break
		}
		switch c := s.text[s.at]; {
		case c == '"':
			result := s.text[begin:s.at:s.at]
			s.at++
			if copied >= 0 {
				s.unescaped = append(s.unescaped, result...)
				result = s.unescaped[copied:len(s.unescaped):len(s.unescaped)]
			}
			s.hasRawBytes = s.hasRawBytes || !isASCII && !utf8.Valid(result)
			return result
		case c == '\\':
			if copied < 0 {
				copied = len(s.unescaped)
			}
			s.unescaped = append(s.unescaped, s.text[begin:s.at]...)
			s.escape()
			s.copyWithQuotes()
			begin = s.at
		case c == '\n' || c == '\r':
			s.fail(`a string has no closing quote; write a line break as \n`)
		case c < ' ':
			s.fail(`a string has the control character %q: write it as \u%04x`, c, c)
		default:
			s.at, isASCII = s.at+1, false
		}
	}
	return nil
}

// copyWithQuotes moves plain characters and escaped quotes to s.unescaped. JSON in a string has a quote every few bytes, so it copies
// eight bytes at a time, and then keeps as many of them as were plain.
func (s *scanner) copyWithQuotes() {
	const word = 8
	text, out := s.text[s.at:], s.unescaped
	for len(text) > word {
		w := binary.LittleEndian.Uint64(text)
		plain := bits.TrailingZeros64(jsonscan.MarkNotPlain(w)) / 8
		out = binary.LittleEndian.AppendUint64(out, w)
		out, text = out[:len(out)-word+plain], text[plain:]
		if plain == word {
			continue
		}
		if text[0] != '\\' || text[1] != '"' {
			break
		}
		out, text = append(out, '"'), text[2:]
	}
	s.at, s.unescaped = len(s.text)-len(text), out
}

// escape reads an escape sequence into s.unescaped.
func (s *scanner) escape() {
	if s.at+1 == len(s.text) {
		s.failAsIncomplete()
		return
	}
	c := s.text[s.at+1]
	switch c {
	case '"', '\\', '/':
	case 'b', 't', 'n', 'f', 'r':
		c = '\b' + byte(bytes.IndexByte([]byte("btn-fr"), c))
	case 'u':
		r := s.codeUnit()
		if utf16.IsSurrogate(r) {
			var second rune
			if s.at == len(s.text) || s.text[s.at] == '\\' {
				second = s.codeUnit()
			}
			if r = utf16.DecodeRune(r, second); r == utf8.RuneError && !s.isInNested {
				s.fail("a string has half of a surrogate pair: put binary data into valueBase64")
			}
		}
		s.unescaped = utf8.AppendRune(s.unescaped, r)
		return
	default:
		s.fail(`a backslash precedes %q: write a backslash as \\`, c)
	}
	s.unescaped, s.at = append(s.unescaped, c), s.at+2
}

// codeUnit reads \uXXXX.
func (s *scanner) codeUnit() rune {
	const length = len(`\u0000`)
	if s.at+length > len(s.text) {
		s.failAsIncomplete()
		return 0
	}
	text := s.text[s.at : s.at+length]
	n, err := strconv.ParseUint(string(text[2:]), 16, 16)
	if err != nil || text[0] != '\\' || text[1] != 'u' {
		s.fail(`found %q, want \u and four hexadecimal digits`, text)
	}
	s.at += length
	return rune(n)
}

// word reads a number or a literal, and does not check it.
func (s *scanner) word() []byte {
	s.peek()
	for begin := s.at; s.at < len(s.text) && s.err == nil; s.at++ {
		if c := s.text[s.at]; (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') && c != '-' && c != '+' && c != '.' {
			if s.at == begin {
				s.failAtNext("a value")
			}
			return s.text[begin:s.at:s.at]
		}
	}
	s.failAsIncomplete()
	return nil
}

// value reads any value. A string gives its content, null gives nil, and anything else gives compact JSON.
func (s *scanner) value() (data []byte, isJSON bool) {
	c := s.peek()
	begin := s.at
	switch c {
	case '"':
		return s.quoted("a string"), false
	case '{', '[':
		s.skipNested()
	default:
		if string(s.word()) == "null" {
			return nil, false
		}
	}
	if s.err != nil {
		return nil, false
	}
	if err := s.document.Check(s.text[begin:s.at]); err != nil {
		s.fail("%.40q is not JSON: %v", s.text[begin:s.at], err)
		return nil, false
	}
	kept := len(s.unescaped)
	s.unescaped = s.document.AppendCompact(s.unescaped)
	return slices.Clip(s.unescaped[kept:]), true
}

// skipNested moves past an object or an array. It checks only the strings.
func (s *scanner) skipNested() {
	kept := len(s.unescaped)
	s.isInNested = true
	defer func() { s.isInNested = false }()
	for depth := 0; s.err == nil; {
		switch s.peek() {
		case '"':
			s.quoted("a string")
			s.unescaped = s.unescaped[:kept]
			continue
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if s.err == nil {
			s.at++
		}
		if depth == 0 {
			return
		}
	}
}
