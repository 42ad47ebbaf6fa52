package table

import (
	"bytes"
	"io"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/lib/bom"
)

const likelyName = `"?[\pL_][\pL\pS\d_ .()/%#?-]*"?`

// maxNameLength is not part of likelyName, where it would cost several megabytes.
const maxNameLength = 61

var (
	jsonStart = regexp.MustCompile(`^\s*(?:\[\s*)?(?:\{\s*["}]|\]\s*$)`)
	// likelyHeader matches two or more names. In prose, a space would follow the comma. Its classes of Unicode are slow to compile, so
	// that is no part of every command's start.
	likelyHeader = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^` + likelyName + `(?:([,;\t])` + likelyName + `)+$`)
	})
)

func startsAsJSON(start []byte) bool { return jsonStart.Match(start) }

func hasShortNames(header []byte) bool {
	isSeparator := func(r rune) bool { return strings.ContainsRune(usualSeparators, r) }
	for name := range bytes.FieldsFuncSeq(header, isSeparator) {
		if utf8.RuneCount(bytes.Trim(name, `"`)) > maxNameLength {
			return false
		}
	}
	return true
}

// HasTableName reports whether the name of a file says that it is a table.
func HasTableName(file string) bool {
	extension := strings.ToLower(filepath.Ext(file))
	return extension == ".csv" || extension == ".tsv"
}

// IsTable tells a table from JSON, for a file that must be one of them.
func IsTable(name string, content io.Reader) bool {
	start, _ := io.ReadAll(io.LimitReader(bom.NewReader(content), readBytes)) // The file's reader reports the error.
	firstLine, _, _ := bytes.Cut(bytes.TrimSpace(start), []byte("\n"))
	isJSON := bytes.HasPrefix(firstLine, []byte("{")) || startsAsJSON(start)
	return !isJSON && (HasTableName(name) || bytes.ContainsAny(firstLine, usualSeparators))
}

// Sign is what a line shows about input that is not read as a table.
type Sign uint8

// These are the results of [Watch.Line].
const (
	NoSign Sign = iota
	// FirstRow means that the line fits the header in the line before it.
	FirstRow
	// HalfCell means that the line is a row that ends within a quoted cell.
	HalfCell
)

// Watch looks for signs that lines are the rows of a table. The zero value is ready for the first line.
type Watch struct {
	// IsNamedTable says that the name of the file is that of a table, which may then lack a header.
	IsNamedTable bool

	hasHeader bool
	lines     int
	// columns is 0 unless all lines so far fit a table.
	columns   int
	separator byte
}

// Line examines the next line.
func (w *Watch) Line(line []byte) Sign {
	w.lines++
	if w.lines == 1 && len(line) < readBytes {
		if match := likelyHeader().FindSubmatch(line); match != nil && hasShortNames(line) {
			w.hasHeader, w.columns, w.separator = true, bytes.Count(line, match[1])+1, match[1][0]
			return NoSign
		}
		if at := bytes.IndexAny(line, usualSeparators); at >= 0 && w.IsNamedTable {
			w.columns, w.separator = maxColumns, line[at]
		}
	}
	if w.columns == 0 || len(line) == 0 {
		return NoSign
	}
	// Prose may begin with "hello,world", and go on with a quotation. So a quote at the start of a line needs more evidence.
	const enoughLines = 4
	switch cells, isOpen := w.countCells(line); {
	case isOpen && cells <= w.columns && (cells > 1 || w.IsNamedTable || w.lines > enoughLines):
		return HalfCell
	case !w.hasHeader:
	case cells != w.columns:
		w.columns = 0
	case w.lines == 2:
		return FirstRow
	}
	return NoSign
}

// IsOver reports whether a line has not fitted, so that no later one can be a sign.
func (w *Watch) IsOver() bool { return w.lines > 0 && w.columns == 0 }

func (w *Watch) countCells(line []byte) (cells int, isOpen bool) {
	if bytes.IndexByte(line, '"') < 0 {
		return bytes.Count(line, []byte{w.separator}) + 1, false
	}
	cells, start := 1, 0
	for i, c := range line {
		switch {
		case c == '"' && line[start] == '"':
			isOpen = !isOpen
		case c == w.separator && !isOpen:
			cells, start = cells+1, i+1
		}
	}
	return cells, isOpen
}
