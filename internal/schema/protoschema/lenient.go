package protoschema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// compileLeniently compiles a schema whose custom options protoc rejects. Confluent's registry does not resolve options,
// so it holds schemas with undeclared ones, and with names that an enclosing package hides.
func compileLeniently(text string, imports map[string]string) (*Schema, error) {
	declared := extensionNames{full: map[string]bool{}, simple: map[string]bool{}}
	for _, source := range append(slices.Collect(maps.Values(imports)), text) {
		declared.addFile(source)
	}
	var undeclared []string
	schema, err := compile(text, imports, func(path, source string) (protocompile.SearchResult, error) {
		file, err := loadDescriptor(path, source)
		if err != nil {
			return protocompile.SearchResult{}, err
		}
		if dropped := declared.resolveOptions(file); path == fileName {
			undeclared = dropped
		}
		return protocompile.SearchResult{Proto: file}, nil
	})
	if err == nil && len(undeclared) > 0 {
		schema.undeclared, schema.source = undeclared, text
	}
	return schema, err
}

func loadDescriptor(path, source string) (*descriptorpb.FileDescriptorProto, error) {
	loaded, err := load(path, source)
	if err != nil || loaded.AST == nil {
		return loaded.Proto, err
	}
	parsed, err := parser.ResultFromAST(loaded.AST, true, reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	return parsed.FileDescriptorProto(), nil
}

// extensionNames are the names of the extensions that some files declare.
type extensionNames struct{ full, simple map[string]bool }

func (n extensionNames) addFile(source string) {
	file, err := loadDescriptor(fileName, source)
	if err != nil {
		return // The compiler reports it, if the file is imported.
	}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, d proto.Message) error {
		if field, ok := d.(*fieldProto); ok && field.Extendee != nil {
			n.full[string(name)], n.simple[field.GetName()] = true, true
		}
		return nil
	})
	if slices.Contains(file.Dependency, metaFile) {
		meta, _ := bundledFile(metaFile)
		n.addFile(meta)
	}
}

// resolveOptions makes the full names of options absolute. It removes the undeclared options, and describes them.
func (n extensionNames) resolveOptions(file *descriptorpb.FileDescriptorProto) (dropped []string) {
	visit := func(owner protoreflect.FullName, d proto.Message) error {
		m := d.ProtoReflect()
		field := m.Descriptor().Fields().ByName("options")
		if !m.Has(field) {
			return nil
		}
		options := m.Mutable(field).Message()
		list, kept := options.Mutable(options.Descriptor().Fields().ByName("uninterpreted_option")).List(), 0
		for i := range list.Len() {
			option := list.Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
			if len(option.Name) > 0 && option.Name[0].GetIsExtension() {
				switch name := option.Name[0].GetNamePart(); {
				case n.full[name]:
					option.Name[0].NamePart = new("." + name)
				case !n.simple[name[strings.LastIndex(name, ".")+1:]]:
					dropped = append(dropped, fmt.Sprint(owner, " ", option))
					continue
				}
			}
			list.Set(kept, list.Get(i))
			kept++
		}
		list.Truncate(kept)
		return nil
	}
	_ = visit("", file)
	_ = walk.DescriptorProtos(file, visit)
	slices.Sort(dropped)
	return dropped
}
