package protoschema

import (
	"fmt"
	"iter"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Incompatibilities returns the reasons why reader cannot read everything that writer can write. Fields are matched
// by number and messages by name. If lenient is set, it assumes that bytes are UTF-8.
func Incompatibilities(reader, writer *Schema, lenient bool) []string {
	c := &comparison{lenient: lenient, compared: map[[2]protoreflect.FullName]bool{}}
	if r, w := reader.File.Package(), writer.File.Package(); r != w {
		c.report("PACKAGE_CHANGED", writer.File, "the reader's package is %q", r)
		return c.reasons
	}
	c.declarations(reader.File.Messages(), writer.File.Messages())
	return c.reasons
}

type comparison struct {
	lenient  bool
	compared map[[2]protoreflect.FullName]bool
	reasons  []string
}

func (c *comparison) report(kind string, at protoreflect.Descriptor, format string, args ...any) {
	c.reasons = append(c.reasons, fmt.Sprintf("%s at %q: %s", kind, at.FullName(), fmt.Sprintf(format, args...)))
}

func all[T any](list interface {
	Len() int
	Get(int) T
},
) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := 0; i < list.Len() && yield(list.Get(i)); i++ {
		}
	}
}

func (c *comparison) declarations(readers, writers protoreflect.MessageDescriptors) {
	for writer := range all(writers) {
		switch reader := readers.ByName(writer.Name()); {
		case writer.IsMapEntry():
		case reader == nil:
			c.report("MESSAGE_REMOVED", writer, "the reader lacks the message")
		default:
			c.message(reader, writer)
			c.declarations(reader.Messages(), writer.Messages())
		}
	}
}

func (c *comparison) message(reader, writer protoreflect.MessageDescriptor) {
	key := [2]protoreflect.FullName{reader.FullName(), writer.FullName()}
	if c.compared[key] {
		return
	}
	c.compared[key] = true
	for r := range all(reader.Fields()) {
		w := writer.Fields().ByNumber(r.Number())
		if r.Cardinality() == protoreflect.Required && (w == nil || w.Cardinality() != protoreflect.Required) {
			c.report("REQUIRED_FIELD_ADDED", r, "the reader requires field %d, and the writer does not", r.Number())
		}
		if w != nil {
			c.field(r, w)
		}
	}
	kept := keptOneofs(reader, writer)
	for w := range all(writer.Fields()) {
		switch {
		case reader.Fields().ByNumber(w.Number()) != nil:
		case w.Cardinality() == protoreflect.Required:
			c.report("REQUIRED_FIELD_REMOVED", w, "the reader lacks the required field %d", w.Number())
		case oneofOf(w) != nil && kept[oneofOf(w)]:
			c.report("ONEOF_FIELD_REMOVED", w, "the reader lacks field %d of the oneof %s", w.Number(), oneofOf(w).Name())
		}
	}
	for oneof := range all(reader.Oneofs()) {
		c.oneof(oneof, writer)
	}
}

// keptOneofs returns the writer's oneofs whose name or one of whose fields the reader has.
func keptOneofs(reader, writer protoreflect.MessageDescriptor) map[protoreflect.OneofDescriptor]bool {
	kept := map[protoreflect.OneofDescriptor]bool{}
	for w := range all(writer.Fields()) {
		if o := oneofOf(w); o != nil && (reader.Fields().ByNumber(w.Number()) != nil || reader.Oneofs().ByName(o.Name()) != nil) {
			kept[o] = true
		}
	}
	return kept
}

// localName returns the name of a message without its package, which an imported message may change.
func localName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// oneof reports fields that the writer can set together, of which the reader would keep only one.
func (c *comparison) oneof(reader protoreflect.OneofDescriptor, writer protoreflect.MessageDescriptor) {
	var first protoreflect.FieldDescriptor
	for r := range all(reader.Fields()) {
		switch w := writer.Fields().ByNumber(r.Number()); {
		case w == nil:
		case first == nil:
			first = w
		case oneofOf(w) == nil || oneofOf(w) != oneofOf(first):
			kind := "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
			if writer.Oneofs().ByName(reader.Name()) != nil {
				kind = "FIELD_MOVED_TO_EXISTING_ONEOF"
			}
			c.report(kind, reader, "the writer can set both field %d and field %d", first.Number(), w.Number())
			return
		}
	}
}

func (c *comparison) field(reader, writer protoreflect.FieldDescriptor) {
	r, w := reader.Message(), writer.Message()
	isRepeated := func(f protoreflect.FieldDescriptor) bool { return f.Cardinality() == protoreflect.Repeated }
	switch group := encodingGroup(reader.Kind()); {
	case group != encodingGroup(writer.Kind()):
		kind := "FIELD_SCALAR_KIND_CHANGED"
		if r != nil || w != nil {
			kind = "FIELD_KIND_CHANGED"
		}
		c.report(kind, reader, "%s cannot be read as %s", writer.Kind(), reader.Kind())
	case !c.lenient && writer.Kind() == protoreflect.BytesKind && reader.Kind() == protoreflect.StringKind && reader.Syntax() != protoreflect.Proto2:
		c.report("FIELD_SCALAR_KIND_CHANGED", reader, "a string rejects bytes that are not UTF-8; if all are, set the compatibilityPolicy LENIENT")
	case r != nil && localName(r) != localName(w) && !(r.IsMapEntry() && w.IsMapEntry()):
		c.report("FIELD_NAMED_TYPE_CHANGED", reader, "%s cannot be read as %s", w.FullName(), r.FullName())
	case r != nil:
		c.message(r, w) // The message type may be defined in an import that has also changed.
	case group != protoreflect.BytesKind && isRepeated(reader) != isRepeated(writer):
		c.report("FIELD_NUMERIC_LABEL_CHANGED", reader, "a numeric field is repeated in only one of the schemas")
	}
}

// encodingGroup maps all kinds that are wire-compatible with each other to the same kind.
func encodingGroup(k protoreflect.Kind) protoreflect.Kind {
	switch k {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return k
}
