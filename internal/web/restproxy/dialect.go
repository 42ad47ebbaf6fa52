package restproxy

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/wire"
)

// inDialect returns an encoder that stores JSON text as http.api.dialect says. The bytes of a key decide its partition.
func (p *Proxy) inDialect(f format, encode encoder) encoder {
	if !p.opts.ConfluentDialect || f != formatJSON && f != formatJSONSchema {
		return encode
	}
	return func(text []byte) ([]byte, error) {
		text, err := compactJSON(text)
		if err != nil {
			return nil, err
		}
		return encode(withJacksonEscapes(text))
	}
}

// withJacksonEscapes spells the strings in valid JSON as the Jackson library does, which escapes only quotes, backslashes,
// control characters and surrogates.
func withJacksonEscapes(text []byte) []byte {
	const firstOfFourBytes = 0xf0
	if !slices.ContainsFunc(text, func(c byte) bool { return c == '\\' || c >= firstOfFourBytes }) {
		return text
	}
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		switch {
		case r == '\\' && text[1] == 'u':
			unit, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
			out, n = appendCodeUnit(out, rune(unit)), 6
		case r == '\\' && text[1] == '/':
			out, n = append(out, '/'), 2
		case r == '\\':
			out, n = append(out, text[:2]...), 2
		case utf16.RuneLen(r) == 2:
			high, low := utf16.EncodeRune(r)
			out = appendCodeUnit(appendCodeUnit(out, high), low)
		default:
			out = append(out, text[:n]...)
		}
		text = text[n:]
	}
	return out
}

func appendCodeUnit(b []byte, unit rune) []byte {
	if i := strings.IndexRune("\"\\\b\t\n\f\r", unit); i >= 0 {
		return append(b, '\\', `"\btnfr`[i])
	}
	if unit < ' ' || utf16.IsSurrogate(unit) {
		return fmt.Appendf(b, `\u%04X`, unit)
	}
	return utf8.AppendRune(b, unit)
}

// withDialectErrors makes metadata and administration routes report an unknown topic as http.api.dialect says.
func (p *Proxy) withDialectErrors(routes []route) []route {
	if !p.opts.ConfluentDialect {
		return routes
	}
	for i, r := range routes {
		routes[i].serve = func(q *request) error {
			err := r.serve(q)
			if errors.Is(err, wire.UnknownTopicOrPartition) {
				return gateway.Errorf(40403, "%v", err)
			}
			return err
		}
	}
	return routes
}
