package bootstrap

import (
	"encoding/json"
	"errors"
	"fmt"
)

// EncodeStatus encodes a node's status. A request carries the sender's status, and its response the receiver's.
func EncodeStatus(s Status) ([]byte, error) { return json.Marshal(s) }

// DecodeStatus is the reverse of EncodeStatus.
func DecodeStatus(body []byte) (s Status, err error) {
	if err = json.Unmarshal(body, &s); err == nil && (s.Incarnation == "" || s.Address == "") {
		err = errors.New("the status lacks an incarnation id or an address")
	}
	if err != nil {
		err = fmt.Errorf("bootstrap: invalid status from another node: %w", err)
	}
	return s, err
}
