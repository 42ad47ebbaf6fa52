package sdnotify

import (
	"io"
	"os"
	"regexp"
	"strings"
)

// WithPriorities returns w, unless that is the journal. It then returns a writer for a handler of log/slog, which
// prefixes each record with its syslog priority. The journal removes the prefix.
func WithPriorities(w io.Writer) io.Writer {
	if isJournal(w) {
		return priorityWriter{w}
	}
	return w
}

// MarkAsError gives each line of a text the priority of an error, if w is the journal.
func MarkAsError(w io.Writer, text string) string {
	if !isJournal(w) {
		return text
	}
	return priorities["ERROR"] + strings.ReplaceAll(text, "\n", "\n"+priorities["ERROR"])
}

// isJournal does not trust the variable alone, because child processes with another output inherit it.
func isJournal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && streamID(f) != "" && streamID(f) == os.Getenv("JOURNAL_STREAM")
}

type priorityWriter struct{ journal io.Writer }

// Debug records keep the default priority, so that a journal that drops debug messages still has those that were asked for.
var (
	levelField = regexp.MustCompile(`level(?:=|":")([A-Z]+)`)
	priorities = map[string]string{"ERROR": "<3>", "WARN": "<4>"}
)

func (w priorityWriter) Write(record []byte) (int, error) {
	prefix := ""
	if m := levelField.FindSubmatch(record); m != nil {
		prefix = priorities[string(m[1])]
	}
	n, err := w.journal.Write(append([]byte(prefix), record...))
	return max(0, n-len(prefix)), err
}
