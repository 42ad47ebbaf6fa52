package cli_test

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/cli"
)

// Help is wrapped to the terminal's width, except for examples, which users copy.
func TestFoldHelp(t *testing.T) {
	long := strings.Repeat("long words ", 10)
	text := "Do it.\n" + long + "end\nhere.\n\nstore   what is kept for those who come late\n- " + long + "one\n- two\n\nExamples:\n  barnabas produce letters --file access.log\n\n" +
		"Available Commands:\n  produce     Write a record for each line of input\n  maintenance Say that a node will be away\n\nFlags:\n  -n, --number int   end after that many\n"
	want := `Do it.
long words long words long words long
words long words long words long words
long words long words long words end
here.

store   what is kept for those who come
        late
- long words long words long words long
  words long words long words long words
  long words long words long words one
- two

Examples:
  barnabas produce letters --file access.log

Available Commands:
  produce     Write a record for each
              line of input
  maintenance Say that a node will be
              away

Flags:
  -n, --number int
        end after that many
`
	if got := cli.FoldHelp(text, 40); got != want {
		t.Errorf("40 columns:\n%s", got)
	}
	if got := cli.FoldHelp(text, 500); got != strings.Replace(text, "end\nhere", "end here", 1) {
		t.Errorf("500 columns:\n%s", got)
	}
}
