package protocodec

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/barnabas-log/barnabas/internal/schema/fieldtype"
)

// FieldType is a [fieldtype.Lookup] for a message. Protobuf has no null, so a field without a value is left out.
func FieldType(message protoreflect.MessageDescriptor, names ...string) fieldtype.Set {
	if len(names) == 0 {
		return messageType(message)
	}
	f := cmp.Or(message.Fields().ByTextName(names[0]), message.Fields().ByJSONName(names[0]))
	switch {
	case f == nil:
		return 0
	case len(names) == 1 && f.Cardinality() == protoreflect.Required:
		return typeOfField(f)
	case len(names) == 1:
		return typeOfField(f) | fieldtype.Absent
	case f.IsMap() && len(names) == 2:
		return typeOfField(f.MapValue()) | fieldtype.Absent
	case f.Message() == nil || f.Cardinality() == protoreflect.Repeated || formOf(f.Message()) != plainForm:
		return 0
	}
	return FieldType(f.Message(), names[1:]...)
}

func typeOfField(f protoreflect.FieldDescriptor) fieldtype.Set {
	if f.IsList() {
		return fieldtype.List
	}
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return messageType(f.Message())
	case protoreflect.BoolKind:
		return fieldtype.Boolean
	case protoreflect.StringKind:
		return fieldtype.Text
	case protoreflect.BytesKind:
		return fieldtype.Base64
	case protoreflect.EnumKind:
		return fieldtype.Symbol | fieldtype.Integer
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return fieldtype.Fraction | fieldtype.NonFinite
	}
	return fieldtype.Integer
}

func messageType(d protoreflect.MessageDescriptor) fieldtype.Set {
	switch formOf(d) {
	case decimalForm:
		return fieldtype.Fraction
	case timestampForm:
		return fieldtype.Timestamp
	case dateForm, timeOfDayForm, durationForm, fieldMaskForm:
		return fieldtype.Symbol
	case valueForm:
		return fieldtype.Untyped | fieldtype.Boolean | fieldtype.Fraction | fieldtype.Object | fieldtype.List
	case wrapperForm:
		return typeOfField(d.Fields().Get(0))
	}
	return fieldtype.Object
}

// Field implements [fieldtype.Error].
func (e *fieldError) Field() string {
	path := slices.Clone(e.path)
	slices.Reverse(path)
	return strings.Join(path, ".")
}
