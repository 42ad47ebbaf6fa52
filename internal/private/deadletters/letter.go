// Package deadletters has what brokers and commands must agree on about the dead letters of share groups: the stored form of a
// default letter, the messages with which a client reads those of a group, and the conditions for a topic that a group names.
package deadletters

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Pointer is the value of a default letter, whose key is the group. It has the id of the record's topic and not the name, so that
// it never points into another topic of the same name.
type Pointer struct {
	TopicID    model.TopicID `json:"topicId"`
	Partition  int32         `json:"partition"`
	Offset     model.Offset  `json:"offset"`
	Deliveries int16         `json:"deliveries"`
	// IsRejected is false if the record has reached the delivery limit.
	IsRejected bool `json:"rejected"`
}

const version = 1

// Encode returns the value that docs/internals/formats/dead-letters-topic.md describes.
func (p Pointer) Encode() []byte {
	value, _ := binary.Append([]byte{version}, binary.BigEndian, p) // All fields have a fixed size.
	return value
}

// Decode reverses [Pointer.Encode]. It ignores further bytes, so that a later release can add fields.
func Decode(value []byte) (p Pointer, err error) {
	if len(value) == 0 || value[0] != version {
		return p, fmt.Errorf("the dead letter does not have version %d", version)
	}
	if _, err := binary.Decode(value[1:], binary.BigEndian, &p); err != nil {
		return p, fmt.Errorf("the dead letter has only %d bytes", len(value))
	}
	return p, nil
}

// Cause returns Kafka's text for why a record was given up.
func Cause(isRejected bool) string {
	if isRejected {
		return "Offset rejected by client."
	}
	return "Offset delivery count exceeded the threshold."
}

// Letter is a default letter as a client gets it.
type Letter struct {
	Pointer
	// Topic is the name of the record's topic.
	Topic string `json:"topic"`
	// Position and Time are the letter's own offset and timestamp.
	Position model.Offset `json:"position"`
	Time     time.Time    `json:"time"`
}
