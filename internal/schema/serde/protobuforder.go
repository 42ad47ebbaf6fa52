package serde

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
)

// wireField is one occurrence of a field. head is its tag and length, and tail is the end tag of a group.
type wireField struct {
	number            protowire.Number
	head, value, tail []byte
}

// splitFields splits a well-formed message.
func splitFields(data []byte) (fields []wireField) {
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeField(data)
		start, end := protowire.SizeTag(number), size
		switch wireType {
		case protowire.BytesType:
			_, n := protowire.ConsumeVarint(data[start:])
			start += n
		case protowire.StartGroupType:
			end -= start
		}
		fields, data = append(fields, wireField{number, data[:start], data[start:end], data[end:size]}), data[size:]
	}
	return fields
}

// appendCanonical appends a message that the library has encoded, with the bytes that Java writes: fields are ordered
// by number, and NaN has no payload. Even in its deterministic mode, the library writes extensions first and oneofs last.
func (p protobuf) appendCanonical(dst []byte, kind protoreflect.MessageDescriptor, data []byte) []byte {
	fields := splitFields(data)
	slices.SortStableFunc(fields, func(a, b wireField) int { return cmp.Compare(a.number, b.number) })
	for _, field := range fields {
		dst = append(dst, field.head...)
		switch f := findField(p.schema.Types, kind, field.number); {
		case f == nil:
			dst = append(dst, field.value...)
		case f.Message() != nil:
			dst = p.appendCanonical(dst, f.Message(), field.value)
		case f.FullName() == "google.protobuf.Any.value":
			dst = p.appendPacked(dst, string(fields[0].value), field.value)
		case f.Kind() == protoreflect.DoubleKind:
			dst = appendDoubles(dst, field.value)
		default:
			dst = append(dst, field.value...)
		}
		dst = append(dst, field.tail...)
	}
	return dst
}

// appendPacked appends the message inside a google.protobuf.Any.
func (p protobuf) appendPacked(dst []byte, typeURL string, data []byte) []byte {
	kind, err := p.schema.Types.FindMessageByURL(typeURL)
	if err != nil {
		return append(dst, data...)
	}
	return p.appendCanonical(dst, kind.Descriptor(), data)
}

func appendDoubles(dst, doubles []byte) []byte {
	for double := range slices.Chunk(doubles, 8) {
		bits := binary.LittleEndian.Uint64(double)
		if math.IsNaN(math.Float64frombits(bits)) {
			bits = avroschema.CanonicalNaN
		}
		dst = binary.LittleEndian.AppendUint64(dst, bits)
	}
	return dst
}
