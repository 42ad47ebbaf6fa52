package changeevent

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// An event does not say whether "before" is the whole old row. Unless a table has REPLICA IDENTITY FULL, PostgreSQL sends only the
// columns of its identity, which are NOT NULL. Debezium fills the others with null, their default, or the zero value of their type. So
// completeness must be told from values that cannot be such fillers.

// row has a cell for each column of the table.
type row []cell

type cell struct {
	avroschema.Column
	// before and after are JSON, or nil if the event lacks the column.
	before, after      []byte
	isKey, mayBeFiller bool
}

func rowOf(columns []avroschema.Column, key, before, after jsonscan.Value) row {
	r := make(row, len(columns))
	for i, column := range columns {
		c := cell{Column: column, before: rawOf(before.Get(column.Name)), after: rawOf(after.Get(column.Name))}
		c.isKey = key.Get(column.Name).Kind() != jsonscan.Absent
		if !c.isKey {
			c.mayBeFiller = isZero(before.Get(column.Name)) || bytes.Equal(c.before, column.Default) || isPlaceholder(c.before)
		}
		r[i] = c
	}
	return r
}

func rawOf(v jsonscan.Value) []byte {
	if v.Kind() == jsonscan.Absent {
		return nil
	}
	return v.Raw()
}

// zeroText matches the text of what Debezium gives a required column without a value: nothing, zero, the epoch, or empty JSON.
var zeroText = regexp.MustCompile(`^(1970-01-01T?)?[-0:.Z]*$|^(\{\}|A+=*|\x00+|P0Y0M0DT0H0M0S)$`)

// isZero counts every struct as zero, because the fillers of types such as geometries are not known.
func isZero(v jsonscan.Value) bool {
	switch v.Kind() {
	case jsonscan.True:
		return false
	case jsonscan.Number:
		return zeroText.Match(v.Raw())
	case jsonscan.String:
		return zeroText.Match(v.Text())
	case jsonscan.Array:
		return v.Len() == 0
	}
	return true
}

func (c cell) isChanged() bool {
	return c.after != nil && !isPlaceholder(c.after) && !bytes.Equal(c.before, c.after)
}

func (r row) has(test func(cell) bool) bool { return slices.ContainsFunc(r, test) }

func (r row) lacksValue() bool {
	return r.has(func(c cell) bool { return c.before == nil || isPlaceholder(c.before) })
}

// isSurelyComplete reports whether the old row has no possible filler, or a value in a column that cannot be part of an identity.
func (r row) isSurelyComplete() bool {
	hasNullableValue := r.has(func(c cell) bool { return c.IsOptional && !c.isKey && !c.mayBeFiller })
	return !r.lacksValue() && (hasNullableValue || !r.has(func(c cell) bool { return c.mayBeFiller }))
}

// looksLikeFullUpdate is for an old row whose nullable columns are all null or at their defaults. An update has a partial one only if
// the identity is an index beyond the key, and one of that index's columns has changed. Typically the fillers then differ from the new
// row too, and no other column has kept a value.
func (r row) looksLikeFullUpdate() bool {
	keepsValue := r.has(func(c cell) bool { return !c.isKey && !c.mayBeFiller && !c.isChanged() })
	changesValue := r.has(func(c cell) bool { return !c.mayBeFiller && c.isChanged() })
	changesFiller := r.has(func(c cell) bool { return c.mayBeFiller && c.isChanged() })
	hasKey := r.has(func(c cell) bool { return c.isKey })
	return !r.lacksValue() && hasKey && keepsValue && !(changesValue && changesFiller)
}
