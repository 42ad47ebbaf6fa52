package cli

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
)

// rootFooter ends the help of the root command.
const rootFooter = `kpax's "rollback" and the common commands and flags of rpk, kcat and Kafka's scripts work too.
Exit codes: 0 success; 1 failure (unreachable, rejected, not found); 2 usage error; 130 interrupted.
`

// usageWithSections returns a usage function that lists the commands of a section by importance. Cobra would sort them by
// name. Commands without sections keep the standard usage.
func usageWithSections(standard func(*cobra.Command) error) func(*cobra.Command) error {
	return func(cmd *cobra.Command) error {
		if len(cmd.Groups()) == 0 {
			return standard(cmd)
		}
		var text strings.Builder
		fmt.Fprintf(&text, "Usage:\n  %s [command]\n\nExamples:\n%s\n", cmd.CommandPath(), cmd.Example)
		for _, section := range cmd.Groups() {
			fmt.Fprintf(&text, "\n%s\n", section.Title)
			for _, c := range cmdline.SectionCommands(cmd, section) {
				fmt.Fprintf(&text, "  %-*s %s\n", c.NamePadding(), c.Name(), c.Short)
			}
		}
		fmt.Fprintf(&text, "\nFlags:\n%s\nUse \"%s [command] --help\" for more information about a command.\n", cmd.LocalFlags().FlagUsages(), cmd.CommandPath())
		if !cmd.HasParent() {
			text.WriteString(rootFooter)
		}
		_, err := io.WriteString(cmd.OutOrStderr(), text.String())
		return err
	}
}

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
