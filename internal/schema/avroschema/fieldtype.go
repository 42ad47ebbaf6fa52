package avroschema

import "github.com/barnabas-log/barnabas/internal/schema/fieldtype"

// FieldType is a [fieldtype.Lookup]. It looks into records and maps, also if they are optional.
func (t *Transcoder) FieldType(names ...string) fieldtype.Set {
	n, presence := t.root, fieldtype.Set(0)
	for _, name := range names {
		if n.optionalAt >= 0 {
			n = n.alternatives[n.optionalAt]
		}
		switch at, isField := n.indexes[name]; {
		case n.kind == "map":
			n, presence = n.inner, fieldtype.Absent
		case n.kind != "record" || !isField:
			return 0
		case n.recordFields[at].fallbackBytes > 0:
			n, presence = n.recordFields[at].node, fieldtype.Absent
		default:
			n, presence = n.recordFields[at].node, 0
		}
	}
	return n.fieldType() | presence
}

func (n *node) fieldType() (set fieldtype.Set) {
	switch {
	case n.decimal != nil, n.connect.decimal != nil, n.connect.isVariableDecimal:
		return fieldtype.Fraction
	case n.logical.unit > 0, n.connect.time != nil, n.isUUID:
		// A number for a date would be a spreadsheet's count of days, which begins in another year.
		return fieldtype.Symbol
	}
	switch n.kind {
	case "null":
		return fieldtype.Null
	case "boolean":
		return fieldtype.Boolean
	case "int", "long":
		return fieldtype.Integer
	case "float", "double":
		return fieldtype.Fraction | fieldtype.NonFinite
	case "string":
		return fieldtype.Text
	case "enum":
		return fieldtype.Symbol
	case "bytes", "fixed":
		return fieldtype.Latin1
	case "array":
		return fieldtype.List
	case "record", "map":
		return fieldtype.Object
	}
	for _, branch := range n.alternatives {
		set |= branch.fieldType()
	}
	if n.isChoice() {
		set |= fieldtype.Branch
	}
	return set
}

// Field implements [fieldtype.Error].
func (e *fieldError) Field() string { return e.path }
