package output

import (
	"fmt"
	"io"
)

// maxTextWidth keeps sentences readable on a wide terminal.
const maxTextWidth = 100

// TextWidth is the width to [Wrap] sentences to. Output for a program is not wrapped, so that it can be searched.
func TextWidth(out io.Writer) int { return min(Width(out), maxTextWidth) }

// PrintRemedy prints what to do about a finding, leaving out the empty parts. A command stays on one line, to be pasted.
func PrintRemedy(out io.Writer, indent, remedy, command, runbook string) {
	if remedy != "" {
		fmt.Fprintf(out, "%s→ %s\n", indent, Wrap(remedy, indent+"  ", TextWidth(out)))
	}
	if command != "" {
		fmt.Fprintf(out, "%s  %s\n", indent, command)
	}
	if runbook != "" {
		fmt.Fprintf(out, "%s  see %s\n", indent, runbook)
	}
}
