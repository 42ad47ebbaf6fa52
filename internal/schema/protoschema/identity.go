package protoschema

import (
	"cmp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Declarations returns a text that is equal for a schema and for what Confluent's registry stores for it. That has
// public imports last, and in each message the fields, then the oneofs, the groups and the nested types. The text
// omits what Numbering and UndeclaredOptions return.
func (s *Schema) Declarations(normalize bool) string {
	return s.print(&printer{confluentOrder: true, normalize: normalize})
}

// Numbering returns texts that tell apart schemas with equal declarations but different message indexes: one for the
// indexes that the text declares, and one for those that MessagesAt prefers. They differ only for a legacy text.
func (s *Schema) Numbering() (declared, read string) {
	return s.shifts(s.declared), s.shifts(s.counted)
}

// UndeclaredOptions describes the options that no extension declares. The text is valid only within this process.
func (s *Schema) UndeclaredOptions() string { return strings.Join(s.undeclared, "\n") }

// DeclaresMapEntries reports whether the schema spells out the entry type of a map.
func (s *Schema) DeclaresMapEntries() bool { return len(s.declared) > 0 }

// withSortedStatements returns a copy of a file with its reserved and extend statements in a fixed order.
func withSortedStatements(file *descriptorpb.FileDescriptorProto) *descriptorpb.FileDescriptorProto {
	file = proto.CloneOf(file)
	byExtendee := func(a, b *fieldProto) int {
		return cmp.Or(cmp.Compare(a.GetExtendee(), b.GetExtendee()), cmp.Compare(a.GetNumber(), b.GetNumber()))
	}
	slices.SortFunc(file.Extension, byExtendee)
	_ = walk.DescriptorProtos(file, func(_ protoreflect.FullName, d proto.Message) error {
		switch d := d.(type) {
		case *messageProto:
			slices.SortFunc(d.Extension, byExtendee)
			sortRanges(d.ExtensionRange)
			sortRanges(d.ReservedRange)
			slices.Sort(d.ReservedName)
		case *descriptorpb.EnumDescriptorProto:
			sortRanges(d.ReservedRange)
			slices.Sort(d.ReservedName)
		}
		return nil
	})
	return file
}

func sortRanges[R interface{ GetStart() int32 }](ranges []R) {
	slices.SortFunc(ranges, func(a, b R) int { return cmp.Compare(a.GetStart(), b.GetStart()) })
}
