package serde

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
)

// protobuf encodes values as the first message type of a file. When decoding, a value's message indexes select the
// type.
type protobuf struct {
	file        protoreflect.FileDescriptor
	types       *dynamicpb.Types // From the file and all its imports, for extensions and google.protobuf.Any.
	schemaBytes int
	camelCase   bool // JSON has firstName instead of first_name.
}

func newProtobuf(text string, others map[string]string) (codec, error) {
	schema, err := protoschema.Compile(text, others)
	if err != nil {
		return nil, err
	}
	if schema.File.Messages().Len() == 0 {
		return nil, errors.New("it has no message")
	}
	size := len(text)
	for _, source := range others {
		size += len(source)
	}
	return protobuf{file: schema.File, types: schema.Types, schemaBytes: size}, nil
}

// decode parses a value. forJSON includes the value's JSON form in the limit on its size.
func (p protobuf) decode(data []byte, forJSON bool) (_ proto.Message, err error) {
	defer func() { // proto panics if a map key has the wrong type.
		if why := recover(); why != nil {
			err = fmt.Errorf("it is damaged: %v", why)
		}
	}()
	kind, data, err := p.message(data)
	if err != nil {
		return nil, err
	}
	if err := p.checkSize(kind, data, forJSON); err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(kind)
	return m, proto.UnmarshalOptions{Resolver: p.types}.Unmarshal(data, m)
}

func (p protobuf) validate(data []byte) error {
	_, err := p.decode(data, false)
	return err
}

func (p protobuf) toJSON(data []byte) ([]byte, error) {
	m, err := p.decode(data, true)
	if err != nil {
		return nil, err
	}
	text, err := protojson.MarshalOptions{UseProtoNames: !p.camelCase, EmitDefaultValues: true, Resolver: p.types}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer // protojson inserts random spaces.
	err = json.Compact(&line, text)
	return line.Bytes(), err
}

func (p protobuf) fromJSON(text []byte) ([]byte, error) {
	return p.appendMessage([]byte{0}, p.file.Messages().Get(0), text)
}

func (p protobuf) appendMessage(dst []byte, kind protoreflect.MessageDescriptor, text []byte) ([]byte, error) {
	if _, err := countJSON(text); err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(kind)
	if err := (protojson.UnmarshalOptions{Resolver: p.types}).Unmarshal(text, m); err != nil {
		return nil, err
	}
	return proto.MarshalOptions{}.MarshalAppend(dst, m)
}

// message reads the message indexes: a count, an index into the file's messages, an index into that message's
// nested types, and so on. An empty list means the first message.
func (p protobuf) message(data []byte) (protoreflect.MessageDescriptor, []byte, error) {
	errIndex := errors.New("it names a message that is not there")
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
