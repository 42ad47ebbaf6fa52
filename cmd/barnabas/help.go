package main

import (
	"bytes"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

// fitHelp wraps help to the terminal width. Piped output is unchanged.
func fitHelp(root *cobra.Command) {
	show := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, a []string) {
		out := cmd.OutOrStdout()
		width := widthOf(out)
		if width == 0 {
			show(cmd, a)
			return
		}
		var text bytes.Buffer
		cmd.SetOut(&text)
		show(cmd, a)
		cmd.SetOut(out)
		_, _ = io.WriteString(out, fold(text.String(), width)) // Like cobra, ignore the error: there is nowhere to report it.
	})
}

// explained matches a flag, command or other word that is followed by its description, or a list bullet.
var explained = regexp.MustCompile(`^( *(-\w, )?--[\w-]+( \S+)?| {0,2}[\w-]+) {2,}|^- `)

// listed matches an entry in a list of subcommands. The longest name is followed by a single space.
var listed = regexp.MustCompile(`^  [\w-]+ +`)

const (
	// leastBroken is the minimum length of a help line that continues on the next line.
	leastBroken = 100
	// leastBeside is the minimum width for a description printed beside its word.
	leastBeside = 25
)

// fold breaks help into lines of a width. Examples stay as they are, to be copied.
func fold(text string, width int) string {
	var lines []string
	goesOn := false // Whether this line continues the previous one.
	for line := range strings.SplitSeq(text, "\n") {
		sentence := line != "" && line[0] != ' ' && !explained.MatchString(line)
		if goesOn && sentence {
			lines[len(lines)-1] += " " + line
		} else {
			lines = append(lines, line)
		}
		goesOn = sentence && utf8.RuneCountInString(line) >= leastBroken
	}
	inList := false
	for i, line := range lines {
		word := explained.FindString(line)
		if inList = line == "Available Commands:" || inList && line != ""; inList {
			word = listed.FindString(line)
		}
		switch indent := strings.Repeat(" ", utf8.RuneCountInString(word)); {
		case word == "" && strings.HasPrefix(line, " "):
		case word != "" && len(indent)+leastBeside > width:
			lines[i] = strings.TrimRight(word, " ") + "\n        " + wrap(line[len(word):], "        ", width)
		default:
			lines[i] = word + wrap(line[len(word):], indent, width)
		}
	}
	return strings.Join(lines, "\n")
}
