// Package table writes records as the rows of a CSV file, and makes records of such rows. The commands and the console both use it. It
// does not know where records come from or go to.
//
// As in PostgreSQL's COPY, an empty cell is null, and "" is empty text. encoding/csv can neither write nor report that difference, and
// it drops the carriage returns of quoted text, so the package has its own scanner.
package table

import (
	"bytes"
	"fmt"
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

// unescape takes a cell that begins with an apostrophe, and removes that if a formula follows. In a file that is not quoted as
// an export is, the apostrophe may be a part of the text, or an escape that a spreadsheet has saved again, so the user must decide.
func (r *Reader) unescape(column int) error {
	switch c := &r.rows.cells[column]; {
	case r.KeepsFormulas, !isFormula(c.text):
	case r.RemovesEscapes, c.isQuoted && r.hasQuotedHeader:
		c.text = c.text[1:]
	default:
		return r.atCell(column, fmt.Errorf("its apostrophe may be text, or an export's escape of a formula: %s", r.Remedies.Apostrophe))
	}
	return nil
}

// unescapeRow is quick for the many cells without an apostrophe.
func (r *Reader) unescapeRow() error {
	for i := range r.rows.cells {
		if text := r.rows.cells[i].text; len(text) < 2 || text[0] != '\'' {
			continue
		}
		if err := r.unescape(i); err != nil {
			return err
		}
	}
	return nil
}
