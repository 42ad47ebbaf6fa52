package restproxy

import (
	"bytes"
	"encoding/json"
	"errors"
)

// The functions in this file split JSON into its values without copying or examining them. encoding/json visits each
// byte twice, which alone takes longer than the rest of a produce request. These functions check only the
// punctuation between the values, so the caller must validate each value that it receives.

var errMalformedJSON = errors.New("malformed JSON")

// eachMember walks the object at the start of text, and returns the rest. consume gets the text from a member's value on,
// and returns what follows that value. Nested lists are thus read in one pass.
func eachMember(text []byte, consume func(name string, text []byte) ([]byte, error)) ([]byte, error) {
	return eachItem(text, '{', '}', func(text []byte) ([]byte, error) {
		quoted, rest := cutValue(text)
		if len(quoted) == 0 || quoted[0] != '"' || len(rest) == 0 || rest[0] != ':' {
			return nil, errMalformedJSON
		}
		name, err := memberName(quoted)
		if err != nil {
			return nil, errMalformedJSON
		}
		return consume(name, skipSpace(rest[1:]))
	})
}

// memberName unquotes a member name. It does not allocate for the names that occur in every record.
func memberName(quoted []byte) (string, error) {
	switch string(quoted) {
	case `"key"`:
		return "key", nil
	case `"value"`:
		return "value", nil
	}
	var name string
	err := json.Unmarshal(quoted, &name)
	return name, err
}

// eachItem walks the comma-separated list between two brackets at the start of text, and returns the rest without leading
// space. consume does the same for one item.
func eachItem(text []byte, opening, closing byte, consume func([]byte) ([]byte, error)) (rest []byte, err error) {
	if len(text) == 0 || text[0] != opening {
		return nil, errMalformedJSON
	}
	if text = skipSpace(text[1:]); len(text) > 0 && text[0] == closing {
		return skipSpace(text[1:]), nil
	}
	for {
		switch text, err = consume(text); {
		case err != nil:
			return nil, err
		case len(text) > 0 && text[0] == closing:
			return skipSpace(text[1:]), nil
		case len(text) == 0 || text[0] != ',':
			return nil, errMalformedJSON
		}
		text = skipSpace(text[1:])
	}
}

// cutValue returns the value at the start of text, or nothing if it is incomplete, and the rest without leading space.
func cutValue(text []byte) (value, rest []byte) {
	depth := 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			if i = closingQuote(text, i); i < 0 {
				return nil, nil
			}
		case '{', '[':
			depth++
			continue
		case '}', ']':
			if depth == 0 {
				return text[:i], text[i:]
			}
			depth--
		case ',', ':', ' ', '\t', '\r', '\n':
			if depth == 0 {
				return text[:i], skipSpace(text[i:])
			}
		default:
			continue
		}
		if depth == 0 {
			return text[:i+1], skipSpace(text[i+1:])
		}
	}
	if depth > 0 {
		return nil, nil
	}
	return text, nil
}

// closingQuote returns the index of the quote that ends the string which opens at i, or -1.
func closingQuote(text []byte, i int) int {
	for {
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return -1
		}
		i += n + 1
		backslashes := 0
		for text[i-1-backslashes] == '\\' {
			backslashes++
		}
		if backslashes%2 == 0 {
			return i
		}
	}
}

func skipSpace(text []byte) []byte {
	for len(text) > 0 && (text[0] == ' ' || text[0] == '\n' || text[0] == '\t' || text[0] == '\r') {
		text = text[1:]
	}
	return text
}
