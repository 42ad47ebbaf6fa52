package recordview

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
)

// Part is the text of a key or a value, with all that is needed to encode it.
type Part struct {
	// Data is nil for null.
	Data []byte
	// IsJSON says that Data is JSON, which the line holds as such and not as a string.
	IsJSON bool
	// IsExact says that Data is the bytes to store, whichever schema the topic has.
	IsExact bool
	// Encoding names the conversion that gave Data, such as "hex" or "msgpack", or is "".
	Encoding Encoding
	// Schema is the schema with which Data was decoded, or nil.
	Schema *Schema
	// Stored is the original key or value, if encoding Data gives other bytes. That is the case for a Protobuf message with unknown
	// fields, for example. If Data is edited, Stored stays, and the codec gets it as [serde.Input.Original]. [View.Save] says which
	// lines have it.
	Stored []byte
	// Types may be nil.
	Types *Types
	// Undecoded is the schema that the stored bytes name, if it has not decoded them. It is nil otherwise.
	Undecoded *Undecoded
}

// UnknownFingerprint stands for a schema that does not compile. It equals that of no other schema.
const UnknownFingerprint = "unknown"

// Origin identifies a schema of the registry from which a record was saved.
type Origin struct {
	// ID and GUID are what the record had. Both are empty if it named no schema.
	ID   uint32 `json:"id,omitempty"`
	GUID string `json:"guid,omitempty"`
	// Fingerprint tells whether the ID means the same in another registry.
	Fingerprint string `json:"fingerprint,omitempty"`
}

// SchemaID returns what the record had.
func (o Origin) SchemaID() serde.SchemaID { return serde.SchemaID{Number: o.ID, GUID: o.GUID} }

func (o Origin) hasID() bool { return o.ID != 0 || o.GUID != "" }

// Schema says with which schema a key or value was decoded.
type Schema struct {
	Origin
	// File is the name of a local schema file.
	File string `json:"file,omitempty"`
	// Message is the full name of a Protobuf message.
	Message string `json:"message,omitempty"`
	// Form marks the readable form. Earlier releases reject this field, and so cannot misread such a line.
	Form serde.Form `json:"readable,omitempty"`
	// IsDoubtful says that the bytes may be a number that fits the schema by chance.
	IsDoubtful bool `json:"doubtful,omitempty"`
	// UnknownFields are the Protobuf fields of the stored bytes that a local file lacks. It is nil if the line does not say that.
	UnknownFields []string `json:"unknownFields,omitzero"`
}

// Origin returns the registry's schema that the part had when it was saved, or nil.
func (part *Part) Origin() *Origin {
	switch s := part.Schema; {
	case part.Undecoded != nil:
		return &part.Undecoded.Origin
	case s != nil && s.File == "" && s.hasID():
		return &s.Origin
	}
	return nil
}

// Describe returns the part for what [View.Show] has made of a record's key or value. It leads to the very bytes, and is for
// an edit in memory. A file gets what [View.Save] returns.
func (v *View) Describe(ctx context.Context, r *cluster.Record, side Side, s Shown) (part Part, err error) {
	if s.Encoding == BySchema {
		return v.describeSchema(ctx, PayloadOf(r, side), s)
	}
	if s.Encoding == Connect {
		return v.describeEnvelope(s), nil
	}
	part = describeEncoding(s, v.Plan(side).Guesses || side == Key)
	if s.misfit != nil {
		part.Undecoded, err = v.describeUndecoded(ctx, PayloadOf(r, side), *s.misfit)
	}
	if part.Undecoded != nil && part.IsJSON { // Otherwise the topic's subject would encode it.
		part.Encoding = s.Encoding
	}
	return part, err
}

// describeEncoding takes staysJSON if the subject of a target topic must not encode JSON, because the user has not asked for JSON.
func describeEncoding(s Shown, staysJSON bool) Part {
	part := Part{Data: s.Text, IsJSON: s.Encoding.givesJSON(), Encoding: s.Encoding}
	switch s.Encoding {
	case None, Text, String, Internal:
		return Part{Data: s.Stored}
	case JSON:
		if !utf8.Valid(s.Stored) {
			return Part{Data: s.Stored}
		}
		// A line has strings for text, and null for a tombstone. Other JSON is left to the target's subject, if it has one.
		if !staysJSON && s.Text[0] != '"' && string(s.Text) != "null" {
			part.Encoding = None
		}
		if !bytes.Equal(respelled(s.Text), s.Stored) {
			part.Stored = s.Stored
		}
	case Integer, Float, MsgPack, URL: // The text shows neither the width of a number, nor the types and the order of fields.
		part.Stored = s.Stored
	}
	return part
}

