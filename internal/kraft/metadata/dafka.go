package metadata

import (
	"encoding/json"
	"strconv"

	"github.com/barnabas-log/barnabas/model"
)

// ResourceDafkaTopic is a config resource type private to Barnabas, which no request can use. A resource is named after a topic
// id, and is removed with the topic, except for [DafkaDeletions]. docs/internals/formats/dafka-bridge.md lists the keys.
const ResourceDafkaTopic ResourceType = 126

// DafkaHistory lists the epochs of a Dafka producer that a partition has had.
type DafkaHistory struct {
	// Serial rises with each request to save the history, so that a delayed request cannot undo a later one.
	Serial int64 `json:"serial"`
	// Epochs is the text of an rfc46.History.
	Epochs string `json:"epochs"`
	// Gaps is the text of the rfc46.Gaps that the partition has skipped.
	Gaps string `json:"gaps,omitempty"`
}

func dafkaResource(topic model.TopicID) Resource { return Resource{ResourceDafkaTopic, topic.String()} }

func dafkaHistoryKey(index int32) string { return "history." + strconv.Itoa(int(index)) }

// DafkaHistory returns the history of a partition, which is zero if it has none.
func (i *Image) DafkaHistory(topic model.TopicID, index int32) (h DafkaHistory) {
	if text := i.Config(dafkaResource(topic))[dafkaHistoryKey(index)]; text != "" {
		_ = json.Unmarshal([]byte(text), &h) // Only the controller writes the value.
	}
	return h
}

// Record returns the record that sets [Image.DafkaHistory].
func (h DafkaHistory) Record(topic model.TopicID, index int32) Record {
	return jsonRecord(dafkaResource(topic), dafkaHistoryKey(index), h)
}
