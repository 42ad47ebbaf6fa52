package table

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
)

// Options say how rows become records. With the zero value, the header shows the separator, and all cells are text.
type Options struct {
	// Separator is 0 if the header shows it.
	Separator byte
	// DecimalMark is '.' or ','. With 0, it is a point, and a number that may have a thousands separator is rejected.
	DecimalMark byte
	// Null is the text of a cell without quotes that stands for null. Unless it is "", an empty cell is empty text.
	Null string
	// KeepsFormulas leaves the apostrophe before a formula in place.
	KeepsFormulas bool
	// RemovesEscapes removes it even if the file is not quoted as an export is. Without either option, such a cell is rejected.
	RemovesEscapes bool
	// KeyColumns name the columns that give the key.
	KeyColumns []string
	// ColumnTypes take precedence over the schemas.
	ColumnTypes map[string]fieldtype.Set
	Schemas     Schemas
	Remedies    Remedies
}

// Remedies tell the user of a command or a form how to set an option. Each is an imperative, such as "add --separator".
type Remedies struct{ Separator, DecimalMark, Null, Apostrophe string }

// Schemas are the types of a topic's keys and values. Each is nil without a schema.
type Schemas struct{ Key, Value fieldtype.Lookup }

// SchemasOf returns the types of the schemas with which a view encodes new records.
func SchemasOf(ctx context.Context, v *recordview.View, topic string) (s Schemas, err error) {
	s.Value, err = v.FieldTypes(ctx, topic, recordview.Value)
	if err != nil {
		return s, err
	}
	s.Key, err = v.FieldTypes(ctx, topic, recordview.Key)
	return s, err
}

// SetSeparator reads a character, or the word "tab". "" leaves the separator to the header.
func (o *Options) SetSeparator(text string) error {
	switch {
	case text == "":
		o.Separator = 0
	case text == "tab" || text == `\t`:
		o.Separator = '\t'
	case len(text) > 1 || text[0] > unicode.MaxASCII || strings.ContainsAny(text, "\" \r\n"):
		return fmt.Errorf("%.20q cannot separate cells: want one character such as ';', or tab", text)
	default:
		o.Separator = text[0]
	}
	return nil
}

// SetDecimalMark reads "point", "comma", one of those characters, or "" for the default.
func (o *Options) SetDecimalMark(text string) error {
	mark, isKnown := map[string]byte{"": 0, "point": '.', ".": '.', "comma": ',', ",": ','}[text]
	if !isKnown {
		return fmt.Errorf("%.20q is no decimal mark: want point or comma", text)
	}
	o.DecimalMark = mark
	return nil
}

// AddTypes reads a list such as "total=number,paid=boolean".
func (o *Options) AddTypes(list string) error {
	known := map[string]fieldtype.Set{
		"text": fieldtype.Text, "number": fieldtype.Fraction, "integer": fieldtype.Integer, "boolean": fieldtype.Boolean, "json": anyJSON,
	}
	if o.ColumnTypes == nil {
		o.ColumnTypes = map[string]fieldtype.Set{}
	}
	for rest := strings.TrimSpace(list); rest != ""; {
		var column, name string
		column, rest, _ = strings.Cut(rest, "=") // The name of a column may have commas.
		name, rest, _ = strings.Cut(rest, ",")
		types := known[strings.TrimSpace(name)]
		if types == 0 {
			return fmt.Errorf("%.80q is not a list such as total=number,paid=boolean: the types are text, number, integer, boolean and json", list)
		}
		o.ColumnTypes[strings.TrimSpace(column)] = types
	}
	return nil
}
