package jqfilter

import (
	"encoding/json"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// input is a record as far as an expression reads it.
type input struct {
	reads    *reads
	budget   *budget
	document jsonscan.Document

	record      *cluster.Record
	decode      Decoder
	sides       [2]side
	headers     map[string]any
	isOtherForm bool
}

// side is the key or the value.
type side struct {
	shown     recordview.Shown
	isDecoded bool
	value     any
}

var (
	bothSides  = [...]recordview.Side{recordview.Value, recordview.Key}
	fieldNames = [...]string{"topic", "partition", "offset", "timestamp", "key", "value", "headers"}
)

// load begins with a record.
func (in *input) load(r *cluster.Record, decode Decoder) (err error) {
	in.record, in.decode, in.isOtherForm = r, decode, false
	for _, which := range bothSides {
		s := &in.sides[which]
		s.isDecoded = in.reads.of(which.String()) != nil
		if !s.isDecoded {
			continue
		}
		if s.shown, err = decode(r, which); err != nil {
			return err
		}
	}
	in.parse()
	return nil
}

// loadOtherForm replaces what a schema has decoded by its other form.
func (in *input) loadOtherForm() {
	in.isOtherForm = true
	in.parse()
}

func (in *input) parse() {
	in.budget.spellings = spellings{}
	for _, which := range bothSides {
		if wanted := in.reads.of(which.String()); wanted != nil {
			in.sides[which].value = in.parseSide(which, wanted)
		} else {
			in.budget.spellings.isPartial = true
		}
	}

	wanted := in.reads.of("headers")
	if wanted == nil {
		return
	}
	in.headers = map[string]any{}
	for _, h := range in.record.Headers {
		if in.budget.spend(memberCost) && wanted.of(h.Key) != nil {
			in.headers[h.Key] = in.text(h.Value)
		}
	}
}

// addUnread adds the spellings of the sides that the expression does not read. They apply to all of its operands.
func (in *input) addUnread() {
	in.budget.spellings.isPartial = false
	for _, which := range bothSides {
		s := &in.sides[which]
		if in.reads.of(which.String()) != nil {
			continue
		}
		if !s.isDecoded {
			s.shown, _ = in.decode(in.record, which) // What cannot be decoded has only one spelling.
			s.isDecoded = true
		}
		in.parseSide(which, new(reads))
	}
}

func (in *input) parseSide(which recordview.Side, wanted *reads) any {
	shown, s := in.sides[which].shown, &in.budget.spellings
	if shown.Envelope != nil {
		s.hasSchema, s.hasEnvelope, s.hasRawDecimals = true, true, s.hasRawDecimals || in.isOtherForm
		if !in.isOtherForm {
			return in.parseEnvelope(shown, wanted)
		}
	}
	if in.isOtherForm {
		shown = shown.OtherForm()
	}
	root := in.scan(shown.Text)
	isContainer := root.Kind() == jsonscan.Object || root.Kind() == jsonscan.Array
	if which == recordview.Value && shown.Encoding == recordview.None && !isContainer { // For a container, the guess is JSON.
		shown = shown.Guessed()
		root = in.scan(shown.Text)
	}

	s.hasTextualNumbers = s.hasTextualNumbers || shown.HasTextualNumbers()
	s.hasRawDecimals = s.hasRawDecimals || shown.IsStandard() && !shown.HasTextualNumbers()
	s.hasSchema = s.hasSchema || shown.Encoding == recordview.BySchema
	if root.Kind() == jsonscan.Absent {
		return in.text(shown.Text)
	}
	if !in.budget.spend(parseCost(shown.Text)) {
		return nil
	}

	value := s.convert(root, wanted, shown.Times())
	hasStoredText := shown.Encoding == recordview.URL || shown.Encoding == recordview.MsgPack || shown.Encoding == recordview.Internal
	if object, ok := value.(map[string]any); ok && hasStoredText {
		s.stored = append(s.stored, storedObject{object, shown.Stored})
	}
	if shown.Encoding == recordview.URL {
		return withNumbers(value)
	}
	return value
}

// parseEnvelope skips the schema, which is most of the text, unless the expression reads it.
func (in *input) parseEnvelope(shown recordview.Shown, wanted *reads) any {
	object := map[string]any{}
	add := func(name string, text []byte, times []avroschema.TimeMark) {
		if ofMember := wanted.of(name); ofMember != nil {
			if root := in.scan(text); in.budget.spend(parseCost(text)) {
				object[name] = in.budget.spellings.convert(root, ofMember, times)
			}
		}
	}
	add("schema", shown.Envelope.Schema, nil)
	add("payload", shown.Envelope.Payload, shown.Times())
	return object
}

// scan returns an absent value for a text that is not JSON.
func (in *input) scan(text []byte) jsonscan.Value {
	if !mayBeJSON(text) {
		return jsonscan.Value{}
	}
	// A scan takes memory too. For a text that is too costly, it is enough to know that it is JSON.
	const alwaysAffordable = recordBudget / (objectCost + 3)
	if len(text) > alwaysAffordable && parseCost(text) > recordBudget {
		if json.Valid(text) {
			in.budget.spend(parseCost(text))
		}
		return jsonscan.Value{}
	}
	root, _ := in.document.Parse(text)
	return root
}

// mayBeJSON spares most keys the parser, whose errors take longer than the rest of a filter.
func mayBeJSON(text []byte) bool {
	if len(text) == 0 {
		return false
	}
	if strings.IndexByte("{[\" \t\r\n", text[0]) >= 0 {
		return true
	}
	for i, c := range text {
		isSign := c == '-' || c == '+'
		switch {
		case c >= '0' && c <= '9', c == '.', c == 'e', c == 'E', c <= ' ':
		case isSign && (i == 0 || text[i-1]|0x20 == 'e'):
		default:
			word := string(text[:min(len(text), 4)])
			return word == "true" || word == "fals" || word == "null"
		}
	}
	return true
}

// convert builds what is wanted of a value. Numbers stay text, so that 64-bit ids keep all their digits.
func (s *spellings) convert(v jsonscan.Value, wanted *reads, times []avroschema.TimeMark) any {
	switch v.Kind() {
	case jsonscan.Object:
		object := map[string]any{}
		for name, member := range v.Members() {
			if wanted.isWhole {
				object[string(name.Text())] = s.convert(member, wanted, times)
			} else if ofMember := wanted.members[string(name.Text())]; ofMember != nil {
				object[string(name.Text())] = s.convert(member, ofMember, times)
			}
		}
		return object
	case jsonscan.Array:
		items, whole := []any{}, &reads{isWhole: true}
		for _, item := range v.Items() {
			items = append(items, s.convert(item, whole, times))
		}
		return items
	case jsonscan.String:
		if len(times) > 0 {
			return s.stringOrTime(v, times)
		}
		return string(v.Text())
	case jsonscan.Number:
		return json.Number(v.Raw())
	case jsonscan.Null:
		return nil
	}
	return v.Kind() == jsonscan.True
}

func (in *input) text(data []byte) any {
	if data == nil || !in.budget.spend(int64(len(data))) {
		return nil
	}
	return string(data)
}

// field returns a field that the expression reads.
func (in *input) field(name string) any {
	switch r := in.record; name {
	case "key":
		return in.sides[recordview.Key].value
	case "value":
		return in.sides[recordview.Value].value
	case "headers":
		return in.headers
	case "topic":
		return r.Topic
	case "partition":
		return int(r.Partition)
	case "offset":
		return float64(r.Offset)
	case "timestamp":
		if !r.Timestamp.IsZero() {
			return float64(r.Timestamp.UnixMilli())
		}
	}
	return nil
}

// object returns the record for gojq.
func (in *input) object() map[string]any {
	object := map[string]any{}
	for _, name := range fieldNames {
		if isAbsent := name == "timestamp" && in.record.Timestamp.IsZero(); !isAbsent && in.reads.of(name) != nil {
			object[name] = in.field(name)
		}
	}
	return object
}
