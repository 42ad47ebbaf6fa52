// Package protoschema compiles Protobuf schemas from source or from descriptors, prints them in one canonical form,
// and decides whether one reads the data of another. It never reads files or the network.
package protoschema

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/protoutil"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// fileName is the name of the schema's own file, as Confluent's clients expect it in a descriptor.
const fileName = "default"

const mapEntryOption = "map_entry"

// Schema is a compiled Protobuf file. It is immutable.
type Schema struct {
	File protoreflect.FileDescriptor
	// Types resolves extensions and google.protobuf.Any. It has the types of the file, of its imports and of this
	// program.
	Types *dynamicpb.Types
	// IsDescriptor and HasPlaceholders describe the text that was compiled.
	IsDescriptor, HasPlaceholders bool
	// undeclared describes the custom options that File lacks, because no extension declares them. If there are any, source
	// is the schema's text.
	undeclared []string
	source     string
	// entries has the entry types of all maps, declared those that the text spells out or has placeholders for, and
	// counted those that take a position in the schema's message indexes.
	entries, declared, counted entrySet
}

// Compile compiles a schema. text and each value of imports is either source text or a FileDescriptorProto in
// base64. imports is keyed by path, and may omit the files under google/protobuf, google/type and confluent.
func Compile(text string, imports map[string]string) (*Schema, error) {
	if err := checkTotalSize(text, imports); err != nil {
		return nil, err
	}
	schema, err := compile(text, imports, load)
	if err != nil && strings.Contains(err.Error(), "unknown extension") {
		schema, err = compileLeniently(text, imports)
	}
	if err == nil {
		schema.findEntries(text)
	}
	return schema, err
}

func compile(text string, imports map[string]string, load func(path, source string) (protocompile.SearchResult, error)) (*Schema, error) {
	resolver := protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
		if path == fileName {
			return load(path, text)
		}
		if source, ok := imports[path]; ok {
			return load(path, source)
		}
		if source, ok := bundledFile(path); ok {
			return load(path, source)
		}
		return protocompile.SearchResult{}, fmt.Errorf("the schema has no reference named %q", path)
	})
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver), MaxParallelism: 1}
	compiled, err := compiler.Compile(context.Background(), fileName)
	if err != nil {
		return nil, err
	}
	all := new(protoregistry.Files)
	register(all, compiled[0])
	if _, isDescriptor := decodeDescriptor(text); isDescriptor { // The compiler validates source text but not descriptors.
		if _, err := protodesc.NewFile(protoutil.ProtoFromFileDescriptor(compiled[0]), importsOf(compiled[0])); err != nil {
			return nil, err
		}
	}
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		register(all, f)
		return true
	})
	return &Schema{File: compiled[0], Types: dynamicpb.NewTypes(all)}, nil
}

func decodeDescriptor(text string) ([]byte, bool) {
	raw, err := base64.StdEncoding.DecodeString(text)
	return raw, err == nil
}

func load(path, source string) (protocompile.SearchResult, error) {
	file := new(descriptorpb.FileDescriptorProto)
	switch raw, isDescriptor := decodeDescriptor(source); {
	case isDescriptor:
		if err := proto.Unmarshal(raw, file); err != nil {
			return protocompile.SearchResult{}, fmt.Errorf("the schema is neither Protobuf source nor a descriptor in base64: %w", err)
		}
	case nesting(source) > maxNesting:
		return protocompile.SearchResult{}, errors.New("the schema is nested too deeply")
	default:
		tree, parsed, err := parseSource(path, source)
		if err != nil {
			return protocompile.SearchResult{}, err
		}
		file = parsed
		// Java clients spell out the entry type of a map, which the compiler accepts only in a descriptor.
		if !mayDeclareEntries(source) {
			return protocompile.SearchResult{AST: tree}, checkNames(file)
		}
	}
	file.Name, file.SourceCodeInfo = &path, nil
	completeMessages(file.MessageType)
	return protocompile.SearchResult{Proto: file}, checkNames(file)
}

