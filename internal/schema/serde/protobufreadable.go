package serde

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsontree"
)

// toReadableJSON is like toJSON, but spells out the messages that Kafka Connect uses for decimals, dates and times of day.
func (p protobuf) toReadableJSON(data []byte) ([]byte, error) {
	text, err := p.toJSON(data)
	if err != nil {
		return nil, err
	}
	tree, err := jsontree.Parse(string(text))
	if err != nil { // It is nested too deeply to convert.
		return text, nil
	}
	kind, _, _ := p.message(data) // toJSON has checked it.
	return []byte(jsontree.Format(readableMessage(kind, tree))), nil
}

// readableMessage converts the JSON of a message, or of a list or map of messages.
func readableMessage(kind protoreflect.MessageDescriptor, value any) any {
	if kind == nil || kind.ParentFile().Package() == "google.protobuf" { // Those have JSON forms of their own.
		return value
	}
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = readableMessage(kind, v[i])
		}
	case jsontree.Object:
		if scalar, ok := readableScalar(kind.FullName(), v); ok {
			return scalar
		}
		for i, m := range v {
			if kind.IsMapEntry() {
				m.Name = "value"
			}
			if field := kind.Fields().ByTextName(m.Name); field != nil {
				v[i].Value = readableMessage(field.Message(), m.Value)
			}
		}
	}
	return value
}

func readableScalar(name protoreflect.FullName, fields jsontree.Object) (any, bool) {
	number := func(field string) int64 {
		value, _ := fields.Get(field)
		text, _ := value.(json.Number)
		n, _ := text.Int64()
		return n
	}
	switch name {
	case "confluent.type.Decimal":
		value, _ := fields.Get("value")
		text, _ := value.(string)
		if unscaled, err := base64.StdEncoding.DecodeString(text); err == nil {
			return avroschema.FormatDecimal(unscaled, number("scale"))
		}
	case "google.type.Date":
		return fmt.Sprintf("%04d-%02d-%02d", number("year"), number("month"), number("day")), true
	case "google.type.TimeOfDay":
		fraction := strings.TrimRight(fmt.Sprintf(".%09d", number("nanos")), ".0")
		return fmt.Sprintf("%02d:%02d:%02d%s", number("hours"), number("minutes"), number("seconds"), fraction), true
	}
	return nil, false
}
