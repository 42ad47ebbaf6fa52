package recordcmd

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/record"
)

// lineFormat describes an input line with kcat's format specifiers: literal text, and fields that each end where
// the following text begins.
type lineFormat struct {
	before []byte // the text before the first field
	fields []lineField
}

type lineField struct {
	letter byte
	until  []byte // The text that ends the field. Empty if the field runs to the end of the line.
}

// parseLineFormat reads --format.
func parseLineFormat(s string) (lineFormat, error) {
	var f lineFormat
	s = strings.TrimSuffix(strings.TrimSuffix(s, `\n`), "\n") // rpk's formats include the end of the line.
	text := &f.before
	for i := 0; i < len(s); {
		if s[i] != '%' {
			b, length := escaped(s[i:])
			*text = append(*text, b)
			i += length
			continue
		}
		letter := byte(0)
		if i+1 < len(s) {
			letter = s[i+1]
		}
		i += 2
		switch {
		case letter == '%':
			*text = append(*text, '%')
			continue
		case letter == 0 || !strings.ContainsRune("ksvhT", rune(letter)):
			return f, fmt.Errorf("%q is not a field: want %%k for the key, %%v or %%s for the value, %%h for headers, %%T for the time, %%%% for a percent sign", s[i-2:min(i, len(s))])
		case len(f.fields) > 0 && len(*text) == 0:
			return f, fmt.Errorf("no separator between %%%c and %%%c", f.fields[len(f.fields)-1].letter, letter)
		}
		f.fields = append(f.fields, lineField{letter: letter})
		text = &f.fields[len(f.fields)-1].until
	}
	if len(f.fields) == 0 {
		return f, fmt.Errorf("the format has no field: want at least one, such as %%v")
	}
	return f, nil
}

// read parses a line into r. The fields of r point into line.
func (f lineFormat) read(line []byte, r *record.Record) error {
	rest, ok := bytes.CutPrefix(line, f.before)
	if !ok {
		return fmt.Errorf("it does not begin with %q", f.before)
	}
	r.Value = nil
	for i, x := range f.fields {
		field := rest
		switch last := i == len(f.fields)-1; {
		case last:
			field, ok = bytes.CutSuffix(rest, x.until)
		default:
			field, rest, ok = bytes.Cut(rest, x.until)
		}
		if !ok {
			return fmt.Errorf("missing %q after %%%c", x.until, x.letter)
		}
		if err := x.store(field, r); err != nil {
			return err
		}
	}
	return nil
}

func (x lineField) store(field []byte, r *record.Record) (err error) {
	switch x.letter {
	case 'k':
		r.Key = field
	case 's', 'v':
		r.Value = field
	case 'T':
		if r.Timestamp, err = strconv.ParseInt(string(field), 10, 64); err != nil || r.Timestamp < 0 {
			return fmt.Errorf("%%T is %q: want milliseconds since 1970", field)
		}
	case 'h':
		if len(field) == 0 {
			return nil
		}
		headers, err := parseHeaders(strings.Split(string(field), ","))
		if err != nil {
			return fmt.Errorf("%%h is %q: want key=value,key=value", field)
		}
		r.Headers = append(headers, r.Headers...)
	}
	return nil
}