func mayDeclareEntries(source string) bool {
	return strings.Contains(source, mapEntryOption) || strings.Contains(source, placeholderSuffix)
}

func parseSource(path, source string) (*ast.FileNode, *descriptorpb.FileDescriptorProto, error) {
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(path, strings.NewReader(source), handler)
	if err != nil {
		return nil, nil, err
	}
	// The compiler does not validate what it gets as a descriptor, and validation rejects the map_entry option.
	validate := mayDeclareEntries(source) && !strings.Contains(source, mapEntryOption)
	parsed, err := parser.ResultFromAST(tree, validate, handler)
	if err != nil {
		return nil, nil, err
	}
	return tree, parsed.FileDescriptorProto(), nil
}

// maxNesting bounds the recursion of the compiler, which limits the depth of messages but not that of option values.
const maxNesting = 1000

// nesting returns the depth of brackets in a source text, not counting those in comments and strings.
func nesting(source string) (deepest int) {
	for depth := 0; source != ""; {
		c, rest := source[0], source[1:]
		switch {
		case strings.HasPrefix(source, "//"):
			_, rest, _ = strings.Cut(rest, "\n")
		case strings.HasPrefix(source, "/*"):
			_, rest, _ = strings.Cut(rest[1:], "*/")
		case c == '"' || c == '\'':
			rest = afterString(rest, c)
		case c == '{' || c == '<':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == '>':
			depth = max(depth-1, 0)
		}
		source = rest
	}
	return deepest
}

// afterString returns the text after the end of a string literal, which cannot span lines.
func afterString(text string, quote byte) string {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case quote, '\n':
			return text[i+1:]
		}
	}
	return ""
}

// completeMessages adds what protoc would have set: the JSON names, which Python omits, and the map_entry option. It
// also replaces placeholders.
func completeMessages(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.JsonName == nil {
				f.JsonName = new(defaultJSONName(f.GetName()))
			}
			if f.Label == nil {
				f.Label = descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum()
			}
		}
		if o := m.Options; o != nil {
			o.UninterpretedOption = slices.DeleteFunc(o.UninterpretedOption, func(u *descriptorpb.UninterpretedOption) bool {
				found := len(u.Name) == 1 && u.Name[0].GetNamePart() == mapEntryOption
				if found && u.GetIdentifierValue() == "true" {
					o.MapEntry = new(true)
				}
				return found
			})
		}
		completeMessages(m.NestedType)
		m.NestedType = replacePlaceholders(m.NestedType)
	}
}

func defaultJSONName(field string) string {
	name, others, _ := strings.Cut(field, "_")
	for word := range strings.SplitSeq(others, "_") {
		if word != "" {
			name += strings.ToUpper(word[:1]) + word[1:]
		}
	}
	return name
}

func importsOf(f protoreflect.FileDescriptor) *protoregistry.Files {
	all := new(protoregistry.Files)
	for i := range f.Imports().Len() {
		register(all, f.Imports().Get(i).FileDescriptor)
	}
	return all
}

// register adds a file and its imports. It skips a file whose names are already registered.
func register(all *protoregistry.Files, f protoreflect.FileDescriptor) {
	if _, err := all.FindFileByPath(f.Path()); err == nil {
		return
	}
	_ = all.RegisterFile(f)
	for i := range f.Imports().Len() {
		register(all, f.Imports().Get(i).FileDescriptor)
	}
}

// Serialized returns the schema as a FileDescriptorProto in base64, in which each message is at its index.
func (s *Schema) Serialized() (string, error) {
	file := proto.CloneOf(protoutil.ProtoFromFileDescriptor(s.File))
	s.moveUncountedLast(s.File.Package(), file.MessageType)
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	return base64.StdEncoding.EncodeToString(raw), err
}
