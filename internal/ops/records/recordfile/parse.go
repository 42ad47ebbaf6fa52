package recordfile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// maxCachedSchemas bounds the memory for a file whose lines name ever other schemas.
const maxCachedSchemas = 100

// MaxHeaders limits the headers of a record that is given as text. Each takes many times the memory of its shortest spelling.
const MaxHeaders = 100_000

// parser reads one record, as Barnabas, kcat or rpk prints it, or as a person writes it.
type parser struct {
	scanner
	line       Line
	key, value partFields
	// names are the fields so far.
	names   [][]byte
	headers []record.Header
	isKcat  bool
	// schemas has the last schemas that were parsed, by their text. Most lines repeat one, and parsing it takes as long as the rest.
	schemas map[string]*recordview.Schema
}

// partFields collects the fields of a key or value, which may come in any order.
type partFields struct {
	recordview.Part
	isGiven bool
	binary  []byte
}

// parse reads the record at the start of text into p.line.
func (p *parser) parse(text []byte) {
	if p.document == nil {
		p.document = new(jsonscan.Document)
	}
	*p = parser{scanner: scanner{text: text, unescaped: p.unescaped[:0], document: p.document}, names: p.names[:0], headers: p.headers[:0], schemas: p.schemas}
	p.line.Partition, p.line.Offset = NoPartition, model.NoOffset
	isFirst := !p.savedStart()
	if isFirst {
		p.expect('{', `a record such as {"value": "text"}`)
	}
	for ; p.hasItem(isFirst, '}'); isFirst = false {
		name := p.name()
		if slices.ContainsFunc(p.names, func(earlier []byte) bool { return bytes.Equal(earlier, name) }) {
			p.fail("the field %q occurs twice", name)
		}
		p.names = append(p.names, name)
		p.field(name)
	}
	isSaved := p.line.Offset != model.NoOffset
	switch {
	case p.err != nil:
		return
	case p.line.Warning != "" && len(p.names) > 1:
		p.failAsUnknown([]byte("warning"))
	case p.line.IsDefinition && len(p.names) > 1:
		p.fail("it defines a schema, and has other fields too: edit only the lines that have an offset")
	case p.line.Warning != "", p.line.IsDefinition:
	case p.hasRawBytes && !p.isKcat:
		p.fail("it is not UTF-8: save the file as UTF-8, and put binary data into valueBase64")
	case !p.value.isGiven && !isSaved: // rpk omits the value of a tombstone.
		p.fail(`it has no "value"; for a tombstone, write "value": null`)
	}
	p.line.Key, p.line.Value = p.finish("key", &p.key), p.finish("value", &p.value)
	if len(p.headers) > 0 {
		p.line.Headers = slices.Clip(p.headers)
	}
}

// savedFields are the fields with which [Append] starts every line.
var savedFields = bytes.Fields([]byte("topic partition offset timestamp key value"))

// savedStart reads those fields without looking up their names, which halves the time for a saved file. If the text starts
// in another way, it reads nothing.
func (p *parser) savedStart() bool {
	if !p.skip(`{"topic":"`) {
		return false
	}
	p.at = jsonscan.SkipPlain(p.text, p.at)
	partition, offset, timestamp := p.digitsAfter(`","partition":`), p.digitsAfter(`,"offset":`), p.digitsAfter(`,"timestamp":`)
	count := p.optionalDigitsAfter(`,"partitionCount":`)
	kind, check := byPartitioners, p.optionalDigitsAfter(`,"keyFits":`)
	if check < 0 {
		kind, check = byChecksum, p.optionalDigitsAfter(`,"keyCrc":`)
	}
	if min(partition, offset, timestamp) < 0 || max(partition, count) > math.MaxInt32 || check > math.MaxUint32 || !p.skip(`,"key":`) {
		p.at = 0
		return false
	}
	p.line.PartitionCount, p.line.KeyCheck = int32(max(count, 0)), keyCheckOf(kind, check)
	p.line.Partition, p.line.Offset, p.line.Timestamp, p.line.HasTimestamp = int32(partition), model.Offset(offset), timestamp, true
	p.names = append(p.names, savedFields...)
	if p.partField(&p.key, nil, nil); p.err == nil && p.skip(`,"value":`) {
		p.partField(&p.value, nil, nil)
	} else {
		p.names = p.names[:len(p.names)-1]
	}
	return true
}

