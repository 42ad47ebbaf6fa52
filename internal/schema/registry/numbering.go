package registry

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/protoschema"
)

// asSenderNumbers returns a submitted schema with the message indexes that its sender writes. Only Java sends source
// text with entry types, and the request's own parameter says whether Java normalizes.
func (q *Submission) asSenderNumbers(schema *protoschema.Schema) *protoschema.Schema {
	isJavaScript := schema.IsDescriptor && q.ID <= 0 && strings.HasPrefix(q.Client, "javascript/")
	if isJavaScript || q.Normalize && !schema.IsDescriptor && !schema.HasPlaceholders {
		return schema.CountingNoEntries()
	}
	return schema
}

// confluentNumbering returns the numbering of the text that Confluent's registry stores for a schema from any client.
func confluentNumbering(schema *protoschema.Schema, normalize bool) digest {
	if normalize && !schema.HasPlaceholders {
		schema = schema.CountingNoEntries()
	}
	declared, _ := schema.Numbering()
	return digestOf(declared)
}
