package share

import (
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Key identifies a share partition: one group's view of one partition.
type Key struct {
	Group     string
	Topic     model.TopicID
	Partition int32
}

// String returns the coordinator key, as in FindCoordinator. Its hash selects the partition of the state topic.
func (k Key) String() string {
	return k.Group + ":" + k.Topic.String() + ":" + strconv.Itoa(int(k.Partition))
}

// ParseKey parses a coordinator key. The group ID may contain colons.
func ParseKey(text string) (k Key, ok bool) {
	parts := strings.Split(text, ":")
	n := len(parts)
	if n < 3 {
		return k, false
	}
	topic, topicErr := model.ParseUUID(parts[n-2])
	partition, err := strconv.ParseInt(parts[n-1], 10, 32)
	k = Key{strings.Join(parts[:n-2], ":"), topic, int32(partition)}
	return k, topicErr == nil && err == nil && strings.TrimSpace(k.Group) != ""
}

// State is the durable state of a share partition, or a change to it.
type State struct {
	StateEpoch  int32
	LeaderEpoch model.Epoch
	// Start is the share partition's start offset. It is NoOffset until the first leader has chosen one.
	Start model.Offset
	// Complete counts the acknowledged and archived records from Start on, or is -1 if that is unknown (KIP-1226).
	Complete int32
	Batches  []Batch
}

// Operation is an input: the part of a request that concerns one share partition. The machine takes a pointer to it,
// does not modify it, and replies with a [Result].
type Operation struct {
	// API is the key of Initialize-, Read-, Write- or DeleteShareGroupState, or of ReadShareGroupStateSummary.
	API wire.Key
	Key
	// State holds the fields that the API's request has.
	State
}

// HeldBytes implements [coordinator.Sized].
func (o *Operation) HeldBytes() int { return entryBytes + len(o.Group) + batchBytes*len(o.Batches) }

// Result is the outcome of an [Operation].
type Result struct {
	Code    wire.ErrorCode
	Message string
	// State holds the fields that the API's response has. Batches must not be modified.
	State
}

// Failure returns the result for an error code, with the code's standard message.
func Failure(code wire.ErrorCode) Result { return failure(code, code.Message()) }

func failure(code wire.ErrorCode, message string) Result {
	return Result{Code: code, Message: message, State: State{Complete: -1}}
}
