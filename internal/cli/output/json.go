package output

import (
	"encoding/json"
	"fmt"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// EscapeUnprintable escapes what compact JSON may still contain in strings, such as the one-character form of ESC [.
func EscapeUnprintable(text []byte) json.RawMessage {
	var escaped []byte
	for _, r := range string(text) {
		if unicode.IsPrint(r) {
			escaped = utf8.AppendRune(escaped, r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}
