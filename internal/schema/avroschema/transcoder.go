package avroschema

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// Transcoder converts between the data of a schema and JSON, without building Go values. It is immutable.
//
// The standard form is the JSON encoding of the Avro specification, in which a union's value names its type. Its fields are sorted by
// name. The readable form is for people: fields are in the schema's order, optional values do not name their type, and logical types
// are spelled out.
type Transcoder struct {
	root            *node
	hasConnectTimes bool
}

// HasConnectTimes reports whether the readable form may have a [TimeMark].
func (t *Transcoder) HasConnectTimes() bool { return t.hasConnectTimes }

// Scratch is the memory of one conversion, which the next can use again. The zero value is ready for use.
type Scratch struct {
	document jsonscan.Document
	out      []byte
	marks    []mark
	members  []member
	given    []jsonscan.Member
	defaults []insertion
	times    []TimeMark
}

// Times returns the marks of the text that [Transcoder.ToJSON] has last returned, in their order.
func (s *Scratch) Times() []TimeMark { return append([]TimeMark(nil), s.times...) }

// node is a type with what a conversion would otherwise derive from it for each value.
type node struct {
	*Schema
	typeName []byte
	logical  logical
	decimal  *decimal // It is nil unless values are shown as decimal numbers.
	isUUID   bool     // The type is a UUID of 16 bytes.
	connect  connectType

	inner        *node // The type of an array's items, or of a map's values.
	alternatives []*node
	// nullAt is the index of a union's null branch. optionalAt is that of its only other branch. Each is -1 if there is none.
	nullAt, optionalAt int

	recordFields []recordField
	// byName has the indexes of the fields in the order of their names.
	byName []int
	// indexes has those of a record's fields by name and by alias, or those of an enum's symbols.
	indexes map[string]int
}

type recordField struct {
	name string
	node *node
	// label is the start of the field's member in JSON.
	label []byte
	// fallback is the encoded default, and fallbackBytes its decoded size. That is 0 if there is no valid default.
	fallback      []byte
	fallbackBytes int
}

// NewTranscoder prepares the conversions of a schema. An invalid default counts as none, because some serializers register such defaults.
func NewTranscoder(s *Schema) *Transcoder {
	nodes, types := map[*Schema]*node{}, s.types()
	hasConnectTimes := false
	for _, t := range types {
		nodes[t] = &node{
			Schema: t, typeName: []byte(t.TypeName()), logical: logicalOf(t), decimal: t.readableDecimal(), isUUID: t.isBinaryUUID(),
			connect: connectTypeOf(t),
		}
		hasConnectTimes = hasConnectTimes || nodes[t].connect.time != nil || nodes[t].connect.infinities != nil
	}
	defaults := &meter{left: maxDefaultsBytes, infersNull: true}
	for _, t := range types {
		n := nodes[t]
		n.inner, n.nullAt, n.optionalAt = nodes[t.element], t.branchOfKind("null"), slices.Index(t.branches, t.optional())
		for _, branch := range t.branches {
			n.alternatives = append(n.alternatives, nodes[branch])
		}
		for i := range t.fields {
			n.recordFields = append(n.recordFields, newRecordField(&t.fields[i], nodes[t.fields[i].schema], defaults))
			n.byName = append(n.byName, i)
		}
		slices.SortFunc(n.byName, func(a, b int) int { return cmp.Compare(t.fields[a].name, t.fields[b].name) })
		n.indexes = t.indexesByName()
	}
	return &Transcoder{nodes[s], hasConnectTimes}
}

func (s *Schema) indexesByName() map[string]int {
	if len(s.fields)+len(s.symbols) == 0 {
		return nil
	}
	indexes := make(map[string]int, len(s.fields)+len(s.symbols))
	for i, symbol := range s.symbols {
		indexes[symbol] = i
	}
	for i, f := range s.fields {
		for _, alias := range f.aliases {
			indexes[alias] = i
		}
	}
	for i, f := range s.fields {
		indexes[f.name] = i
	}
	return indexes
}

// newRecordField charges all defaults of a schema to one meter, because each can expand exponentially.
func newRecordField(f *field, n *node, defaults *meter) recordField {
	planned := recordField{name: f.name, node: n, label: append(jsonscan.Separators.AppendString(nil, []byte(f.name)), ':')}
	value := f.value
	if number, ok := value.(json.Number); ok && (n.kind == "int" || n.kind == "long") {
		if whole, ok := jsonscan.ParseInt([]byte(number), 64); ok { // A record may spell an integer as 1.0, so a default may too.
			value = json.Number(strconv.FormatInt(whole, 10))
		}
	}
	if !defaults.hasDefault(f) || !defaults.isDefault(f.schema, value) {
		return planned
	}
	encoded := appendDefault(nil, f.schema, value)
	m := meter{data: encoded, left: defaults.left, canonicalizes: true}
	m.charge(memberBytes + len(f.name))
	m.binary(f.schema)
	size := int(defaults.left - m.left)
	defaults.charge(size)
	if m.err == nil {
		planned.fallback, planned.fallbackBytes = encoded, size
	}
	return planned
}
