package protoschema

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/descriptorpb"
)

type (
	messageProto = descriptorpb.DescriptorProto
	fieldProto   = descriptorpb.FieldDescriptorProto
)

// Canonical returns the schema as source text without comments, and with fully qualified type names. The entry type of a
// map gets a placeholder if the index of a message depends on it. A schema with undeclared options stays as it was
// written, because its descriptor lacks them.
func (s *Schema) Canonical() string {
	return cmp.Or(s.source, s.print(&printer{spacesAfterMaps: true, counted: s.declared}))
}

// Normalized is like Canonical, and also sorts imports, fields and enum values. It keeps the order of messages,
// because records identify their message by its position.
func (s *Schema) Normalized() string {
	return cmp.Or(s.source, s.print(&printer{normalize: true, spacesAfterMaps: true, counted: s.declared}))
}

type printer struct {
	schema                    *Schema
	normalize, confluentOrder bool
	spacesAfterMaps           bool // See isLegacyText, which depends on the layout without it.
	counted                   entrySet
	syntax                    string
	out                       strings.Builder
	depth                     int
}

func (p *printer) line(format string, args ...any) {
	p.out.WriteString(strings.Repeat("  ", p.depth))
	fmt.Fprintf(&p.out, format+"\n", args...)
}

func (p *printer) block(head string, body func()) {
	if p.depth == 0 {
		p.line("")
	}
	p.line("%s {", head)
	p.depth++
	body()
	p.depth--
	p.line("}")
}

func (s *Schema) print(p *printer) string {
	f := protoutil.ProtoFromFileDescriptor(s.File)
	if p.confluentOrder {
		f = withSortedStatements(f)
	}
	p.schema, p.syntax = s, cmp.Or(f.GetSyntax(), "proto2")
	if p.syntax == "editions" {
		p.line("edition = %q;", strings.TrimPrefix(f.GetEdition().String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", p.syntax)
	}
	if f.GetPackage() != "" {
		p.line("package %s;", f.GetPackage())
	}
	p.imports(f)
	p.optionStatements(f.Options)
	top := p.newScope(strings.TrimSuffix("."+f.GetPackage(), "."), f.MessageType, f.Extension)
	p.extensions(top, f.Extension)
	p.messagesBefore(top, len(top.messages))
	p.enums(f.EnumType)
	for _, service := range f.Service {
		p.service(service)
	}
	return p.out.String()
}

func (p *printer) imports(f *descriptorpb.FileDescriptorProto) {
	var lines []string
	for i, path := range f.Dependency {
		modifier := ""
		if slices.Contains(f.PublicDependency, int32(i)) {
			modifier = "public "
		}
		lines = append(lines, "import "+modifier+quote(path)+";")
	}
	if p.normalize || p.confluentOrder {
		slices.Sort(lines)
	}
	if len(lines) > 0 {
		p.line("\n%s", strings.Join(lines, "\n"))
	}
}

// scope holds the messages of a file or of a message. Map and group fields implicitly declare messages too. To keep
// every message at its index, the explicit messages must be printed between those fields.
type scope struct {
	name     string
	messages []*messageProto
	implicit map[string]*messageProto // The messages that fields declare, by full name.
	next     int                      // The position of the next message to print.
	afterMap bool                     // A map field has been printed since the last message.

	hasPlaceholder map[*messageProto]bool
}

func (p *printer) newScope(name string, messages []*messageProto, fields []*fieldProto) *scope {
	s := &scope{name: name, messages: messages, implicit: map[string]*messageProto{}}
	groups := map[string]bool{}
	for _, f := range fields {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
			groups[f.GetTypeName()] = true
		}
	}
	for _, m := range messages {
		if full := s.fullName(m); groups[full] || m.GetOptions().GetMapEntry() && len(m.Field) == 2 {
			s.implicit[full] = m
		}
	}
	s.hasPlaceholder = s.needingPlaceholders(p.counted)
	return s
}

func (s *scope) fullName(m *messageProto) string { return s.name + "." + m.GetName() }

// messagesBefore prints the remaining explicit messages whose position is less than end.
func (p *printer) messagesBefore(s *scope, end int) {
	for ; s.next < end; s.next++ {
		if m := s.messages[s.next]; s.implicit[s.fullName(m)] == nil {
			p.spaceAfterMap(s)
			p.block("message "+m.GetName(), func() { p.messageBody(s.fullName(m), m) })
		} else if s.hasPlaceholder[m] {
			p.line("message %s%s {}", m.GetName(), placeholderSuffix)
		}
	}
}

func (p *printer) spaceAfterMap(s *scope) {
	if s.afterMap && p.spacesAfterMaps {
		p.out.WriteByte('\n')
	}
	s.afterMap = false
}

// reservePositions prints the explicit messages that precede the messages which fields declare implicitly.
func (p *printer) reservePositions(s *scope, fields []*fieldProto) {
	for _, f := range fields {
		declared := s.implicit[f.GetTypeName()]
		if declared == nil || p.confluentOrder {
			continue
		}
		end := s.next
		for end < len(s.messages) && (s.implicit[s.fullName(s.messages[end])] == nil || s.hasPlaceholder[s.messages[end]]) {
			end++
		}
		if p.messagesBefore(s, end); end < len(s.messages) && !s.hasPlaceholder[declared] {
			s.next++ // The field's own message takes this position.
		}
	}
}

func (p *printer) messageBody(name string, m *messageProto) {
	p.optionStatements(m.Options)
	for _, r := range m.ReservedRange {
		p.line("reserved %s;", numberRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)))
	}
	p.reservedNames(m.ReservedName)
	for _, r := range m.ExtensionRange {
		p.line("extensions %s%s;", numberRange(r.GetStart(), r.GetEnd()-1, int32(protowire.MaxValidNumber)), bracketed(p.options(r.Options)))
	}
	s, fields := p.newScope(name, m.NestedType, slices.Concat(m.Field, m.Extension)), slices.Clone(m.Field)
	if p.normalize {
		slices.SortFunc(fields, func(a, b *fieldProto) int { return cmp.Compare(a.GetNumber(), b.GetNumber()) })
	}
	if p.confluentOrder {
		slices.SortStableFunc(fields, func(a, b *fieldProto) int { return confluentRank(a) - confluentRank(b) })
	}
	if len(s.hasPlaceholder) > 0 {
		fields = groupsFirst(fields)
	}
	oneofs := map[int32][]*fieldProto{}
	for _, f := range fields {
		if inOneof(f) {
			oneofs[f.GetOneofIndex()] = append(oneofs[f.GetOneofIndex()], f)
		}
	}
	for i, f := range fields {
		switch members := oneofs[f.GetOneofIndex()]; {
		case !inOneof(f):
			p.reservePositions(s, fields[i:i+1])
			p.field(s, f)
		case members[0] == f:
			p.reservePositions(s, members)
			oneof := m.OneofDecl[f.GetOneofIndex()]
			p.block("oneof "+oneof.GetName(), func() {
				p.optionStatements(oneof.Options)
				for _, member := range members {
					p.field(s, member)
				}
			})
		}
	}
	p.extensions(s, m.Extension)
	p.messagesBefore(s, len(s.messages))
	p.enums(m.EnumType)
}

