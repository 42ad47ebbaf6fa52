package protoschema

import (
	"fmt"

	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	// maxSourceBytes limits a schema together with its imports, because compiling takes hundreds of times their size.
	maxSourceBytes = 4 << 20
	// maxNameBytes limits the full name of a type or a service. The compiler repeats that name for each member and each
	// use, so memory would otherwise grow with the square of the text.
	maxNameBytes = 1024
)

func checkTotalSize(text string, imports map[string]string) error {
	size := len(text)
	for _, source := range imports {
		size += len(source)
	}
	if size > maxSourceBytes {
		return fmt.Errorf("the schema and its imports have %d bytes, more than the limit of %d", size, maxSourceBytes)
	}
	return nil
}

func checkNames(file *descriptorpb.FileDescriptorProto) error {
	longest := longestTypeName(file.MessageType, file.EnumType)
	for _, s := range file.Service {
		longest = max(longest, len(s.GetName()))
	}
	if longest += len(file.GetPackage()); longest > maxNameBytes {
		return fmt.Errorf("the full name of a type or service has %d bytes, more than the limit of %d", longest, maxNameBytes)
	}
	return nil
}

func longestTypeName(messages []*descriptorpb.DescriptorProto, enums []*descriptorpb.EnumDescriptorProto) (longest int) {
	for _, e := range enums {
		longest = max(longest, len(".")+len(e.GetName()))
	}
	for _, m := range messages {
		longest = max(longest, len(".")+len(m.GetName())+longestTypeName(m.NestedType, m.EnumType))
	}
	return longest
}