// optionalDigitsAfter reads nothing, and returns -1, unless the text continues with the prefix and digits.
func (p *parser) optionalDigitsAfter(prefix string) int64 {
	start := p.at
	n := p.digitsAfter(prefix)
	if n < 0 {
		p.at = start
	}
	return n
}

func (p *parser) field(name []byte) {
	switch string(name) {
	case "topic", "deliveryCount", "tstype", "broker":
		p.scanner.value()
	case "partition":
		p.line.Partition = int32(p.integer(name, math.MaxInt32))
	case "partitionCount":
		p.line.PartitionCount = int32(max(p.integer(name, math.MaxInt32), 0))
	case "keyCrc":
		p.line.KeyCheck = keyCheckOf(byChecksum, p.integer(name, math.MaxUint32))
	case "keyFits":
		p.line.KeyCheck = keyCheckOf(byPartitioners, p.integer(name, math.MaxUint32))
	case "aborted":
		switch text := string(p.scalar()); text {
		case "true":
			p.line.Aborted = true
		case "false", "":
		default:
			p.fail("aborted is %.40q: want true or false", text)
		}
	case "roundingCheck":
		p.checkRounding()
	case "definitions":
		p.definitions(name)
	case "offset":
		p.line.Offset = model.Offset(p.integer(name, math.MaxInt64))
	case "timestamp", "ts":
		p.timestamp()
	case "warning":
		p.line.Warning = string(p.quoted("a string"))
	case "subjectVersion", "usedSchema", "savedTopic":
		p.definition(name)
	case "headers":
		p.headerList()
	case "payload":
		p.isKcat = true
		p.partField(&p.value, name, nil)
	case "key_schema_id":
		p.key.Schema = &recordview.Schema{Origin: recordview.Origin{ID: uint32(p.integer(name, math.MaxUint32))}}
	case "value_schema_id":
		p.value.Schema = &recordview.Schema{Origin: recordview.Origin{ID: uint32(p.integer(name, math.MaxUint32))}}
	case "key_error", "payload_error":
		p.fail("kcat could not decode this record, and has left its data out: save it without -s")
	case "value_size":
		p.fail("rpk has left the value out: save it without --meta-only")
	default:
		if suffix, ok := bytes.CutPrefix(name, []byte("key")); ok {
			p.partField(&p.key, name, suffix)
		} else if suffix, ok := bytes.CutPrefix(name, []byte("value")); ok {
			p.partField(&p.value, name, suffix)
		} else {
			p.failAsUnknown(name)
		}
	}
}

func (p *parser) failAsUnknown(name []byte) {
	p.fail(`unknown field %.40q: want value, key, headers, timestamp or partition; a record's own JSON goes inside "value"`, name)
}

func (p *parser) partField(f *partFields, name, suffix []byte) {
	switch string(suffix) {
	case "":
		if f.isGiven && f.binary == nil {
			p.fail(`it has both "value" and "payload"`)
		}
		f.Data, f.IsJSON = p.scanner.value()
		f.isGiven = true
	case "Base64":
		text, _ := p.scanner.value()
		f.binary = p.fromBase64(name, text)
		f.isGiven = f.isGiven || text != nil
	case "Stored":
		text, _ := p.scanner.value()
		f.Stored = p.fromBase64(name, text)
	case "Encoding":
		text, _ := p.scanner.value()
		f.Encoding = recordview.Encoding(text)
	case "Schema":
		f.Schema = p.schema(name)
	case "Types":
		f.Types = p.types(name)
	case "Undecoded":
		f.Undecoded = p.undecoded(name)
	default:
		p.failAsUnknown(name)
	}
}

