package serde

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// protobuf encodes values as the first message type of a file. When decoding, a value's message indexes select the
// type.
type protobuf struct {
	file  protoreflect.FileDescriptor
	types *dynamicpb.Types // From the file and all its imports, for extensions and google.protobuf.Any.
}

func newProtobuf(ctx context.Context, text string, others map[string]string) (codec, error) {
	const name = "schema of the registry"
	files := map[string]string{name: text}
	for ref, other := range others {
		files[ref] = other
	}
	c := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
		source, ok := files[path]
		if !ok {
			if source, ok = knownFile(path); !ok {
				return protocompile.SearchResult{}, errors.New("the schema's references do not include this import")
			}
		}
		// Python's serializer registers a descriptor instead of a text.
		if raw, err := base64.StdEncoding.DecodeString(source); err == nil {
			file := new(descriptorpb.FileDescriptorProto)
			if err := proto.Unmarshal(raw, file); err != nil {
				return protocompile.SearchResult{}, err
			}
			file.Name = &path
			nameInJSON(file.MessageType)
			return protocompile.SearchResult{Proto: file}, nil
		}
		return protocompile.SearchResult{Source: bytes.NewReader([]byte(source))}, nil
	}))}
	compiled, err := c.Compile(ctx, name)
	if err != nil {
		return nil, err
	}
	if compiled[0].Messages().Len() == 0 {
		return nil, errors.New("the Protobuf schema defines no message")
	}
	all := new(protoregistry.Files)
	register(all, compiled[0])
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		register(all, f)
		return true
	})
	return protobuf{compiled[0], dynamicpb.NewTypes(all)}, nil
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

// nameInJSON adds the JSON field names that protoc generates and Python omits.
func nameInJSON(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.JsonName != nil {
				continue
			}
			first, others, _ := strings.Cut(f.GetName(), "_")
			for word := range strings.SplitSeq(others, "_") {
				if word != "" {
					first += strings.ToUpper(word[:1]) + word[1:]
				}
			}
			f.JsonName = &first
		}
		nameInJSON(m.NestedType)
	}
}

func (p protobuf) toJSON(data []byte) (_ []byte, err error) {
	defer func() { // proto panics if a map key has the wrong type.
		if why := recover(); why != nil {
			err = fmt.Errorf("it is damaged: %v", why)
		}
	}()
	kind, data, err := p.message(data)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(kind)
	if err := (proto.UnmarshalOptions{Resolver: p.types}).Unmarshal(data, m); err != nil {
		return nil, err
	}
	text, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true, Resolver: p.types}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer // protojson inserts random spaces.
	err = json.Compact(&line, text)
	return line.Bytes(), err
}

func (p protobuf) fromJSON(text []byte) ([]byte, error) {
	m := dynamicpb.NewMessage(p.file.Messages().Get(0))
	if err := (protojson.UnmarshalOptions{Resolver: p.types}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{}.MarshalAppend([]byte{0}, m)
}

// message reads the message indexes: a count, an index into the file's messages, an index into that message's
// nested types, and so on. An empty list means the first message.
func (p protobuf) message(data []byte) (protoreflect.MessageDescriptor, []byte, error) {
	errIndex := errors.New("the record's message index does not exist in the Protobuf schema")
	depth, n := protowire.ConsumeVarint(data)
	if n < 0 {
		return nil, nil, errIndex
	}
	data = data[n:]
	among := p.file.Messages()
	if depth == 0 {
		return among.Get(0), data, nil
	}
	var found protoreflect.MessageDescriptor
	for range protowire.DecodeZigZag(depth) {
		index, n := protowire.ConsumeVarint(data)
		i := protowire.DecodeZigZag(index)
		if n < 0 || i < 0 || i >= int64(among.Len()) {
			return nil, nil, errIndex
		}
		found = among.Get(int(i))
		among, data = found.Messages(), data[n:]
	}
	if found == nil {
		return nil, nil, errIndex
	}
	return found, data, nil
}
