package protoschema

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Java counts a map's entry type only if the text declares it as a message, but protoc and Go's deserializer reject such
// a text. The canonical text therefore has an empty message, the placeholder, at the position of the entry type, and
// declares the map field after the nested messages. Every reader of that text then gives them the same indexes.

// placeholderSuffix follows the name of the entry type. It is part of stored texts.
const placeholderSuffix = "_IndexPlaceholder"

// placeholderFor returns the name of the entry type that m stands for, or "" if m does not look like a placeholder.
func placeholderFor(m *messageProto) string {
	if entry, ok := strings.CutSuffix(m.GetName(), placeholderSuffix); ok && proto.Equal(m, &messageProto{Name: m.Name}) {
		return entry
	}
	return ""
}

// replacePlaceholders moves the entry types among sibling messages to the positions of their placeholders.
func replacePlaceholders(messages []*messageProto) []*messageProto {
	positions := map[string]int{}
	for i, m := range messages {
		if entry := placeholderFor(m); entry != "" {
			positions[entry] = i
		}
	}
	for i, m := range messages {
		if to, ok := positions[m.GetName()]; ok && m.GetOptions().GetMapEntry() {
			messages[to], messages[i] = m, nil
			delete(positions, m.GetName())
		}
	}
	return slices.DeleteFunc(messages, func(m *messageProto) bool { return m == nil })
}

// needingPlaceholders returns the counted entry types of a scope that move the index of a message.
func (s *scope) needingPlaceholders(counted entrySet) map[*messageProto]bool {
	needing, precedesMessage := map[*messageProto]bool{}, false
	for _, m := range slices.Backward(s.messages) {
		if !m.GetOptions().GetMapEntry() {
			precedesMessage = true
		} else if precedesMessage && counted[protoreflect.FullName(s.fullName(m)[1:])] {
			needing[m] = true
		}
	}
	return needing
}

// groupsFirst moves the groups before the map fields, because a group also declares a nested message.
func groupsFirst(fields []*fieldProto) []*fieldProto {
	var groups, others []*fieldProto
	for _, f := range fields {
		if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP && !inOneof(f) {
			groups = append(groups, f)
		} else {
			others = append(others, f)
		}
	}
	return append(groups, others...)
}