// schema returns nil for null. Lines with the same text share the result.
func (p *parser) schema(name []byte) *recordview.Schema {
	text, _ := p.scanner.value()
	if s := p.schemas[string(text)]; s != nil || text == nil {
		return s
	}
	s := new(recordview.Schema)
	p.decodeObject(name, text, s, `an object such as {"id": 1}`)
	if p.err != nil {
		return nil
	}
	if p.schemas == nil || len(p.schemas) >= maxCachedSchemas {
		p.schemas = map[string]*recordview.Schema{}
	}
	p.schemas[string(text)] = s
	return s
}

// types returns nil for null.
func (p *parser) types(name []byte) *recordview.Types {
	const want = "the object that was saved"
	text, _ := p.scanner.value()
	if text == nil {
		return nil
	}
	t := new(recordview.Types)
	p.decodeObject(name, text, t, want)
	if t.Bytes != 0 && t.Bytes != 2 && t.Bytes != 4 {
		p.fail("%s is %.60q: want %s", name, text, want)
	}
	return t
}

// undecoded returns nil for null.
func (p *parser) undecoded(name []byte) *recordview.Undecoded {
	const want = `an object with "id" and "fingerprint"`
	text, _ := p.scanner.value()
	if text == nil {
		return nil
	}
	u := new(recordview.Undecoded)
	p.decodeObject(name, text, u, want)
	isComplete := u.SchemaID() != serde.SchemaID{} && u.Fingerprint != ""
	if !isComplete || u.WindowBytes < 0 {
		p.fail("%s is %.60q: want %s", name, text, want)
	}
	return u
}

// decodeObject rejects unknown fields, so that a line of a later release is not misread.
func (p *parser) decodeObject(name, text []byte, into any, want string) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		p.fail("%s is %.60q: want %s", name, text, want)
	}
}

// finish combines the fields of a part.
func (p *parser) finish(name string, f *partFields) recordview.Part {
	switch {
	case f.binary != nil && f.Data != nil:
		p.fail("it has both %s and %[1]sBase64: remove one", name)
	case f.Schema != nil && f.Undecoded != nil:
		p.fail("it has both %sSchema and %[1]sUndecoded: remove one", name)
	case f.binary != nil:
		return recordview.Part{Data: f.binary, IsExact: true, Undecoded: f.Undecoded}
	case f.Encoding == "null":
		return recordview.Part{}
	case f.Encoding == "text":
		return recordview.Part{Data: f.Data, IsExact: true}
	case f.Encoding == "base64":
		return recordview.Part{Data: p.fromBase64([]byte(name), f.Data), IsExact: true}
	}
	return f.Part
}

// fromBase64 also takes the URL alphabet, and text without padding.
func (p *parser) fromBase64(name, text []byte) []byte {
	if text == nil {
		return nil
	}
	begin := len(p.unescaped)
	for _, e := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding, base64.RawURLEncoding} {
		if all, err := e.AppendDecode(p.unescaped, text); err == nil {
			p.unescaped = all
			if len(all) == begin {
				return []byte{}
			}
			return slices.Clip(all[begin:])
		}
	}
	p.fail("%s is not Base64: %.40q", name, text)
	return nil
}

// integer reads a number up to most. Null and -1 stand for none, and give -1.
func (p *parser) integer(name []byte, most int64) int64 {
	text := p.scalar()
	if text == nil {
		return -1
	}
	n, ok := parseInteger(text)
	if !ok || n > most {
		p.fail("%s is %.40q: want a whole number from 0 to %d", name, text, most)
	}
	return n
}

// parseInteger allows the ".0" that data frames add.
func parseInteger(text []byte) (int64, bool) {
	n, err := strconv.ParseInt(string(bytes.TrimSuffix(text, []byte(".0"))), 10, 64)
	return n, err == nil && n >= -1
}

// scalar reads a string or a word, and gives nil for null.
func (p *parser) scalar() []byte {
	if p.peek() == '"' {
		return p.quoted("a string")
	}
	if text := p.word(); string(text) != "null" {
		return text
	}
	return nil
}

