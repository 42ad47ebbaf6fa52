// Package table writes records as the rows of a CSV file, and makes records of such rows. The commands and the console both use it. It
// does not know where records come from or go to.
//
// As in PostgreSQL's COPY, an empty cell is null, and "" is empty text. encoding/csv can neither write nor report that difference, and
// it drops the carriage returns of quoted text, so the package has its own scanner.
package table

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// isFormula reports whether a spreadsheet could evaluate the text after any leading apostrophes. Those are skipped so that the escape
// can be reversed: a text that looks escaped is escaped once more.
func isFormula(text []byte) bool {
	if len(text) == 0 || text[0] > '@' && text[0] < utf8.RuneSelf { // Most texts begin with a letter or a bracket.
		return false
	}
	text = bytes.TrimLeft(text, "'")
	if len(text) > 0 && strings.IndexByte("\t\r\n", text[0]) >= 0 {
		return true
	}
	first, _ := utf8.DecodeRune(bytes.TrimLeftFunc(text, unicode.IsSpace))
	return strings.ContainsRune("=+-@＝＋－＠", first) && !jsonscan.IsNumber(text) && !isNonFinite(text)
}

// unescape removes the apostrophe that [Writer] puts before a formula.
func unescape(text []byte) []byte {
	if len(text) > 0 && text[0] == '\'' && isFormula(text) {
		return text[1:]
	}
	return text
}
