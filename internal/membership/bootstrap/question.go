package bootstrap

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// Nodes ask each other in envelopes, which carry what no request of Kafka's is for. Kafka's
// hold a request, which begins with its key: none has the one that prefix would be.
const prefix = "founding "

// Question is what an envelope holds that asks a node what it is, and tells it who asks.
func Question(s Status) ([]byte, error) {
	b, err := json.Marshal(s)
	return append([]byte(prefix), b...), err
}

// IsQuestion reports whether an envelope holds one.
func IsQuestion(b []byte) bool { return bytes.HasPrefix(b, []byte(prefix)) }

// Asker is who has sent a question.
func Asker(question []byte) (Status, error) {
	return Answered(bytes.TrimPrefix(question, []byte(prefix)))
}

// Answer is what the node says.
func Answer(s Status) ([]byte, error) { return json.Marshal(s) }

// Answered reads it.
func Answered(answer []byte) (s Status, err error) {
	if err = json.Unmarshal(answer, &s); err == nil && (s.Life == "" || s.Address == "") {
		err = fmt.Errorf("no life or no address")
	}
	if err != nil {
		err = fmt.Errorf("founding: a node says what makes no sense: %w", err)
	}
	return s, err
}