func (v *View) describeSchema(ctx context.Context, p serde.Payload, s Shown) (Part, error) {
	d, c := s.bySchema, &s.bySchema.Codec
	origin := Origin{ID: d.id.Number, GUID: d.id.GUID}
	part := Part{Data: writable(s.Text), IsJSON: true, Schema: &Schema{Origin: origin, File: d.file}}
	if d.file == "" {
		var err error
		c, err = v.writer(ctx, writerQuery{side: SideOf(p), topic: p.Topic, saved: origin})
		if isUnusable(err) { // JSON is decoded without its schema.
			part.Stored, part.Schema.Fingerprint = p.Data, UnknownFingerprint
			return part, nil
		} else if err != nil {
			return part, err
		}
		part.Schema.Fingerprint = c.codec.Fingerprint()
	}
	part.Schema.Form, part.Schema.IsDoubtful = d.form, d.isDoubtful
	part.Schema.Message, _ = c.codec.Message(d.data)
	isAmbiguous := d.isDoubtful
	restored := part
	if !p.IsKey { // A line has the JSON of a key inside a string, which keeps its spelling.
		restored.Data = respelled(part.Data)
	}
	again, err := c.encode(p, restored, serde.Input{Warn: func(error) { isAmbiguous = true }})
	if err != nil || isAmbiguous || !bytes.Equal(p.Data, again.Data) || !haveSameValues(p.Headers, again.Headers) {
		part.Stored = p.Data
		if d.file != "" {
			part.Schema.UnknownFields = c.codec.UnknownFields(d.data)
		}
	}
	return part, nil
}

func haveSameValues(a, b []record.Header) bool {
	return slices.EqualFunc(a, b, func(a, b record.Header) bool { return bytes.Equal(a.Value, b.Value) })
}

// Encode sets p.Data to the bytes of a part, and may replace the header that names its schema. isSaved says that the part was read
// from a topic.
func (v *View) Encode(ctx context.Context, p *serde.Payload, part *Part, isSaved bool) (err error) {
	side := SideOf(*p)
	plan := part.plan(v.Plan(side), isSaved)
	p.Data = part.Data
	switch plan.Source {
	case FromBytes:
		if part.isSettledAsPlain(v.Plan(side)) {
			p.Data = part.Stored
		}
	case FromEncoding:
		p.Data, err = v.encodeWithoutSchema(part, plan.Encoding, side, isSaved)
		if err != nil {
			return fmt.Errorf("it is not valid for the encoding %q: %w", plan.Encoding, err)
		}
	case FromFile, FromRegistry:
		return v.encodeBySchema(ctx, p, part, plan, isSaved)
	}
	if part.Undecoded != nil {
		return v.translateUndecoded(ctx, p, part)
	}
	return nil
}

// plan returns how a part is encoded. What the part says takes precedence over what the user has chosen, and that over the topic's
// subject.
func (part *Part) plan(chosen *Plan, isSaved bool) Plan {
	switch {
	case part.IsExact, part.isNull(), part.isSettledAsPlain(chosen):
		return Plan{Source: FromBytes}
	case part.Encoding == JSON && part.Undecoded == nil && chosen.NeedsSchema:
		return *chosen
	case part.Encoding != None && part.Encoding != BySchema:
		return Plan{Source: FromEncoding, Encoding: part.Encoding}
	case part.Encoding == BySchema, part.Schema != nil:
		return PlanFor(BySchema, chosen.File)
	case part.Undecoded != nil && !part.IsJSON: // The bytes happen to be UTF-8.
		return Plan{Source: FromBytes}
	case isSaved && !part.IsJSON && chosen.IsDefault(): // The record had no schema.
		return Plan{Source: FromBytes}
	}
	return *chosen
}

// IsBytes reports whether the part is written as it is, unless the user chooses an encoding.
func (part *Part) IsBytes(isSaved bool) bool {
	var byDefault Plan
	return part.plan(&byDefault, isSaved).Source == FromBytes
}

