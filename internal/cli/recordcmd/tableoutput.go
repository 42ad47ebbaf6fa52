package recordcmd

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/table"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// columnFlags describe the output of --format csv.
type columnFlags struct {
	chosen        []table.Column
	keepsFormulas bool
}

func (f *columnFlags) add(flags *pflag.FlagSet) {
	flags.Func("columns", "with --format csv, the `fields` to print, such as .key,total,customer.name; may be repeated", f.choose)
	flags.BoolVar(&f.keepsFormulas, "no-formula-escape", false, "with --format csv, put no apostrophe before text that a spreadsheet would evaluate")
}

func (f *columnFlags) choose(list string) error {
	for _, text := range splitColumns(list) {
		c, err := table.ParseColumn(strings.TrimSpace(text))
		if err != nil {
			return err
		}
		f.chosen = append(f.chosen, c)
	}
	return nil
}

// splitColumns splits at the commas that are not in the quoted name of a path.
func splitColumns(list string) (texts []string) {
	start, isQuoted := 0, false
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\' && isQuoted:
			i++
		case c == '"':
			isQuoted = !isQuoted
		case c == ',' && !isQuoted:
			texts, start = append(texts, list[start:i]), i+1
		}
	}
	return append(texts, list[start:])
}

// startTable writes the header of --format csv. The topics must be known, because the rows of several topics name theirs.
func (d *session) startTable() (err error) {
	f := d.flags
	columns := f.columns.chosen
	if len(columns) == 0 {
		columns = table.WholeRecord()
		if len(d.topics) > 1 {
			columns = append(columns, table.Parts("topic")...)
		}
		if f.level != readCommitted {
			columns = append(columns, table.Parts("aborted")...)
		}
	}
	show := func(r *cluster.Record, side recordview.Side) (recordview.Shown, error) {
		return d.view.show(r, side, serde.Readable)
	}
	d.table, err = table.NewWriter(d.escape.Writer(d.out), columns, show)
	if err != nil {
		return misuse.Errorf("--columns: %w", err)
	}
	d.table.KeepsFormulas, d.print = f.columns.keepsFormulas, d.table.Write
	return d.table.WriteHeader()
}

// endTable names the columns that have stayed empty because no record has their field.
func (d *session) endTable() {
	if d.table == nil {
		return
	}
	for _, c := range d.table.Unmatched() {
		d.note("warning: no record has the field %s, so its column is empty", phrase.Printable(c.String()))
	}
}
