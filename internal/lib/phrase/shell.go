package phrase

import (
	"fmt"
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w./-][\w.,:=/@-]*$`)

// ShellWord returns printable text that a shell reads as the one word. Backslashes go outside single quotes, where fish reads
// them as the other shells do.
func ShellWord(word string) string {
	switch {
	case plainWord.MatchString(word):
		return word
	case Printable(word) == word:
		return "'" + strings.NewReplacer(`'`, `'\''`, `\`, `'\\'`).Replace(word) + "'"
	}
	// Quotes are escaped by number too, so that a shell without $'…' still sees one harmless word.
	escaped := []byte("$'")
	for _, b := range []byte(word) {
		if b < ' ' || b > '~' || b == '\'' || b == '\\' {
			escaped = fmt.Appendf(escaped, `\%03o`, b)
		} else {
			escaped = append(escaped, b)
		}
	}
	return string(escaped) + "'"
}
