package main

import (
	"fmt"
	"strings"
)

// tableFeatures compare CSV with JSON Lines that have the same records.
func tableFeatures() (rows []feature) {
	const target = 1.5
	shape := tableShape(12)
	var names []string
	for _, column := range shape.fields {
		names = append(names, column.name)
	}
	const consume = "barnabas consume TOPIC --from-beginning "
	asTable := "--format csv --columns " + strings.Join(names, ",")
	for _, f := range []format{plainJSON, avroFormat} {
		importing := func(export, name string) line {
			return func(w *world) string {
				file := fmt.Sprintf(`"$DIR/%s.%s"`, f.name, name)
				w.shell(onTopic(f, shape, consume+export+" > "+file)(w), 0)
				return fmt.Sprintf("barnabas produce %s --format %s --file %s", w.sinkTopic(f, shape), name, file)
			}
		}
		saving := shellPeer("consume --json of rows in "+f.name, onTopic(f, shape, consume+"--json"))
		restoring := shellPeer("produce --format json of rows in "+f.name, importing("--json", "json"))
		rows = append(rows,
			recordCommandRow("consume", "--format csv, "+f.name, onTopic(f, shape, consume+asTable), saving, target),
			recordCommandRow("produce", "--format csv, "+f.name, importing(asTable, "csv"), restoring, target))
	}
	return rows
}
