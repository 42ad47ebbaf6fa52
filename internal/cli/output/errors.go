package output

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// FormatError formats an error with each line made safe for a terminal.
func FormatError(err error) string {
	lines := strings.Split(err.Error(), "\n")
	for i, l := range lines {
		lines[i] = phrase.Printable(l)
	}
	return strings.Join(lines, "\n")
}
