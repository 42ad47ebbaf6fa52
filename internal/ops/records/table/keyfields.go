package table

import (
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordfield"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// KeyFields takes the key of a record from its JSON value, as [Options.KeyColumns] takes it from a row.
type KeyFields struct {
	// Schema is that of the keys, or nil.
	Schema fieldtype.Lookup

	paths []recordfield.Path
	// labels has the last name of each path in quotes, with a colon.
	labels   [][]byte
	document jsonscan.Document
	key      []byte
}

// ParseKeyFields reads names such as id, customer.id or .value.customer.id.
func ParseKeyFields(names []string) (*KeyFields, error) {
	k, isTaken := new(KeyFields), map[string]bool{}
	for _, text := range names {
		path, err := parseField(text)
		if err != nil {
			return nil, err
		}
		name := path.Label()
		if names := path.Names(); names != nil {
			name = names[len(names)-1]
		}
		if path.Part != recordfield.Value {
			return nil, fmt.Errorf("%s is not a field of the value", path)
		}
		if isTaken[name] {
			return nil, fmt.Errorf("the key would have two fields named %.60q", name)
		}
		isTaken[name] = true
		k.paths, k.labels = append(k.paths, path), append(k.labels, append(jsonscan.Minimal.AppendString(nil, []byte(name)), ':'))
	}
	return k, nil
}

// KeyOf returns the key for a value. It is valid until the next call.
func (k *KeyFields) KeyOf(value []byte) (recordview.Part, error) {
	root, err := k.document.Parse(value)
	if err != nil {
		return recordview.Part{}, errors.New("the value is not JSON, so it has no field for the key")
	}
	k.key = append(k.key[:0], '{')
	for i, path := range k.paths {
		switch field := path.Find(root); {
		case field.Kind() == jsonscan.Absent || field.Kind() == jsonscan.Null:
			return recordview.Part{}, fmt.Errorf("the key is missing: the line has no value for %s", path.Label())
		case isObjectKey(k.Schema, len(k.paths)) && (len(k.paths) > 1 || field.Kind() != jsonscan.Object):
			k.key = append(append(append(k.key, k.labels[i]...), field.Raw()...), ',')
		case k.Schema == nil && field.Kind() == jsonscan.String:
			return recordview.Part{Data: field.Text()}, nil
		default:
			return recordview.Part{Data: field.Raw(), IsJSON: true}, nil
		}
	}
	k.key[len(k.key)-1] = '}'
	return recordview.Part{Data: k.key, IsJSON: true}, nil
}

// AddTo gives a key to each of the lines that has none. warn gets doubts about the current line.
func (k *KeyFields) AddTo(lines recordfile.Lines, warn func(string)) recordfile.Lines {
	return &keyedLines{Lines: lines, fields: k, warn: warn}
}

type keyedLines struct {
	recordfile.Lines
	fields    *KeyFields
	warn      func(string)
	hasWarned bool
}

func (k *keyedLines) Next() (*recordfile.Line, error) {
	l, err := k.Lines.Next()
	switch {
	case err != nil || !l.IsToBeWritten():
	case l.Key.Data == nil:
		l.Key, err = k.fields.KeyOf(l.Value.Data)
		if err != nil {
			err = k.AtLine(err)
		}
	case !k.hasWarned:
		k.hasWarned = true
		k.warn("a record that has a key of its own keeps it")
	}
	return l, err
}
