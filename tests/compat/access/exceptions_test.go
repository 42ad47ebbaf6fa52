//go:build integration

package access

import (
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/layout"
)

// exception lets Barnabas serve a probe that Kafka rejects, to the clients to which Kafka serves another on the same port.
type exception struct{ listener, probe, ifKafkaServes string }

// exceptions are those of docs/internals/formats/private-protocol.md, and say whether a layout has needed them.
type exceptions map[exception]bool

func readExceptions(t *testing.T) exceptions {
	t.Helper()
	all := exceptions{}
	probes := newVariables(t).probes(t, layout.Named(t, "plaintext").Render(t, 1)[0])
	known := func(cell string) string {
		name := strings.Trim(cell, "`")
		if !slices.ContainsFunc(probes, func(p probe) bool { return p.name == name }) {
			t.Fatalf("docs/internals/formats/private-protocol.md names %s, which is not a probe", cell)
		}
		return name
	}
	for _, row := range tableAfter(t, readFile(t, "../../../docs/internals/formats/private-protocol.md"), "## Requests that Kafka rejects") {
		for name := range strings.SplitSeq(row[1], ", ") {
			all[exception{row[0], known(name), known(row[2])}] = false
		}
	}
	return all
}

// allow reports whether an exception covers a probe, and notes that it was needed.
func (all exceptions) allow(f *layout.File, l *layout.Listener, probe string, kafka outcomes) (allowed bool) {
	roles := map[string]bool{"broker": l != f.Controller, "inter-broker": l == f.InterBroker, "controller": l == f.Controller}
	for e := range all {
		if e.probe == probe && roles[e.listener] && kafka.recorded(e.ifKafkaServes).isServed() {
			all[e], allowed = true, true
		}
	}
	return allowed
}

// tableAfter returns the cells of the first Markdown table after a heading, without the table's head.
func tableAfter(t *testing.T, page, heading string) (rows [][]string) {
	t.Helper()
	_, page, _ = strings.Cut(page, "\n"+heading+"\n")
	_, page, found := strings.Cut(page, "---|\n")
	if !found {
		t.Fatalf("there is no table after %q", heading)
	}
	table, _, _ := strings.Cut(page, "\n\n")
	for line := range strings.Lines(table) {
		rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
	}
	return rows
}
