package recordview

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/tinylib/msgp/msgp"

	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// msgPackKind is a type of MessagePack that its JSON does not show.
type msgPackKind string

const (
	bytesAsText   msgPackKind = "bytes"
	bytesAsBase64 msgPackKind = "base64"
	timeKind      msgPackKind = "time"
	extensionKind msgPackKind = "extension"
	float32Kind   msgPackKind = "float32"
	float64Kind   msgPackKind = "float64"
	integerKeys   msgPackKind = "integerKeys"
)

// maxPathBytes keeps the paths of a value from growing with the square of its size.
const maxPathBytes = 256

// anyItem stands in a path for each item of an array, and for each entry of a map with integer keys.
const anyItem = "/*"

// msgPackCandidates returns the types with which to try a value. Those that name no positions come first, because they still apply
// after an item has been added or removed.
func msgPackCandidates(value []byte) []*Types {
	general, exact := kindsOf(value, false), kindsOf(value, true)
	if exact == nil {
		return nil
	}
	return []*Types{{Paths: general}, {Paths: exact}}
}

func haveSameKinds(a, b []byte) bool { return maps.Equal(kindsOf(a, true), kindsOf(b, true)) }

// kindsOf takes a value that has been decoded. It returns nil if kinds cannot describe it.
func kindsOf(value []byte, namesItems bool) map[string]msgPackKind {
	w := kindWalk{kinds: map[string]msgPackKind{}, namesItems: namesItems}
	if w.value(value, nil); w.hasFailed {
		return nil
	}
	return w.kinds
}

type kindWalk struct {
	kinds                 map[string]msgPackKind
	namesItems, hasFailed bool
}

func (w *kindWalk) add(path []byte, kind msgPackKind) {
	if len(path) > maxPathBytes {
		w.hasFailed = true
		return
	}
	w.kinds[string(path)] = kind
}

// value returns what follows the value.
func (w *kindWalk) value(in, path []byte) []byte {
	t := msgp.NextType(in)
	switch t {
	case msgp.MapType:
		return w.entries(in, path)
	case msgp.ArrayType:
		size, rest, _ := msgp.ReadArrayHeaderBytes(in)
		for i := range size {
			rest = w.value(rest, w.item(path, strconv.Itoa(int(i))))
		}
		return rest
	}
	scalar, rest, _ := readScalar(in)
	_, isExtension := extensionOf(in)
	_, isText := scalar.(string)
	switch f, _ := scalar.(float64); {
	case isExtension && isText:
		w.add(path, timeKind)
	case isExtension:
		w.add(path, extensionKind)
	case t == msgp.Float32Type:
		w.add(path, float32Kind)
	case t == msgp.Float64Type && f == math.Trunc(f): // That includes the numbers that are shown as text.
		w.add(path, float64Kind)
	case t == msgp.BinType:
		kind := bytesAsBase64
		if data, _, _ := msgp.ReadBytesZC(in); utf8.Valid(data) {
			kind = bytesAsText
		}
		w.add(path, kind)
	case t == msgp.StrType:
		w.checkText(in)
	}
	return rest
}

func (w *kindWalk) checkText(in []byte) {
	text, _, err := msgp.ReadStringZC(in)
	w.hasFailed = w.hasFailed || err != nil || !utf8.Valid(text)
}

func (w *kindWalk) item(path []byte, name string) []byte {
	if w.namesItems {
		return append(append(path, '/'), name...)
	}
	return append(path, anyItem...)
}

func (w *kindWalk) entries(in, path []byte) []byte {
	size, in, _ := msgp.ReadMapHeaderBytes(in)
	integers := uint32(0)
	for range size {
		key, rest, _ := readScalar(in)
		if t := msgp.NextType(in); t == msgp.IntType || t == msgp.UintType {
			integers++
			in = w.value(rest, w.item(path, fmt.Sprint(key)))
			continue
		}
		w.checkText(in)
		in = w.value(rest, fmt.Append(append(path, '/'), key))
	}
	if integers > 0 {
		w.hasFailed = w.hasFailed || integers < size
		w.add(path, integerKeys)
	}
	return in
}

func (s msgPackStyle) kindAt(exact, general []byte) msgPackKind {
	for _, path := range [][]byte{exact, general} {
		if len(path) <= maxPathBytes && s.kinds[string(path)] != "" {
			return s.kinds[string(path)]
		}
	}
	return ""
}

// appendValue gets the value's path in both spellings.
func (s msgPackStyle) appendValue(out []byte, value any, exact, general []byte) (_ []byte, err error) {
	kind := s.kindAt(exact, general)
	switch v := value.(type) {
	case jsontree.Object:
		if kind == extensionKind {
			return appendExtension(out, v)
		}
		return s.appendMap(out, v, kind == integerKeys, exact, general)
	case []any:
		out = msgp.AppendArrayHeader(out, uint32(len(v)))
		for i := 0; i < len(v) && err == nil; i++ {
			out, err = s.appendValue(out, v[i], strconv.AppendInt(append(exact, '/'), int64(i), 10), append(general, anyItem...))
		}
		return out, err
	case string:
		return appendText(out, v, kind)
	case json.Number:
		if kind == float32Kind || kind == float64Kind {
			return appendText(out, v.String(), kind)
		}
		return s.appendNumber(out, v.String())
	}
	return msgp.AppendIntf(out, value)
}

func (s msgPackStyle) appendMap(out []byte, entries jsontree.Object, hasIntegerKeys bool, exact, general []byte) (_ []byte, err error) {
	out = msgp.AppendMapHeader(out, uint32(len(entries)))
	for _, e := range entries {
		step := "/" + e.Name
		if hasIntegerKeys {
			out, err = s.appendNumber(out, e.Name)
			step = anyItem
		} else {
			out = msgp.AppendString(out, e.Name)
		}
		if err == nil {
			out, err = s.appendValue(out, e.Value, append(append(exact, '/'), e.Name...), append(general, step...))
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

func appendText(out []byte, text string, kind msgPackKind) ([]byte, error) {
	switch kind {
	case bytesAsText:
		return msgp.AppendBytes(out, []byte(text)), nil
	case bytesAsBase64:
		data, err := base64.StdEncoding.DecodeString(text)
		return msgp.AppendBytes(out, data), err
	case timeKind:
		at, err := time.Parse(time.RFC3339Nano, text)
		return msgp.AppendTimeExt(out, at), err
	case float32Kind:
		f, err := strconv.ParseFloat(text, 32)
		return msgp.AppendFloat32(out, float32(f)), err
	case float64Kind:
		f, err := strconv.ParseFloat(text, 64)
		if math.IsNaN(f) {
			f = math.Float64frombits(0x7ff8 << 48) // Go's own NaN has a payload, unlike that of other languages.
		}
		return msgp.AppendFloat64(out, f), err
	}
	return msgp.AppendString(out, text), nil
}

func appendExtension(out []byte, fields jsontree.Object) ([]byte, error) {
	var e msgp.RawExtension
	if err := json.Unmarshal([]byte(jsontree.Format(fields)), &e); err != nil {
		return nil, fmt.Errorf(`an extension has the members "type" and "data": %w`, err)
	}
	return msgp.AppendExtension(out, &e)
}
