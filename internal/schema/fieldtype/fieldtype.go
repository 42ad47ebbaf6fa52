// Package fieldtype says which values a field takes, in the same terms for all kinds of schemas. It is for input that has no types of
// its own, such as a table. It validates nothing: the schema's codec has the last word.
package fieldtype

// Set has the kinds of values that a field takes in the readable form. It is empty for a field that does not exist.
type Set uint16

// These are the members of a set.
const (
	// Absent means that the field may be left out.
	Absent Set = 1 << iota
	Null
	Boolean
	Integer
	// Fraction is any number.
	Fraction
	// NonFinite is one of the strings "NaN", "Infinity" and "-Infinity".
	NonFinite
	Text
	// Symbol is a string that cannot be empty, such as a date or the name of an enum's value.
	Symbol
	// Timestamp is a string in RFC 3339.
	Timestamp
	// Latin1 and Base64 are bytes in a string, as Avro and Protobuf spell them.
	Latin1
	Base64
	Object
	List
	// Branch is an object whose only member names a branch of an Avro union, and has its value.
	Branch
)

// Untyped is the set of a field about which nothing is known.
const Untyped = Absent | Null | Text

// Has reports whether the sets have a member in common.
func (s Set) Has(other Set) bool { return s&other != 0 }

// Lookup returns the set of the field to which the names lead from the root of a schema. Without names, that is the root itself.
type Lookup func(names ...string) Set

// Error is the error of a codec for a value that does not fit one field.
type Error interface {
	error
	// Field returns the names that lead to the field, with dots between them.
	Field() string
}
