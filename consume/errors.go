package consume

import (
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/model"
)

// Errors of a [Consumer]. Unless it is ErrClosed, or the group's refusal, the next Poll goes on.
var (
	// ErrClosed says that Close was called.
	ErrClosed = errors.New("consume: closed")
	// ErrNotAssigned says that a partition is not this consumer's, or no longer.
	ErrNotAssigned = errors.New("consume: partition not assigned")
	// ErrNoGroup says that offsets cannot be committed without a group.
	ErrNoGroup = errors.New("consume: no group to commit to")
	// ErrRecreated says that a topic was deleted, and another one made under its name. Reading
	// goes on with the first record of the new one. Brokers whose topics have no ids (before Kafka 2.8)
	// cannot tell: there it is the old log, perhaps a shorter one.
	ErrRecreated = errors.New("consume: the topic was made anew")
)

// OffsetError says that there is no record to go on with, and that [Options.Start] is [Fail].
type OffsetError struct {
	Partition model.Partition
	// Offset would be next; it is model.NoOffset where none was ever committed.
	Offset model.Offset
}

func (e *OffsetError) Error() string {
	if e.Offset == model.NoOffset {
		return fmt.Sprintf("consume: %s: no offset is committed", e.Partition)
	}
	return fmt.Sprintf("consume: %s: offset %d is out of range", e.Partition, e.Offset)
}

// TruncatedError says that records were given which are no longer in the log: a leader that did
// not have them took over (KIP-320). Reading goes on at End, or, with [Fail], after
// [Consumer.Seek].
type TruncatedError struct {
	Partition model.Partition
	// Offset would have been next, End is where the log of then and that of now part.
	Offset, End model.Offset
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("consume: %s was truncated to offset %d, records up to %d were read", e.Partition, e.End, e.Offset)
}
