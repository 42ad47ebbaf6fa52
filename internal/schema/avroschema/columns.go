package avroschema

import "math"

// Column is a field of a table's row in a change event.
type Column struct {
	Name       string
	IsOptional bool
	// Default is JSON in the readable form. It is nil if the column has no default.
	Default []byte
}

// Columns returns the fields of the record in the field "before", or nil if the schema has no such field.
func (t *Transcoder) Columns() (columns []Column) {
	at, ok := t.root.indexes["before"]
	if !ok || t.root.kind != "record" {
		return nil
	}
	row := t.root.recordFields[at].node
	if row.optionalAt >= 0 {
		row = row.alternatives[row.optionalAt]
	}
	var scratch Scratch
	for _, f := range row.recordFields {
		column := Column{Name: f.name, IsOptional: f.node.nullAt >= 0}
		if f.fallbackBytes > 0 { // The default is valid, and within the limit for all defaults.
			column.Default, _ = (&Transcoder{root: f.node}).ToJSON(f.fallback, true, math.MaxInt64, &scratch)
		}
		columns = append(columns, column)
	}
	return columns
}
