package bootstrap

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// prefix marks a bootstrap request inside an Envelope request. Kafka's envelopes hold a request that begins with
// its API key, and no API key matches these bytes.
const prefix = "founding "

// Question encodes the envelope payload that asks a node for its status and carries the sender's.
func Question(s Status) ([]byte, error) {
	b, err := json.Marshal(s)
	return append([]byte(prefix), b...), err
}

// IsQuestion reports whether an envelope holds a bootstrap request.
func IsQuestion(b []byte) bool { return bytes.HasPrefix(b, []byte(prefix)) }

// Asker decodes the sender's status from a request.
func Asker(question []byte) (Status, error) {
	return Answered(bytes.TrimPrefix(question, []byte(prefix)))
}

// Answer encodes a node's status as a response.
func Answer(s Status) ([]byte, error) { return json.Marshal(s) }

// Answered decodes a response.
func Answered(answer []byte) (s Status, err error) {
	if err = json.Unmarshal(answer, &s); err == nil && (s.Life == "" || s.Address == "") {
		err = fmt.Errorf("no life or no address")
	}
	if err != nil {
		err = fmt.Errorf("founding: a node says what makes no sense: %w", err)
	}
	return s, err
}
