package recordview

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tinylib/msgp/msgp"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// maxNesting limits the nesting depth of maps and arrays, as encoding/json does.
const maxNesting = 10_000

// isMsgPack reports whether a value is exactly one MessagePack map or array that JSON can represent.
func isMsgPack(value []byte) bool {
	if t := msgp.NextType(value); t != msgp.MapType && t != msgp.ArrayType {
		return false
	}
	_, err := msgPackToJSON(value)
	return err == nil
}

// msgPackToJSON keeps the order of maps. Bytes that are not UTF-8 become Base64.
func msgPackToJSON(value []byte) ([]byte, error) {
	out, rest, err := appendMsgPack(nil, value, 0)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%s of trailing data", phrase.Count(len(rest), "byte"))
	}
	return out, err
}

func appendMsgPack(out, in []byte, depth int) (_, rest []byte, err error) {
	if depth > maxNesting {
		return nil, nil, errors.New("nested too deeply")
	}
	var size uint32
	t := msgp.NextType(in)
	switch t {
	case msgp.MapType:
		size, in, err = msgp.ReadMapHeaderBytes(in)
		out = append(out, '{')
	case msgp.ArrayType:
		size, in, err = msgp.ReadArrayHeaderBytes(in)
		out = append(out, '[')
	default:
		scalar, rest, err := readScalar(in)
		if err != nil {
			return nil, nil, err
		}
		text, err := marshal(scalar)
		return append(out, text...), rest, err
	}
	for i := uint32(0); i < size && err == nil; i++ {
		if i > 0 {
			out = append(out, ',')
		}
		if t == msgp.MapType {
			if out, in, err = appendName(out, in); err != nil {
				break
			}
		}
		out, in, err = appendMsgPack(out, in, depth+1)
	}
	if err != nil {
		return nil, nil, err
	}
	if t == msgp.MapType {
		return append(out, '}'), in, nil
	}
	return append(out, ']'), in, nil
}

// appendName appends a map key as a JSON string.
func appendName(out, in []byte) (_, rest []byte, err error) {
	if t := msgp.NextType(in); t == msgp.MapType || t == msgp.ArrayType {
		return nil, nil, errors.New("the key of a map is a map or a list")
	}
	key, in, err := readScalar(in)
	if err != nil {
		return nil, nil, err
	}
	if key == nil {
		key = "null"
	}
	name, err := marshal(fmt.Sprint(key))
	return append(append(out, name...), ':'), in, err
}

// readScalar reads a scalar as a value that JSON can represent.
func readScalar(in []byte) (_ any, rest []byte, err error) {
	if kind, ok := extensionOf(in); ok { // msgp has its own types for some extensions and does not read every timestamp form.
		raw := msgp.RawExtension{Type: kind, Data: []byte{}}
		if rest, err = msgp.ReadExtensionBytes(in, &raw); err != nil {
			return nil, nil, err
		}
		if at, ok := timeOf(raw); ok {
			return jsonScalar(at), rest, nil
		}
		return map[string]any{"type": raw.Type, "data": raw.Data}, rest, nil
	}
	scalar, rest, err := msgp.ReadIntfBytes(in)
	return jsonScalar(scalar), rest, err
}

// timeOf decodes the three forms of a MessagePack timestamp: seconds only; 30 bits of nanoseconds and 34 bits of
// seconds; or 32 bits of nanoseconds and 64 bits of seconds.
func timeOf(e msgp.RawExtension) (at time.Time, ok bool) {
	if e.Type != msgp.MsgTimeExtension {
		return at, false
	}
	switch len(e.Data) {
	case 4:
		return time.Unix(int64(binary.BigEndian.Uint32(e.Data)), 0), true
	case 8:
		both := binary.BigEndian.Uint64(e.Data)
		return time.Unix(int64(both&(1<<34-1)), int64(both>>34)), true
	case 12:
		return time.Unix(int64(binary.BigEndian.Uint64(e.Data[4:])), int64(binary.BigEndian.Uint32(e.Data))), true
	}
	return at, false
}

// extensionOf returns the type of an extension, which follows its length.
func extensionOf(in []byte) (kind int8, ok bool) {
	if len(in) == 0 {
		return 0, false
	}
	at := 0
	switch in[0] {
	case 0xd4, 0xd5, 0xd6, 0xd7, 0xd8:
		at = 1
	case 0xc7:
		at = 2
	case 0xc8:
		at = 3
	case 0xc9:
		at = 5
	}
	if at == 0 || len(in) <= at {
		return 0, false
	}
	return int8(in[at]), true
}

func jsonScalar(scalar any) any {
	switch v := scalar.(type) {
	case string:
		return jsonScalar([]byte(v))
	case []byte:
		if utf8.Valid(v) {
			return string(v)
		}
		return base64.StdEncoding.EncodeToString(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case float32:
		if f := float64(v); math.IsNaN(f) || math.IsInf(f, 0) {
			return fmt.Sprint(f)
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return fmt.Sprint(v)
		}
	}
	return scalar
}

// msgPackStyle is a set of the choices in which encoders differ. The zero value sorts keys, and prefers signed integers.
type msgPackStyle struct {
	keepsOrder, prefersUnsigned bool
	// kinds are those of a saved value. A kind is ignored where the user has put a value of another JSON type.
	kinds map[string]msgPackKind
}

// msgPackLike encodes JSON in the style that reproduces the original, so that an edit changes nothing else.
func msgPackLike(text, original []byte) ([]byte, error) {
	if original == nil {
		return msgPackStyle{}.fromJSON(text)
	}
	shown, _ := msgPackToJSON(original) // No style reproduces damaged bytes.
	for _, style := range []msgPackStyle{{keepsOrder: true, prefersUnsigned: true}, {keepsOrder: true}} {
		if again, _ := style.fromJSON(shown); bytes.Equal(again, original) {
			return style.fromJSON(text)
		}
	}
	return nil, errors.New("the original has types that JSON lacks, such as bytes or times, and an edit would change them: edit its bytes instead")
}

func (s msgPackStyle) fromJSON(text []byte) ([]byte, error) {
	value, err := jsontree.Parse(string(text))
	if err != nil {
		return nil, err
	}
	if !s.keepsOrder {
		value = jsontree.Sorted(value)
	}
	return s.appendValue(nil, value, make([]byte, 0, maxPathBytes), make([]byte, 0, maxPathBytes))
}

func (s msgPackStyle) appendNumber(out []byte, number string) ([]byte, error) {
	if strings.ContainsAny(number, ".eE") {
		f, err := strconv.ParseFloat(number, 64)
		return msgp.AppendFloat64(out, f), err
	}
	if i, err := strconv.ParseInt(number, 10, 64); err == nil && (i <= 0 || !s.prefersUnsigned) {
		return msgp.AppendInt64(out, i), nil
	}
	u, err := strconv.ParseUint(number, 10, 64)
	return msgp.AppendUint64(out, u), err
}
