package recordfield

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/record"
)

// Record gives access to the fields of one record. It is not safe for concurrent use.
type Record struct {
	roots   map[Part]jsonscan.Value
	headers []record.Header
}

// New returns the fields of a decoded key and value, and of headers. A key or value that is not JSON has none.
func New(key, value []byte, headers []record.Header) *Record {
	return &Record{map[Part]jsonscan.Value{Key: rootOf(key), Value: rootOf(value)}, headers}
}

// maxValues bounds the memory for one key or value. No record of Kafka's default size limit has more, and a larger one that does has
// no fields.
const maxValues = 1 << 20

func rootOf(text []byte) jsonscan.Value {
	count := func(c byte) int { return bytes.Count(text, []byte{c}) }
	if count(',')+count('[')+count('{') > maxValues {
		return jsonscan.Value{}
	}
	root, _ := new(jsonscan.Document).Parse(text) // After an error it is absent.
	return root
}

// Get returns a field's value, and whether the record has the field. A string has no quotes, null is nil, and other values are JSON
// with all their digits. If a name is repeated, its last value applies, as in a filter.
func (r *Record) Get(p Path) (value []byte, ok bool) {
	if p.Part == Headers {
		for _, h := range slices.Backward(r.headers) {
			if h.Key == p.steps[0].name {
				return h.Value, true
			}
		}
		return nil, false
	}

	field := p.Find(r.roots[p.Part])
	return textOf(field), field.Kind() != jsonscan.Absent
}

// All yields the fields that are not objects, with their values as from [Record.Get]. It looks into only the first item of an array.
func (r *Record) All() iter.Seq2[Path, []byte] {
	return func(yield func(Path, []byte) bool) {
		for _, part := range []Part{Value, Key} {
			if !yieldFields(r.roots[part], Path{Part: part}, yield) {
				return
			}
		}
		for _, h := range r.headers {
			p := Path{Part: Headers}.with(step{strings.Clone(h.Key), -1}) // The name may share memory with a fetch.
			if utf8.ValidString(h.Key) && !p.isTooLong() && !yield(p, h.Value) {
				return
			}
		}
	}
}

func textOf(v jsonscan.Value) []byte {
	switch v.Kind() {
	case jsonscan.Absent, jsonscan.Null:
		return nil
	case jsonscan.String:
		return v.Text()
	}
	return v.Raw()
}

// yieldFields reports whether the caller wants more.
func yieldFields(v jsonscan.Value, p Path, yield func(Path, []byte) bool) bool {
	if p.isTooLong() {
		return true
	}
	if v.Kind() == jsonscan.Object {
		for name, member := range v.Members() {
			if !yieldFields(member, p.with(step{string(name.Text()), -1}), yield) {
				return false
			}
		}
		return true
	}

	if len(p.steps) > 0 && !yield(p, textOf(v)) {
		return false
	}
	firstItem := step{index: 0}
	if item := firstItem.find(v); item.Kind() == jsonscan.Object {
		return yieldFields(item, p.with(firstItem), yield)
	}
	return true
}
