package main

import (
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// style is an ANSI text attribute code.
type style string

const (
	bold style = "1"
	red  style = "31"
)

// isTerminal reports whether a reader or writer is a terminal.
func isTerminal(f any) bool {
	file, ok := f.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// isColoured reports whether out is a terminal that shows styles, and whose user wants them (no-color.org).
func isColoured(out any) bool {
	return isTerminal(out) && os.Getenv("NO_COLOR") == "" && os.Getenv("TERM") != "dumb"
}

// styled applies a style to text if out supports it.
func styled(out any, s style, text string) string {
	if !isColoured(out) {
		return text
	}
	return "\x1b[" + string(s) + "m" + text + "\x1b[0m"
}

// widthOf returns the line width of out; 0 means unlimited.
func widthOf(out any) int {
	if !isTerminal(out) {
		return 0
	}
	width, _, _ := term.GetSize(int(out.(*os.File).Fd())) // 0 if unknown.
	return width
}

// wrap word-wraps text to width, where 0 means unlimited. All lines start after indent.
func wrap(text, indent string, width int) string {
	if width <= 0 {
		return text
	}
	var b strings.Builder
	left := width - utf8.RuneCountInString(indent)
	for i, word := range strings.Split(text, " ") {
		n := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case n+1 > left:
			b.WriteString("\n" + indent)
			left = width - utf8.RuneCountInString(indent)
		default:
			b.WriteByte(' ')
			left--
		}
		b.WriteString(word)
		left -= n
	}
	return b.String()
}
