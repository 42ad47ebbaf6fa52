package registryclient

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/record"
)

const (
	// frame is the length of a zero magic byte and a schema ID.
	frame = 5
	// guidFrame is the length of the magic byte 1 and a GUID.
	guidFrame = 17
)

// Prefix returns the bytes with which a value names its schema.
func Prefix(id uint32) []byte { return slices.Clip(binary.BigEndian.AppendUint32([]byte{0}, id)) }

// Framed reports whether a value starts with a schema ID.
func Framed(value []byte) bool { return len(value) >= frame && value[0] == 0 }

// Payload is the key or the value of a record, with the other data needed to find its schema.
type Payload struct {
	// Topic tells the registry in which context to look for the schema ID. It may be empty.
	Topic   string
	IsKey   bool
	Data    []byte
	Headers []record.Header
}

// SchemaID identifies a schema by GUID, or by Number if GUID is empty.
type SchemaID struct {
	Number uint32
	GUID   string
}

func (id SchemaID) String() string {
	if id.GUID != "" {
		return id.GUID
	}
	return fmt.Sprint(id.Number)
}

// FormatGUID returns the text of a GUID of 16 bytes.
func FormatGUID(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Subject returns the subject that serializers use by default, or "" without a topic.
func (p Payload) Subject() string {
	switch {
	case p.Topic == "":
		return ""
	case p.IsKey:
		return p.Topic + "-key"
	}
	return p.Topic + "-value"
}

// HasSchema reports whether the payload names a schema, in a record header or in its first bytes.
func (p Payload) HasSchema() bool {
	_, _, ok := p.Split()
	return ok
}

// Split returns the ID of the payload's schema, and the data that follows the ID. For Protobuf, data starts with the
// message indexes, even if they came from a record header.
func (p Payload) Split() (id SchemaID, data []byte, ok bool) {
	name, source, tail := "__value_schema_id", p.Data, []byte(nil)
	if p.IsKey {
		name = "__key_schema_id"
	}
	inHeader := false
	for _, h := range p.Headers {
		if h.Key == name && h.Value != nil {
			source, inHeader = h.Value, true
		}
	}
	switch {
	case p.Data == nil:
		return id, nil, false
	case Framed(source):
		id.Number, tail = binary.BigEndian.Uint32(source[1:]), source[frame:]
	case inHeader && len(source) >= guidFrame && source[0] == 1:
		id.GUID, tail = FormatGUID(source[1:guidFrame]), source[guidFrame:]
	default:
		return id, nil, false
	}
	if inHeader {
		tail = slices.Concat(tail, p.Data)
	}
	return id, tail, true
}
