package cli

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/output"
)

// fitHelp wraps help to the terminal width. Piped output is unchanged.
func fitHelp(root *cobra.Command) {
	show := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, a []string) {
		out := cmd.OutOrStdout()
		width := output.Width(out)
		if width == 0 {
			show(cmd, a)
			return
		}
		var text bytes.Buffer
		cmd.SetOut(&text)
		show(cmd, a)
		cmd.SetOut(out)
		_, _ = io.WriteString(out, FoldHelp(text.String(), width)) // Like cobra, ignore the error: there is nowhere to report it.
	})
}

// describedItem matches a flag, command or other word that is followed by its description, or a list bullet.
var describedItem = regexp.MustCompile(`^( *(-\w, )?--[\w-]+( \S+)?| {0,2}[\w-]+) {2,}|^- `)

// commandEntry matches an entry in a list of subcommands. The longest name is followed by a single space.
var commandEntry = regexp.MustCompile(`^  [\w-]+ +`)

// commandsTitle matches the heading of a list of subcommands.
var commandsTitle = regexp.MustCompile(`^\w[\w ]* [Cc]ommands:$`)

const (
	// minContinuedLine is the minimum length of a help line that continues on the next line.
	minContinuedLine = 100
	// minDescriptionWidth is the minimum width for a description printed beside its word.
	minDescriptionWidth = 25
)

// FoldHelp wraps help text to width. Examples are not wrapped, so that users can copy them.
func FoldHelp(text string, width int) string {
	var lines []string
	continues := false // Whether this line continues the previous one.
	for line := range strings.SplitSeq(text, "\n") {
		sentence := line != "" && line[0] != ' ' && !describedItem.MatchString(line)
		if continues && sentence {
			lines[len(lines)-1] += " " + line
		} else {
			lines = append(lines, line)
		}
		continues = sentence && utf8.RuneCountInString(line) >= minContinuedLine
	}
	inList := false
	for i, line := range lines {
		word := describedItem.FindString(line)
		if inList = commandsTitle.MatchString(line) || inList && line != ""; inList {
			word = commandEntry.FindString(line)
		}
		switch indent := strings.Repeat(" ", utf8.RuneCountInString(word)); {
		case word == "" && strings.HasPrefix(line, " "):
		case word != "" && len(indent)+minDescriptionWidth > width:
			lines[i] = strings.TrimRight(word, " ") + "\n        " + output.Wrap(line[len(word):], "        ", width)
		default:
			lines[i] = word + output.Wrap(line[len(word):], indent, width)
		}
	}
	return strings.Join(lines, "\n")
}
