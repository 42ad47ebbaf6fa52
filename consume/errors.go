package consume

import (
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Errors of a [Consumer]. Poll can be called again after any error except ErrClosed and a fatal group error.
var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("consume: closed")
	// ErrNotAssigned means that a partition is not assigned to this consumer.
	ErrNotAssigned = errors.New("consume: partition not assigned")
	// ErrNoGroup is returned by a commit without [Options.Group].
	ErrNoGroup = errors.New("consume: no group to commit to")
	// ErrRecreated means that a topic was deleted and created again. Consumption continues at the first record of
	// the new topic. Brokers before Kafka 2.8 have no topic ids, so there the new topic looks like the old log,
	// possibly truncated.
	ErrRecreated = errors.New("consume: the topic was deleted and created again")
)

// ErrNoShareGroups is returned by a [ShareConsumer] if the cluster is too old for share groups, or has them disabled.
var ErrNoShareGroups = errors.New("consume: share groups are not enabled: they need the feature share.version at level 1 or higher")

// OffsetError means that a partition has no valid position and [Options.Start] is [Fail] or [AtOffset].
type OffsetError struct {
	Partition model.Partition
	// Offset is the position that is out of range, or model.NoOffset if the group has no committed offset.
	Offset model.Offset
}

func (e *OffsetError) Error() string {
	if e.Offset == model.NoOffset {
		return fmt.Sprintf("consume: %s: no offset is committed", e.Partition)
	}
	return fmt.Sprintf("consume: %s: offset %d is out of range", e.Partition, e.Offset)
}

// TruncatedError means that consumed records are no longer in the log, because a replica without them became the
// leader (KIP-320). Consumption continues at End, or with [Fail] after [Consumer.Seek].
type TruncatedError struct {
	Partition model.Partition
	// Offset is the consumer's position. End is where the old and the new log diverge.
	Offset, End model.Offset
}

func (e *TruncatedError) Error() string {
	return fmt.Sprintf("consume: %s was truncated to offset %d, records up to %d were read", e.Partition, e.End, e.Offset)
}

// remedyFor extends the table of error codes to the errors of connections.
func remedyFor(err error) remedy.Action {
	switch code, hasCode := errors.AsType[wire.ErrorCode](err); {
	case hasCode:
		return remedy.For(code)
	case cluster.Retriable(err):
		return remedy.Retry
	case errors.Is(err, conn.ErrAuthentication), errors.Is(err, conn.ErrTLS): // A token callback may recover, and a certificate may be renewed.
		return remedy.Report
	case errors.Is(err, conn.ErrRejected):
		return remedy.Report
	case errors.Is(err, conn.ErrUnsupported), errors.Is(err, conn.ErrClosed):
		return remedy.End
	}
	return remedy.Retry
}
