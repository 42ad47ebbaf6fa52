package sdnotify

import (
	"io"
	"os"
	"regexp"
)

// WithPriorities returns w, unless that is the journal. It then returns a writer for a handler of log/slog, which
// prefixes each record with its syslog priority. The journal removes the prefix.
func WithPriorities(w io.Writer) io.Writer {
	// The variable alone proves nothing, because child processes with another output inherit it.
	if f, ok := w.(*os.File); ok && streamID(f) != "" && streamID(f) == os.Getenv("JOURNAL_STREAM") {
		return priorityWriter{w}
	}
	return w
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
