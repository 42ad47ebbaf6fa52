package avroschema

import (
	"encoding/json"
	"regexp"
	"strings"
)

var stringOrComment = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|//[^\r\n]*|/\*(?s:.*?)\*/`)

// StripComments makes a schema plain JSON. Apache Avro's Java parser accepts the comments of Java, so schema files often
// begin with a licence header.
func StripComments(text string) string {
	if json.Valid([]byte(text)) {
		return text
	}
	return stringOrComment.ReplaceAllStringFunc(text, func(token string) string {
		if strings.HasPrefix(token, `"`) {
			return token
		}
		return " "
	})
}
