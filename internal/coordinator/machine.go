package coordinator

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Errors returned by [Runtime.Submit], or passed to accepted inputs that could not be completed.
var (
	// ErrNotCoordinator means that this node does not lead the shard, or no longer does (NOT_COORDINATOR).
	ErrNotCoordinator = errors.New("coordinator: not the coordinator")
	// ErrLoading says that the shard is replaying its log
	// (COORDINATOR_LOAD_IN_PROGRESS).
	ErrLoading = errors.New("coordinator: loading")
	// ErrUnavailable means that the shard could not write or is overloaded (COORDINATOR_NOT_AVAILABLE).
	ErrUnavailable = errors.New("coordinator: not available")
)

// Token identifies an input that awaits a reply. 0 means that no reply is wanted.
type Token uint64

// Machine is the state machine of one shard. It is deterministic, with no goroutines, locks, clock or randomness of
// its own. Only the shard's goroutine calls it.
type Machine interface {
	// Handle processes an input, or nil if the deadline has passed, and returns the effects. It does not change
	// durable state. Apply does that with the returned records, before the next call to Handle.
	Handle(now time.Time, to Token, in any) Effects
	// Apply applies one record, new or replayed. key and value are valid until it returns. It skips records of a
	// newer version that it cannot read. An error ends the shard.
	Apply(o Origin, key, value []byte) error
	// ApplyMarker ends a producer's transaction in this partition.
	ApplyMarker(o Origin, committed bool) error
	// Loaded is called once, after replay and before the first Handle. It starts the timers for the loaded state.
	Loaded(now time.Time)
	// Deadline returns when Handle should be called with nil; zero means never.
	Deadline() time.Time
}

// Origin says where a record comes from.
type Origin struct {
	// Offset is the record's offset in the log. It is not set for a marker.
	Offset model.Offset
	// Timestamp is the record's timestamp in Unix milliseconds.
	Timestamp int64
	// Producer is set for a transactional batch or marker, and nil otherwise.
	Producer *record.Producer
	// CoordinatorEpoch is set only for a marker.
	CoordinatorEpoch int32
}

// Sized is an input that reports how much memory it holds while it is queued for its shard.
type Sized interface{ HeldBytes() int }

// Completion is an input with which a node finishes work that has already been accepted, such as a transaction marker. A
// shard's queue has room for it even if it rejects the requests of clients. It does not overtake them.
type Completion interface{ IsCompletion() }

// Effects is the result of handling an input.
type Effects struct {
	// Batches are appended in order, each atomically. The machine must keep each within [Options.MaxBatch]. Their
	// memory may be reused at the next call to the machine.
	Batches []Batch
	// Replies are delivered once every record that the machine has seen is committed.
	Replies []Reply
	// Sends are messages out of the shard, such as requests to write transaction markers. They are delayed like
	// replies, because uncommitted state must not affect other logs.
	Sends []any
}

// Batch is a group of records that are written atomically, or a transaction marker.
type Batch struct {
	Records []Record
	// If Producer is set, the records are part of that producer's transaction.
	Producer *record.Producer
	// Marker ends Producer's transaction in this partition; there are no
	// records then.
	Marker *Marker
}

// Marker is the end of a transaction.
type Marker struct {
	Committed        bool
	CoordinatorEpoch int32
	// TransactionVersion is the version used by the transaction coordinator that ended the transaction. An [Admitter]
	// may validate markers of later versions more strictly.
	TransactionVersion int16
}

// Record is a record to write. A nil Value deletes the key.
type Record struct{ Key, Value []byte }

// Reply is the response to an input, possibly a much earlier one.
type Reply struct {
	To       Token
	Response any
}

// Log is the interface through which a shard reads and writes its partition.
type Log interface {
	// Append writes a batch and returns the offset after it. It fails with [ErrNotCoordinator] unless this node is
	// still the leader in epoch.
	Append(epoch model.Epoch, b record.Batch) (end model.Offset, err error)
	// Acknowledged reports whether all records below end are committed. It fails with ErrNotCoordinator if the leader
	// epoch has ended.
	Acknowledged(end model.Offset, epoch model.Epoch) (bool, error)
	// AwaitCommitted calls Wake once, when end is committed or the epoch ends. If that has already happened, it
	// returns false and does not call Wake.
	AwaitCommitted(end model.Offset, epoch model.Epoch, w Waker) bool
	// Replay calls each for every batch from the log start offset on, and returns the log end offset.
	Replay(each func(record.Batch) error) (end model.Offset, err error)
}

// Admitter is a [Log] that validates producer state, as Kafka's partitions do.
type Admitter interface {
	// Admit returns the producer state error, if any, with which Append would reject a batch or marker. On an error, the
	// shard discards the [Effects] and fails their replies with it. Other requests are unaffected, so the shard is not
	// reloaded.
	Admit(b Batch) error
}

// Waker receives a notification. Wake must not block.
type Waker interface{ Wake() }

// Done receives an input's result, or an error of this package. It is called once, on the shard's goroutine, and
// must not block.
type Done func(reply any, err error)
