package avroschema

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// FromJSON encodes a text so that equal values have equal bytes, as [Schema.Canonicalize] does. It returns [ErrTooLarge] if the defaults
// of the missing fields take more than limit bytes once they are decoded.
func (t *Transcoder) FromJSON(text []byte, in Input, limit int64, scratch *Scratch) ([]byte, error) {
	value, err := scratch.document.Parse(text)
	if err != nil {
		return nil, err
	}
	e := encoder{Input: in, left: limit, out: scratch.out[:0], given: scratch.given[:0], defaults: scratch.defaults[:0]}
	err = e.value(t.root, value)
	scratch.out, scratch.given, scratch.defaults = e.out, e.given, e.defaults
	if err != nil {
		return nil, err
	}
	return e.withDefaults(), nil
}

// encoder is the state of one call of FromJSON.
type encoder struct {
	Input
	left int64
	// out lacks the defaults, which are inserted only once it is known that they are within the limit.
	out      []byte
	defaults []insertion
	// given is a stack with a member for each field of the records that are being encoded. Those of missing fields are absent.
	given []jsonscan.Member
}

type insertion struct {
	at    int
	field *recordField
}

func (e *encoder) withDefaults() []byte {
	size := len(e.out)
	for _, d := range e.defaults {
		size += len(d.field.fallback)
	}
	data, done := make([]byte, 0, size), 0
	for _, d := range e.defaults {
		data, done = append(append(data, e.out[done:d.at]...), d.field.fallback...), d.at
	}
	return append(data, e.out[done:]...)
}

func (e *encoder) charge(bytes int) error {
	e.left -= int64(bytes)
	if e.left < 0 {
		return ErrTooLarge
	}
	return nil
}

func (e *encoder) long(n int64) { e.out = binary.AppendVarint(e.out, n) }

// takes reports whether a type has values of a kind of JSON.
func (n *node) takes(kind jsonscan.Kind) bool {
	switch n.kind {
	case "null":
		return kind == jsonscan.Null
	case "boolean":
		return kind == jsonscan.True || kind == jsonscan.False
	case "int", "long":
		return kind == jsonscan.Number
	case "float", "double":
		return kind == jsonscan.Number || kind == jsonscan.String
	case "array":
		return kind == jsonscan.Array
	case "record", "map":
		return kind == jsonscan.Object
	}
	return kind == jsonscan.String
}

func (n *node) isContainer() bool { return n.inner != nil || n.kind == "record" }

func (n *node) misfit(v jsonscan.Value) error {
	if v.Kind() == jsonscan.Null && (n.kind == "float" || n.kind == "double") {
		return errors.New(`null is not a float or double; write "NaN" for not-a-number`)
	}
	return fmt.Errorf("%v is not a value of the type %s", v, n.typeName)
}

func (e *encoder) value(n *node, v jsonscan.Value) error {
	switch {
	case n.kind == "union":
		return e.union(n, v)
	case e.TakesLogicalText && n.connect.infinities != nil && isInfinityText(v):
		stored, err := n.connect.infinities.Parse(string(v.Text()))
		if err != nil {
			return err
		}
		return e.integer(n, stored)
	case e.TakesLogicalText && n.logical.name != "":
		return e.logical(n, v)
	case e.TakesLogicalText && n.connect != connectType{}:
		return e.connectValue(n, v)
	}
	return e.underlying(n, v)
}

// underlying encodes a value in Avro's JSON encoding of a type that is no union.
func (e *encoder) underlying(n *node, v jsonscan.Value) error {
	if !n.takes(v.Kind()) {
		return n.misfit(v)
	}
	switch n.kind {
	case "boolean":
		e.out = appendBoolean(e.out, v.Kind() == jsonscan.True)
	case "int", "long":
		whole, ok := jsonscan.ParseInt(v.Raw(), 64)
		if !ok {
			return n.misfit(v)
		}
		return e.integer(n, whole)
	case "float", "double":
		return e.float(n, v)
	case "string":
		return e.text(v)
	case "bytes", "fixed":
		data, err := bytesOf(v)
		if err != nil {
			return err
		}
		return e.bytes(n, data)
	case "enum":
		at, ok := n.indexes[string(v.Text())]
		if !ok {
			return fmt.Errorf("%v is not a symbol of the enum %s", v, n.typeName)
		}
		e.long(int64(at))
	case "record":
		return e.record(n, v)
	case "array":
		return e.array(n, v)
	case "map":
		return e.entries(n, v)
	}
	return nil
}

func (e *encoder) integer(n *node, value int64) error {
	if n.kind == "int" && value != int64(int32(value)) {
		return fmt.Errorf("%d is out of the range of an int", value)
	}
	e.long(value)
	return nil
}

func (e *encoder) float(n *node, v jsonscan.Value) error {
	var f float64
	switch {
	case v.Kind() == jsonscan.String:
		switch string(v.Text()) {
		case "NaN":
			f = math.Float64frombits(CanonicalNaN)
		case "Infinity", "INF", "Inf":
			f = math.Inf(1)
		case "-Infinity", "-INF", "-Inf":
			f = math.Inf(-1)
		default:
			return n.misfit(v)
		}
	case n.kind == "float":
		f, _ = strconv.ParseFloat(string(v.Raw()), 32) // A number that is out of range becomes infinite, as in Java.
	default:
		f, _ = strconv.ParseFloat(string(v.Raw()), 64)
	}
	e.out = appendFloat(e.out, n.Schema, f)
	return nil
}

