package recordview

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
)

// Encoding is the serialization format of keys or values. Users read and type JSON or text for all of them.
type Encoding string

// The numbers are those of Kafka's serializers.
const (
	None     Encoding = ""       // A schema applies if the bytes name one.
	Auto     Encoding = "auto"   // The same, but the encoding of other bytes is detected.
	BySchema Encoding = "schema" // A schema must apply.
	Text     Encoding = "text"   // The bytes stay as they are.
	String   Encoding = "string" // The same, but they must be UTF-8.
	JSON     Encoding = "json"
	URL      Encoding = "url"
	MsgPack  Encoding = "msgpack"
	Hex      Encoding = "hex"
	Integer  Encoding = "integer"
	Float    Encoding = "float"
	UUID     Encoding = "uuid"
	Internal Encoding = "internal" // It applies to the coordinators' topics, and cannot be chosen.
	Connect  Encoding = "connect"  // It is the readable form of an envelope of Kafka Connect's JSON converter, and cannot be chosen either.
)

// Encodings returns the names from which a user chooses, with "auto" first.
func Encodings() []string {
	return []string{"auto", "json", "url", "msgpack", "string", "hex", "schema", "text", "integer", "float", "uuid"}
}

// AllowsSchemas reports whether a schema takes precedence.
func (e Encoding) AllowsSchemas() bool { return e == None || e == Auto || e == BySchema }

func (e Encoding) givesJSON() bool { return e == JSON || e == URL || e == MsgPack || e == Integer }

// detect guesses the encoding of a value.
func detect(value []byte) Encoding {
	switch {
	case json.Valid(value) && strings.ContainsRune("{[", rune(bytes.TrimSpace(value)[0])): // A bare number or null could just as well be text.
		return JSON
	case isQuery(value):
		return URL
	case utf8.Valid(value) && bytes.IndexByte(value, 0) < 0: // Small binary numbers are valid UTF-8 too, but contain zero bytes.
		return String
	case isMsgPack(value):
		return MsgPack
	}
	return Hex
}

// isQuery reports whether a value is a URL-encoded form. URLs, paths and Base64 are not, although they may contain
// "=".
func isQuery(value []byte) bool {
	if bytes.ContainsFunc(value, func(r rune) bool {
		return r >= utf8.RuneSelf || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("&=%+*-._~!'()", r)
	}) {
		return false
	}
	pairs := bytes.Split(value, []byte("&"))
	for _, pair := range pairs {
		name, word, ok := bytes.Cut(pair, []byte("="))
		if !ok || len(name) == 0 || bytes.ContainsRune(word, '=') || len(word) == 0 && len(pairs) == 1 {
			return false
		}
	}
	_, err := parseQuery(string(value))
	return err == nil
}

// parseQuery rejects names and values that JSON cannot represent.
func parseQuery(text string) (url.Values, error) {
	values, err := url.ParseQuery(text)
	for name, v := range values {
		if !utf8.ValidString(name + strings.Join(v, "")) {
			return nil, fmt.Errorf("%s is not UTF-8", phrase.Printable(name))
		}
	}
	return values, err
}

func (e Encoding) decode(value []byte) ([]byte, error) {
	switch e {
	case JSON:
		var line bytes.Buffer
		err := json.Compact(&line, value)
		return line.Bytes(), err
	case URL:
		return queryToJSON(string(value))
	case MsgPack:
		return msgPackToJSON(value)
	case Hex:
		return hex.AppendEncode([]byte{}, value), nil
	case Integer, Float, UUID:
		text, err := e.decodeFixed(value)
		return []byte(text), err
	}
	return e.Encode(value, nil)
}

// Encode converts typed text without a schema. original is what the text was decoded from before it was edited, or nil.
func (e Encoding) Encode(text, original []byte) ([]byte, error) {
	switch e {
	case None, Text:
	case String:
		if !utf8.Valid(text) {
			return nil, errors.New("it is not UTF-8")
		}
	case JSON:
		return text, json.Unmarshal(text, new(json.RawMessage))
	case URL:
		return queryFromJSON(text)
	case MsgPack:
		return msgPackLike(text, original)
	case Hex:
		return hex.DecodeString(strings.TrimPrefix(string(bytes.Join(bytes.Fields(text), nil)), "0x"))
	case Integer, Float, UUID:
		return e.encodeFixed(strings.TrimSpace(string(text)), min(cmp.Or(len(original), 8), 8))
	default:
		return nil, errors.New("there is no such encoding")
	}
	return text, nil
}

// decodeFixed decodes a big-endian number or a binary UUID. The length tells the types of numbers apart.
func (e Encoding) decodeFixed(b []byte) (string, error) {
	switch n := len(b); {
	case e == Integer && n == 2:
		return fmt.Sprint(int16(binary.BigEndian.Uint16(b))), nil
	case e == Integer && n == 4:
		return fmt.Sprint(int32(binary.BigEndian.Uint32(b))), nil
	case e == Integer && n == 8:
		return fmt.Sprint(int64(binary.BigEndian.Uint64(b))), nil
	case e == Float && n == 4:
		return strconv.FormatFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 'f', -1, 32), nil
	case e == Float && n == 8:
		return strconv.FormatFloat(math.Float64frombits(binary.BigEndian.Uint64(b)), 'f', -1, 64), nil
	case e == UUID && n == 16:
		return registryclient.FormatGUID(b), nil
	}
	return "", fmt.Errorf("no %s has %s", e, phrase.Count(len(b), "byte"))
}

// encodeFixed gives a number size bytes.
func (e Encoding) encodeFixed(text string, size int) ([]byte, error) {
	switch e {
	case Integer:
		n, err := strconv.ParseInt(text, 10, 8*size)
		return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], err
	case Float:
		f, err := strconv.ParseFloat(text, 8*size)
		if size == 4 {
			return binary.BigEndian.AppendUint32(nil, math.Float32bits(float32(f))), err
		}
		return binary.BigEndian.AppendUint64(nil, math.Float64bits(f)), err
	}
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != 16 {
		return nil, fmt.Errorf("%.40q is not a UUID", text)
	}
	return b, nil
}

// queryToJSON converts a=1&b=2 to a JSON object. A name that occurs more than once gets a list of values.
func queryToJSON(text string) ([]byte, error) {
	values, err := parseQuery(text)
	if err != nil {
		return nil, err
	}
	object := make(map[string]any, len(values))
	for name, v := range values {
		object[name] = v
		if len(v) == 1 {
			object[name] = v[0]
		}
	}
	return marshal(object)
}

func queryFromJSON(text []byte) ([]byte, error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(text, &object); err != nil {
		return nil, err
	}
	query := url.Values{}
	for name, value := range object {
		var list []json.RawMessage
		if json.Unmarshal(value, &list) != nil || list == nil {
			list = []json.RawMessage{value}
		}
		for _, v := range list {
			word := string(v)
			if v[0] == '"' {
				if err := json.Unmarshal(v, &word); err != nil {
					return nil, err
				}
			}
			if v[0] == '{' || v[0] == '[' {
				return nil, fmt.Errorf("%s contains an object or a list, which the url encoding cannot represent", phrase.Printable(name))
			}
			query.Add(name, word)
		}
	}
	return []byte(query.Encode()), nil
}

// marshal encodes v as JSON without escaping <, > and &.
func marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), err
}

func quote(text []byte) []byte {
	quoted, _ := marshal(string(text)) // A string can always be encoded.
	return quoted
}
