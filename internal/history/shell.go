package history

import (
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
		quoted[i], s.isImpossible = phrase.ShellWord(word), s.isImpossible || strings.Contains(word, "\x00")
	}
	return strings.Join(quoted, " ")
}