func (e *encoder) text(v jsonscan.Value) error {
	if v.HasInvalidUTF8() {
		return fmt.Errorf("the string %v is not UTF-8", v)
	}
	e.long(int64(len(v.Text())))
	e.out = append(e.out, v.Text()...)
	return nil
}

// bytesOf reads Avro's JSON encoding of bytes, in which each code point stands for one byte.
func bytesOf(v jsonscan.Value) ([]byte, error) {
	data := make([]byte, 0, len(v.Text()))
	for _, c := range string(v.Text()) {
		if c > math.MaxUint8 {
			return nil, fmt.Errorf(`%U exceeds byte range: write each byte as one of \u0000 to \u00FF`, c)
		}
		data = append(data, byte(c))
	}
	return data, nil
}

func (e *encoder) bytes(n *node, data []byte) error {
	if n.kind == "bytes" {
		e.long(int64(len(data)))
	} else if len(data) != n.size {
		return fmt.Errorf("it has %d bytes, but the type %s has %d", len(data), n.typeName, n.size)
	}
	e.out = append(e.out, data...)
	return nil
}

func (e *encoder) array(n *node, v jsonscan.Value) error {
	e.out = appendBlockCount(e.out, v.Len())
	for _, item := range v.Items() {
		if err := e.value(n.inner, item); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

func (e *encoder) entries(n *node, v jsonscan.Value) error {
	if v.Names() < v.Len() {
		for key, value := range v.Members() {
			if v.Get(string(key.Text())) == value {
				continue
			}
			if err := e.checkReplaced(n.inner, value); err != nil {
				return err
			}
		}
	}
	e.out = appendBlockCount(e.out, v.Names())
	for key, value := range v.Sorted() {
		if err := e.text(key); err != nil {
			return err
		}
		if err := e.value(n.inner, value); err != nil {
			return err
		}
	}
	e.long(0)
	return nil
}

// checkReplaced checks a member whose name comes again. Only the last one is stored.
func (e *encoder) checkReplaced(n *node, v jsonscan.Value) error {
	out, defaults := len(e.out), len(e.defaults)
	err := e.value(n, v)
	e.out, e.defaults = e.out[:out], e.defaults[:defaults]
	if errors.Is(err, ErrTooLarge) {
		return errors.New("an object has the same name twice")
	}
	return err
}

func (e *encoder) record(n *node, v jsonscan.Value) error {
	base := len(e.given)
	e.given = slices.Grow(e.given, len(n.recordFields))[:base+len(n.recordFields)]
	given := e.given[base:]
	clear(given)
	dropped, err := e.matchFields(n, v, given)
	if err != nil {
		return err
	}
	for i := range given {
		switch f := &n.recordFields[i]; {
		case given[i].Value.Kind() != jsonscan.Absent:
			err = inField(f.name, e.value(f.node, given[i].Value))
		case f.fallbackBytes == 0:
			err = fmt.Errorf("the record %s is missing required field %q", n.typeName, f.name)
		case dropped.Kind() != jsonscan.Absent:
			err = fmt.Errorf("the record %s has no field %v, and its field %q is missing: correct the name, or give both", n.typeName, dropped, f.name)
		default:
			e.defaults, err = append(e.defaults, insertion{len(e.out), f}), e.charge(f.fallbackBytes)
		}
		if err != nil {
			return err
		}
	}
	e.given = e.given[:base]
	return nil
}

// matchFields sets the member of each field that an object has. It returns the name of one that it has dropped, if any.
func (e *encoder) matchFields(n *node, object jsonscan.Value, given []jsonscan.Member) (dropped jsonscan.Value, _ error) {
	position := 0
	for name, value := range object.Members() {
		at := n.fieldNamed(name.Text(), position)
		position++
		switch {
		case at < 0 && e.DropsUnknown:
			dropped = name
			continue
		case at < 0:
			return dropped, fmt.Errorf("the record %s has no field %v", n.typeName, name)
		case given[at].Name.Kind() == jsonscan.Absent:
		case !bytes.Equal(given[at].Name.Text(), name.Text()):
			return dropped, fmt.Errorf("%v and %v are the same field of the record %s", given[at].Name, name, n.typeName)
		default:
			if err := e.checkReplaced(n.recordFields[at].node, given[at].Value); err != nil {
				return dropped, inField(n.recordFields[at].name, err)
			}
		}
		given[at] = jsonscan.Member{Name: name, Value: value}
	}
	return dropped, nil
}

// fieldNamed returns the index of a field, or -1. Most texts have the fields in the order of one of the forms, which spares the lookup.
func (n *node) fieldNamed(name []byte, position int) int {
	if position < len(n.recordFields) {
		for _, at := range [...]int{position, n.byName[position]} {
			if n.recordFields[at].name == string(name) {
				return at
			}
		}
	}
	if at, ok := n.indexes[string(name)]; ok {
		return at
	}
	return -1
}