// parseTime reads RFC 3339, also with a space before the time, or without a colon in the zone. A time without a zone is ambiguous.
func parseTime(text string) (millis int64, ok bool) {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700"} {
		if at, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			return at.UnixMilli(), at.UnixMilli() >= 0
		}
	}
	return 0, false
}

func (p *parser) timestamp() {
	text := p.scalar()
	if len(text) == 0 {
		return
	}
	millis, ok := parseInteger(text)
	if !ok {
		if millis, ok = parseTime(string(text)); !ok {
			p.fail("the timestamp is %.40q: want milliseconds since 1970, or a time with its zone such as 2026-03-01T14:30:00Z", text)
		}
	}
	p.line.Timestamp, p.line.HasTimestamp = millis, true
}

// ParseHeaders reads the JSON of a line's field "headers".
func ParseHeaders(text []byte) ([]record.Header, error) {
	p := parser{scanner: scanner{text: text, document: new(jsonscan.Document)}}
	if err := p.document.Check(text); err != nil {
		return nil, err
	}
	p.headerList()
	return p.headers, p.err
}

// headerList reads a list of objects, kcat's list in which names and values alternate, or an object. In an object, a list gives a
// name several values.
func (p *parser) headerList() {
	switch p.peek() {
	case '[':
		p.at++
		for isFirst := true; p.hasItem(isFirst, ']'); isFirst = false {
			if p.peek() == '{' {
				p.header()
				continue
			}
			name := p.quoted(`a header such as {"key": "name", "value": "text"}`)
			p.expect(',', "a comma and the header's value")
			value, _ := p.scanner.value()
			p.addHeader(name, value)
		}
	case '{':
		p.at++
		for isFirst := true; p.hasItem(isFirst, '}'); isFirst = false {
			p.headerValues(p.name())
		}
	default:
		if text, _ := p.scanner.value(); text != nil {
			p.fail(`headers is %.40q: want an object such as {"name": "text"}, or a list`, text)
		}
	}
}

func (p *parser) headerValues(name []byte) {
	if p.peek() != '[' {
		value, _ := p.scanner.value()
		p.addHeader(name, value)
		return
	}
	p.at++
	for isFirst := true; p.hasItem(isFirst, ']'); isFirst = false {
		value, _ := p.scanner.value()
		p.addHeader(name, value)
	}
}

func (p *parser) header() {
	var key, value partFields
	p.at++
	for isFirst := true; p.hasItem(isFirst, '}'); isFirst = false {
		name := p.name()
		text, _ := p.scanner.value()
		switch string(name) {
		case "key":
			key.Data = text
		case "keyBase64":
			key.binary = p.fromBase64(name, text)
		case "value":
			value.Data = text
		case "valueBase64":
			value.binary = p.fromBase64(name, text)
		case "encoding":
			if value.Encoding = recordview.Encoding(text); !slices.Contains([]string{"text", "base64", "null"}, string(value.Encoding)) {
				p.fail("a header has the encoding %.40q: want text, base64 or null", text)
			}
		default:
			p.fail("a header has the field %.40q: want key and value", name)
		}
	}
	if key.binary != nil { // The key then only shows the bytes.
		key.Data = key.binary
	}
	if key.Data == nil {
		p.fail(`a header has no "key"`)
	}
	p.addHeader(key.Data, p.finish("value", &value).Data)
}

// addHeader saves an allocation if the previous record had the same name at this position.
func (p *parser) addHeader(name, value []byte) {
	if len(p.headers) == MaxHeaders {
		p.fail("it has more than the limit of %d headers", MaxHeaders)
		return
	}
	if n := len(p.headers); n < cap(p.headers) && p.headers[:n+1][n].Key == string(name) {
		p.headers = p.headers[:n+1]
		p.headers[n].Value = value
		return
	}
	p.headers = append(p.headers, record.Header{Key: string(name), Value: value})
}
