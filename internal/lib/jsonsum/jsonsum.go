// Package jsonsum adds a checksum to a JSON object, for files that Kafka or earlier releases must still read. The
// checksum is the object's last field, and covers the bytes before it. Other readers ignore it, and other writers omit it.
package jsonsum

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

const field = `,"crc32c":`

// Marshal is [json.Marshal] for a struct with at least one field.
func Marshal(v any) ([]byte, error) {
	b, err := json.Marshal(v)
	return withChecksum(bytes.TrimSuffix(b, []byte("}"))), err
}

// Unmarshal is [json.Unmarshal], but fails if the object has a checksum that is wrong.
func Unmarshal(b []byte, v any) error {
	if fields, _, ok := bytes.Cut(b, []byte(field)); ok && !bytes.HasPrefix(b, withChecksum(fields)) {
		return errors.New("wrong checksum")
	}
	return json.Unmarshal(b, v)
}

func withChecksum(fields []byte) []byte {
	return fmt.Appendf(nil, `%s%s"%08x"}`, fields, field, crc32.Checksum(fields, crc32.MakeTable(crc32.Castagnoli)))
}
