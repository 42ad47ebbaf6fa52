package restproxy

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
)

// maxFastDepth bounds the recursion of the fast path. Deeper values go to encoding/json, which has its own limit.
const maxFastDepth = 100

// compactJSON validates a value and removes its whitespace. It returns text itself if there is no whitespace.
// encoding/json can do the same, but makes a function call per byte, which was half the cost of producing JSON. It
// is therefore used only to explain errors.
func compactJSON(text []byte) ([]byte, error) {
	s := jsonScanner{rest: text}
	if valid := s.value(0); !valid || len(s.rest) > 0 {
		var compact bytes.Buffer
		err := json.Compact(&compact, text)
		return compact.Bytes(), err
	}
	if !s.sawSpace {
		return text, nil
	}
	compact := make([]byte, 0, len(text))
	for text = skipSpace(text); len(text) > 0; {
		end := 1
		if text[0] == '"' {
			end += closingQuote(text, 0)
		}
		compact, text = append(compact, text[:end]...), skipSpace(text[end:])
	}
	return compact, nil
}

// jsonScanner validates JSON. Each method consumes what it is named after, and reports whether that is valid.
type jsonScanner struct {
	rest     []byte
	sawSpace bool
}

// take consumes whitespace, and then c if that is next.
func (s *jsonScanner) take(c byte) bool {
	if rest := skipSpace(s.rest); len(rest) < len(s.rest) {
		s.rest, s.sawSpace = rest, true
	}
	if len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *jsonScanner) value(depth int) bool {
	switch {
	case depth > maxFastDepth:
		return false
	case s.take('"'):
		return s.restOfString()
	case s.take('{'):
		return s.restOfList(depth, '}')
	case s.take('['):
		return s.restOfList(depth, ']')
	}
	end, digits := 0, true
	for ; end < len(s.rest) && s.rest[end] > ' ' && s.rest[end] != ',' && s.rest[end] != ']' && s.rest[end] != '}'; end++ {
		digits = digits && s.rest[end]-'0' < 10
	}
	scalar := s.rest[:end]
	s.rest = s.rest[end:]
	return digits && end > 0 && scalar[0] != '0' || json.Valid(scalar)
}

func (s *jsonScanner) restOfList(depth int, closing byte) bool {
	if s.take(closing) {
		return true
	}
	for {
		hasName := closing == ']' || s.take('"') && s.restOfString() && s.take(':')
		if !hasName || !s.value(depth+1) {
			return false
		}
		if !s.take(',') {
			return s.take(closing)
		}
	}
}

func (s *jsonScanner) restOfString() bool {
	text := s.rest
	for {
		for len(text) >= 8 && isPlainText(binary.LittleEndian.Uint64(text)) {
			text = text[8:]
		}
		for len(text) > 0 && text[0] >= ' ' && text[0] != '"' && text[0] != '\\' {
			text = text[1:]
		}
		switch {
		case len(text) == 0 || text[0] < ' ':
			return false
		case text[0] == '"':
			s.rest = text[1:]
			return true
		case len(text) >= 2 && bytes.IndexByte([]byte(`"\/bfnrt`), text[1]) >= 0:
			text = text[2:]
		case len(text) >= 6 && text[1] == 'u' && len(bytes.TrimLeft(text[2:6], "0123456789abcdefABCDEF")) == 0:
			text = text[6:]
		default:
			return false
		}
	}
}

// isPlainText reports whether none of eight bytes is a control character, a quote or a backslash. Subtracting n from
// each byte sets the high bit of one that is less than n, and an exclusive or turns equality into "less than 1".
func isPlainText(word uint64) bool {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	return ((word-ones*' ')|((word^ones*'"')-ones)|((word^ones*'\\')-ones))&^word&highBits == 0
}
