package history

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// shell writes commands for a POSIX shell.
type shell struct {
	connection []string // Flags that every barnabas command gets.
	// isImpossible is set once a word has a NUL byte, which no argument can hold.
	isImpossible bool
}

// barnabas returns a command line. Each flag must be one word, such as --name=value.
func (s *shell) barnabas(command string, args []string, flags ...string) string {
	words := slices.Concat(args, flags, s.connection)
	if slices.ContainsFunc(args, func(arg string) bool { return arg != "-" && strings.HasPrefix(arg, "-") }) {
		words = slices.Concat(flags, s.connection, []string{"--"}, args)
	}
	return "barnabas " + command + " " + s.words(words...)
}

func (s *shell) words(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i], s.isImpossible = quote(word), s.isImpossible || strings.Contains(word, "\x00")
	}
	return strings.Join(quoted, " ")
}

var plainWord = regexp.MustCompile(`^[\w./-][\w.,:=/@-]*$`)

// quote returns printable text that a shell reads as the one word. Backslashes go outside single quotes, where fish reads
// them as the other shells do.
func quote(word string) string {
	switch {
	case plainWord.MatchString(word):
		return word
	case phrase.Printable(word) == word:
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
