package doctorcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/doctor"
	"github.com/barnabas-log/barnabas/internal/security/exposure"
)

// report is doctor's text. A terminal gets it in two parts, so that the cluster's findings do not wait for the tests of disks.
type report struct {
	isColored bool
	// printed counts the findings that have been printed.
	printed int
}

// print writes what has been found since the last call.
func (r *report) print(out io.Writer, findings doctor.Results, nodes []exposure.Node) (err error) {
	if r.printed == 0 {
		err = errors.Join(printPorts(out, nodes), printRoutes(out, nodes))
	}
	printFindings(out, findings[r.printed:], longestTitle(findings), r.isColored)
	r.printed = len(findings)
	return err
}

func longestTitle(findings doctor.Results) (longest int) {
	for _, x := range findings {
		longest = max(longest, utf8.RuneCountInString(x.Title()))
	}
	return longest
}

// printFindings prints each finding on a line, with its advice below. On a narrow terminal the result goes below the name of
// the check.
func printFindings(out io.Writer, findings doctor.Results, titleWidth int, isColored bool) {
	word := map[string]string{"ok": "ok    ", "note": "note  ", "change": "CHANGE"}
	if isColored {
		word = map[string]string{"ok": "\x1b[32mok\x1b[0m    ", "note": "\x1b[33mnote\x1b[0m  ", "change": "\x1b[31mCHANGE\x1b[0m"}
	}
	width, below := output.TextWidth(out), strings.Repeat(" ", len("CHANGE  "))
	between, indent := "  ", below+strings.Repeat(" ", titleWidth+2)
	if width > 0 && len(indent)+minFindingWidth > width {
		between, indent, titleWidth = "\n"+below, below, 0
	}
	for _, x := range findings {
		fmt.Fprintf(out, "%s  %-*s%s%s\n", word[x.Label()], titleWidth, x.Title(), between, output.Wrap(x.Evidence, indent, width))
		output.PrintRemedy(out, indent, x.Advice(), x.Command, x.Runbook)
	}
}

// minFindingWidth is the minimum width for a result printed beside the name of its check. The longest runbook fits.
const minFindingWidth = 80
