package serde

import (
	"fmt"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/avroschema"
	"github.com/barnabas-log/barnabas/internal/schema/jsonschema"
	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
)

// Parsed is a schema of one of the three types.
type Parsed interface {
	Canonical() string
	Normalized() string
}

// Parse parses the schema. isNew enables checks that a schema stored by another registry might fail.
func (s *Source) Parse(isNew bool) (Parsed, error) {
	switch s.Type {
	case "", "AVRO":
		return avroschema.Parse(s.Text, s.Ordered, isNew)
	case "JSON":
		return jsonschema.Parse(s.Text, s.ByName)
	case "PROTOBUF":
		return protoschema.Compile(s.Text, s.ByName)
	}
	return nil, fmt.Errorf("the schemaType %q is not AVRO, JSON or PROTOBUF", s.Type)
}

// Incompatibilities returns the reasons why a level other than NONE does not let a schema follow a version of the same type.
func Incompatibilities(next, old Parsed, version int32, level string, lenient bool) (reasons []string) {
	if !strings.HasPrefix(level, "FORWARD") {
		for _, reason := range whyUnreadable(next, old, lenient) {
			reasons = append(reasons, fmt.Sprintf("the new schema cannot read version %d (%s): %s", version, level, reason))
		}
	}
	if !strings.HasPrefix(level, "BACKWARD") {
		for _, reason := range whyUnreadable(old, next, lenient) {
			reasons = append(reasons, fmt.Sprintf("version %d cannot read the new schema (%s): %s", version, level, reason))
		}
	}
	return reasons
}

func whyUnreadable(reader, writer Parsed, lenient bool) []string {
	switch r := reader.(type) {
	case *avroschema.Schema:
		return avroschema.Incompatibilities(r, writer.(*avroschema.Schema), lenient)
	case *protoschema.Schema:
		return protoschema.Incompatibilities(r, writer.(*protoschema.Schema), lenient)
	}
	return jsonschema.Incompatibilities(reader.(*jsonschema.Schema), writer.(*jsonschema.Schema), lenient)
}
