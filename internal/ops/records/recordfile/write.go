package recordfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

// Append appends a line and its newline. It spells strings as encoding/json does, which is several times slower.
func Append(dst []byte, l *Line) []byte {
	dst = appendString(append(dst, `{"topic":`...), []byte(l.Topic))
	dst = strconv.AppendInt(append(dst, `,"partition":`...), int64(l.Partition), 10)
	dst = strconv.AppendInt(append(dst, `,"offset":`...), int64(l.Offset), 10)
	dst = strconv.AppendInt(append(dst, `,"timestamp":`...), l.Timestamp, 10)
	if l.PartitionCount > 0 {
		dst = strconv.AppendInt(append(dst, `,"partitionCount":`...), int64(l.PartitionCount), 10)
	}
	if l.KeyCheck.kind == byPartitioners {
		dst = strconv.AppendUint(append(dst, `,"keyFits":`...), uint64(l.KeyCheck.value), 10)
	}
	dst = appendBytes(append(dst, ','), "key", l.Key.Data) // Scripts rely on a key being a string, even if it holds JSON.
	if l.Value.IsJSON && l.Value.Data != nil && utf8.Valid(l.Value.Data) {
		dst = append(append(dst, `,"value":`...), l.Value.Data...)
		if hasFragileNumber(l.Value.Data) {
			dst = append(dst, `,"roundingCheck":`+roundingCheck...)
		}
	} else {
		dst = appendBytes(append(dst, ','), "value", l.Value.Data)
	}
	dst = appendHeaders(dst, l)
	if l.Aborted {
		dst = append(dst, `,"aborted":true`...)
	}
	if l.DeliveryCount != 0 {
		dst = strconv.AppendInt(append(dst, `,"deliveryCount":`...), int64(l.DeliveryCount), 10)
	}
	dst = appendDecoding(appendDecoding(dst, "key", &l.Key), "value", &l.Value)
	if len(l.Definitions) > 0 {
		text, _ := json.Marshal(l.Definitions) // They have only strings, numbers and booleans.
		dst = append(append(dst, `,"definitions":`...), text...)
	}
	return append(dst, "}\n"...)
}

// AppendWarning appends a line that says what the file lacks.
func AppendWarning(dst []byte, warning string) []byte {
	return append(appendString(append(dst, `{"warning":`...), []byte(strings.ToValidUTF8(warning, ""))), "}\n"...)
}

func appendHeaders(dst []byte, l *Line) []byte {
	if len(l.Headers) == 0 {
		return dst
	}
	dst = append(dst, `,"headers":[`...)
	for _, h := range l.Headers {
		dst = appendString(append(dst, `{"key":`...), []byte(strings.ToValidUTF8(h.Key, "\ufffd")))
		if !utf8.ValidString(h.Key) {
			dst = appendBase64(append(dst, `,"keyBase64":`...), []byte(h.Key))
		}
		dst = append(appendBytes(append(dst, ','), "value", h.Value), "},"...)
	}
	dst[len(dst)-1] = ']'
	return dst
}

// appendDecoding appends the fields that say how a part is encoded again.
func appendDecoding(dst []byte, name string, p *recordview.Part) []byte {
	if p.Encoding != "" {
		dst = appendString(appendName(append(dst, ','), name, "Encoding"), []byte(p.Encoding))
	}
	if p.Schema != nil {
		dst = appendSchema(appendName(append(dst, ','), name, "Schema"), p.Schema)
	}
	if p.Undecoded != nil {
		text, _ := json.Marshal(p.Undecoded) // It has only scalars.
		dst = append(appendName(append(dst, ','), name, "Undecoded"), text...)
	}
	if p.Types != nil {
		text, _ := json.Marshal(p.Types) // It has only scalars and valid JSON.
		dst = append(appendName(append(dst, ','), name, "Types"), text...)
	}
	if p.Stored != nil {
		dst = appendBase64(appendName(append(dst, ','), name, "Stored"), p.Stored)
	}
	return dst
}

// appendSchema writes the fields that encoding/json would. Nearly every line of a topic with a schema has them.
func appendSchema(dst []byte, s *recordview.Schema) []byte {
	dst = append(dst, '{')
	if s.ID != 0 {
		dst = append(strconv.AppendUint(append(dst, `"id":`...), uint64(s.ID), 10), ',')
	}
	for _, field := range [...][2]string{{"guid", s.GUID}, {"fingerprint", s.Fingerprint}, {"file", s.File}, {"message", s.Message}} {
		if name, text := field[0], strings.ToValidUTF8(field[1], "\ufffd"); text != "" {
			dst = append(appendString(appendName(dst, name, ""), []byte(text)), ',')
		}
	}
	if s.Form == serde.Readable {
		dst = append(dst, `"readable":true,`...)
	}
	if s.IsDoubtful {
		dst = append(dst, `"doubtful":true,`...)
	}
	if s.UnknownFields != nil {
		names, _ := json.Marshal(s.UnknownFields) // They are strings.
		dst = append(append(dst, `"unknownFields":`...), names...)
	}
	return append(bytes.TrimSuffix(dst, []byte(",")), '}')
}

func appendName(dst []byte, name, suffix string) []byte {
	return append(append(append(append(dst, '"'), name...), suffix...), '"', ':')
}

// appendBytes appends a field with text or null. Bytes that are not UTF-8 go into a second field.
func appendBytes(dst []byte, name string, data []byte) []byte {
	dst = appendName(dst, name, "")
	switch {
	case data == nil:
		return append(dst, "null"...)
	case utf8.Valid(data):
		return appendString(dst, data)
	}
	return appendBase64(appendName(append(dst, "null,"...), name, "Base64"), data)
}

func appendBase64(dst, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), data), '"')
}

// appendString appends UTF-8 as a JSON string. It escapes U+2028 and U+2029, because some programs end a line at those.
func appendString(dst, text []byte) []byte { return jsonscan.Separators.AppendString(dst, text) }