func confluentRank(f *fieldProto) int {
	switch {
	case inOneof(f):
		return 1
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP:
		return 2
	}
	return 0
}

func inOneof(f *fieldProto) bool { return f.OneofIndex != nil && !f.GetProto3Optional() }

func (p *printer) extensions(s *scope, fields []*fieldProto) {
	for i, f := range fields {
		p.reservePositions(s, fields[i:i+1])
		p.block("extend "+f.GetExtendee(), func() { p.field(s, f) })
	}
}

func (p *printer) field(s *scope, f *fieldProto) {
	var options []string
	switch {
	case f.DefaultValue == nil:
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_STRING:
		options = append(options, "default = "+quote(f.GetDefaultValue()))
	case f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_BYTES: // A descriptor already holds a bytes default in escaped form.
		options = append(options, `default = "`+f.GetDefaultValue()+`"`)
	default:
		options = append(options, "default = "+f.GetDefaultValue())
	}
	if f.Extendee == nil && f.JsonName != nil && f.GetJsonName() != defaultJSONName(f.GetName()) {
		options = append(options, "json_name = "+quote(f.GetJsonName()))
	}
	tail := fmt.Sprintf(" = %d%s", f.GetNumber(), bracketed(append(options, p.options(f.Options)...)))
	switch m := s.implicit[f.GetTypeName()]; {
	case m != nil && f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP:
		p.spaceAfterMap(s)
		p.block(p.label(f)+"group "+m.GetName()+tail, func() { p.messageBody(f.GetTypeName(), m) })
	case m.GetOptions().GetMapEntry() && len(m.Field) == 2:
		s.afterMap = true
		p.line("map<%s, %s> %s%s;", typeName(m.Field[0]), typeName(m.Field[1]), f.GetName(), tail)
	default:
		p.line("%s%s %s%s;", p.label(f), typeName(f), f.GetName(), tail)
	}
}

func (p *printer) label(f *fieldProto) string {
	switch {
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED:
		return "repeated "
	case f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED:
		return "required "
	case f.GetProto3Optional(), p.syntax == "proto2" && !inOneof(f):
		return "optional "
	}
	return ""
}

func typeName(f *fieldProto) string {
	return cmp.Or(f.GetTypeName(), strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_")))
}

func (p *printer) enums(enums []*descriptorpb.EnumDescriptorProto) {
	for _, e := range enums {
		values := slices.Clone(e.Value)
		if p.normalize && len(values) > 0 { // The first value is the default.
			slices.SortStableFunc(values[1:], func(a, b *descriptorpb.EnumValueDescriptorProto) int {
				return cmp.Compare(a.GetNumber(), b.GetNumber())
			})
		}
		p.block("enum "+e.GetName(), func() {
			p.optionStatements(e.Options)
			for _, r := range e.ReservedRange {
				p.line("reserved %s;", numberRange(r.GetStart(), r.GetEnd(), math.MaxInt32))
			}
			p.reservedNames(e.ReservedName)
			for _, v := range values {
				p.line("%s = %d%s;", v.GetName(), v.GetNumber(), bracketed(p.options(v.Options)))
			}
		})
	}
}

func (p *printer) reservedNames(names []string) {
	for _, name := range names {
		if p.syntax != "editions" {
			name = quote(name)
		}
		p.line("reserved %s;", name)
	}
}

func numberRange(first, last, limit int32) string {
	switch last {
	case first:
		return fmt.Sprint(first)
	case limit:
		return fmt.Sprint(first, " to max")
	}
	return fmt.Sprint(first, " to ", last)
}

func (p *printer) service(s *descriptorpb.ServiceDescriptorProto) {
	stream := map[bool]string{true: "stream "}
	p.block("service "+s.GetName(), func() {
		p.optionStatements(s.Options)
		for _, m := range s.Method {
			head := fmt.Sprintf("rpc %s(%s%s) returns (%s%s)", m.GetName(), stream[m.GetClientStreaming()], m.GetInputType(), stream[m.GetServerStreaming()], m.GetOutputType())
			p.block(head, func() { p.optionStatements(m.Options) })
		}
	})
}