// isSettledAsPlain reports whether the user has said that a part with a doubtful schema has none.
func (part *Part) isSettledAsPlain(chosen *Plan) bool {
	return part.Schema != nil && part.Schema.IsDoubtful && part.Stored != nil && chosen.Settle() == IsPlain
}

// isNull reports whether the part stands for no bytes at all, and not for the null of JSON, MessagePack or Avro.
func (part *Part) isNull() bool {
	return part.Data == nil && part.Schema == nil && !part.holdsAnyJSON()
}

// holdsAnyJSON reports whether the text is JSON even if it is a string or null.
func (part *Part) holdsAnyJSON() bool { return part.Encoding == JSON || part.Encoding == MsgPack }

func (v *View) encodeWithoutSchema(part *Part, e Encoding, side Side, isSaved bool) ([]byte, error) {
	if e == Connect {
		return v.encodeEnvelope(part)
	}
	data, err := part.encodeAs(e, side)
	if err != nil || e != JSON || isSaved {
		return data, err
	}
	return v.StoredText(data)
}

func (v *View) encodeBySchema(ctx context.Context, p *serde.Payload, part *Part, plan Plan, isSaved bool) (err error) {
	c, saved := plan.File, cmp.Or(part.Schema, new(Schema))
	if plan.Source == FromRegistry {
		if saved.File != "" {
			return fmt.Errorf("it was decoded with the file %q, which barnabas produce takes as --value-schema or --key-schema", saved.File)
		}
		c, err = v.writerOf(ctx, p.Topic, SideOf(*p), part)
	}
	switch {
	case err != nil:
	case c != nil && isSaved:
		return v.encodeSaved(c, p, part)
	case c != nil:
		return c.encodeAnyReading(p, *part, serde.Input{Form: v.Input})
	case plan.NeedsSchema:
		return fmt.Errorf("it needs a schema: register one under the subject %s", p.Subject())
	case part.Stored != nil:
		p.Data, err = part.encodeAs(JSON, SideOf(*p))
	case !isSaved && v.Input != serde.Readable && v.IsReadableEnvelope(p.Data):
		return errReadableEnvelope
	case !isSaved:
		p.Data, err = v.StoredText(p.Data)
		if err == nil && !p.IsKey {
			err = v.CheckPlainValue(ctx, p.Topic, p.Data)
		}
	}
	return err
}

func (v *View) encodeSaved(c *Codec, p *serde.Payload, part *Part) error {
	warn := func(err error) { v.warn("%v; it is stored as bytes", err) }
	if err := c.encodeAnyReading(p, *part, serde.Input{Warn: warn}); err != nil {
		return err
	}
	if fields := c.droppedFields(*p, part); len(fields) > 0 {
		return fmt.Errorf("it would lose %s, which its JSON may not have shown: use the schema with which it was saved, "+
			"or remove %sStored from the line to drop what the JSON lacks", strings.Join(fields, " and "), SideOf(*p))
	}
	return nil
}

func (v *View) warn(format string, args ...any) {
	if v.Warn != nil {
		v.Warn(fmt.Sprintf(format, args...))
	}
}

func (v *View) warnOnce(text string) {
	if v.warned == nil {
		v.warned = map[string]bool{}
	}
	if !v.warned[text] {
		v.warned[text] = true
		v.warn("%s", text)
	}
}

func (part *Part) encodeAs(e Encoding, side Side) ([]byte, error) {
	text := part.Data
	if part.holdsAnyJSON() {
		if text == nil {
			text = []byte("null")
		} else if !part.IsJSON && (side == Value || !json.Valid(text)) { // A line has the JSON of a key inside a string.
			text = quote(text)
		}
	}
	if part.Stored != nil {
		if shown, err := e.decode(part.Stored); err == nil && isUnedited(text, shown) {
			return part.Stored, nil
		}
	}
	switch types := part.Types; {
	case types != nil && e == MsgPack:
		return msgPackStyle{keepsOrder: true, prefersUnsigned: true, kinds: types.Paths}.fromJSON(text)
	case types != nil && types.Bytes > 0 && (e == Integer || e == Float):
		return e.encodeFixed(strings.TrimSpace(string(text)), types.Bytes)
	}
	return e.Encode(text, part.Stored)
}
