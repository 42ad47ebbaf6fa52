package protoschema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

func (p *printer) optionStatements(options proto.Message) {
	for _, option := range p.options(options) {
		p.line("option %s;", option)
	}
}

func bracketed(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

// options returns the options of a declaration as "name = value", by field number.
func (p *printer) options(options proto.Message) []string {
	if !options.ProtoReflect().IsValid() {
		return nil
	}
	// In a client's descriptor, custom options are unknown fields until they are decoded with the imported extensions.
	decoded := options.ProtoReflect().New()
	raw, err := proto.MarshalOptions{AllowPartial: true}.Marshal(options)
	if err != nil || (proto.UnmarshalOptions{AllowPartial: true, Resolver: p.schema.Types}).Unmarshal(raw, decoded.Interface()) != nil {
		decoded = options.ProtoReflect()
	}
	list := assignments(decoded, "(%s)", " = ")
	// In the package io.confluent.x, the name confluent.field_meta would mean io.confluent.field_meta.
	for i, option := range list {
		if first, _, _ := strings.Cut(option[1:], "."); option[0] == '(' && strings.Contains(string(p.schema.File.Package())+".", "."+first+".") {
			list[i] = "(." + option[1:]
		}
	}
	return list
}

// assignments lists the fields that are set, with one entry for each element of a list or map.
func assignments(m protoreflect.Message, extensionFormat, separator string) (out []string) {
	var fields []protoreflect.FieldDescriptor
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool {
		fields = append(fields, f)
		return true
	})
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, f := range fields {
		name := f.TextName()
		if f.IsExtension() {
			name = fmt.Sprintf(extensionFormat, f.FullName())
		}
		for _, value := range literals(f, m.Get(f)) {
			out = append(out, name+separator+value)
		}
	}
	return out
}

func literals(f protoreflect.FieldDescriptor, v protoreflect.Value) (out []string) {
	switch {
	case f.IsMap():
		v.Map().Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
			out = append(out, fmt.Sprintf("{ key: %s, value: %s }", literal(f.MapKey(), key.Value()), literal(f.MapValue(), value)))
			return true
		})
		slices.Sort(out)
	case f.IsList():
		for i := range v.List().Len() {
			out = append(out, literal(f, v.List().Get(i)))
		}
	default:
		out = append(out, literal(f, v))
	}
	return out
}

func literal(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return "{ " + strings.Join(assignments(v.Message(), "[%s]", ": "), ", ") + " }"
	case protoreflect.StringKind:
		return quote(v.String())
	case protoreflect.BytesKind:
		return quote(string(v.Bytes()))
	case protoreflect.EnumKind:
		if named := f.Enum().Values().ByNumber(v.Enum()); named != nil {
			return string(named.Name())
		}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return strings.ToLower(strings.TrimPrefix(v.String(), "+"))
	}
	return v.String()
}

// quote uses only the escapes that every Protobuf parser knows.
func quote(s string) string {
	b, isText := []byte{'"'}, utf8.ValidString(s)
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c == '\n':
			b = append(b, `\n`...)
		case c < ' ' || c >= utf8.RuneSelf && !isText:
			b = fmt.Appendf(b, `\%03o`, c)
		default:
			b = append(b, c)
		}
	}
	return string(append(b, '"'))
}
