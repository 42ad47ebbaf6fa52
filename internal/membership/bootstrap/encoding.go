package bootstrap

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// prefix marks a bootstrap request inside an Envelope request. Kafka's envelopes hold a request that begins with
// its API key, and no API key matches these bytes.
const prefix = "founding "

// EncodeRequest encodes the envelope payload that asks a node for its status and carries the sender's.
func EncodeRequest(s Status) ([]byte, error) {
	b, err := json.Marshal(s)
	return append([]byte(prefix), b...), err
}

// IsRequest reports whether an envelope holds a bootstrap request.
func IsRequest(b []byte) bool { return bytes.HasPrefix(b, []byte(prefix)) }

// DecodeRequest decodes the sender's status from a request.
func DecodeRequest(request []byte) (Status, error) {
	return DecodeResponse(bytes.TrimPrefix(request, []byte(prefix)))
}

// EncodeResponse encodes a node's status as a response.
func EncodeResponse(s Status) ([]byte, error) { return json.Marshal(s) }

// DecodeResponse decodes a response.
func DecodeResponse(response []byte) (s Status, err error) {
	if err = json.Unmarshal(response, &s); err == nil && (s.Incarnation == "" || s.Address == "") {
		err = errors.New("the status lacks an incarnation id or an address")
	}
	if err != nil {
		err = fmt.Errorf("bootstrap: invalid status from another node: %w", err)
	}
	return s, err
}
