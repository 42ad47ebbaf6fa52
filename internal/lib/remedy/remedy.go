// Package remedy says what producers, consumers, share consumers and the admin client do about each of Kafka's error
// codes. It knows nothing about connections, or about codes that are a regular step of one protocol, such as
// MEMBER_ID_REQUIRED and OUT_OF_ORDER_SEQUENCE_NUMBER.
package remedy

import (
	"errors"

	"github.com/barnabas-log/barnabas/wire"
)

// Action is a client's reaction to an error code.
type Action int8

const (
	// End fails the record, the call or the membership, because the same request can never succeed.
	End Action = iota
	// Retry repeats the request after a backoff. A request for a partition looks up the leader first.
	Retry
	// AwaitCoordinator repeats the request at the same coordinator, which is busy.
	AwaitCoordinator
	// FindCoordinator looks up the coordinator again, and then retries.
	FindCoordinator
	// FindController looks up the controller again, and then retries.
	FindController
	// RetryIfHarmless repeats a fetch or a heartbeat. A record or a call fails, because its outcome is unknown.
	RetryIfHarmless
	// Rejoin gives up the partitions and joins the group again. A transaction with their offsets is aborted.
	Rejoin
	// Report fails the record or the call, but the client stays usable and a member keeps trying, because an operator can
	// end the fault. Java's consumer gives up after most of these.
	Report
	// Abort means that the transaction cannot be committed, but the next one can (KIP-890).
	Abort
	// Fenced ends a transactional producer if the code comes from its coordinator. From a leader it only aborts the
	// transaction, which may merely have timed out.
	Fenced
)

// For returns the action for an error code.
func For(code wire.ErrorCode) Action {
	switch code {
	case wire.RebootstrapRequired:
		return Retry
	case wire.CoordinatorLoadInProgress, wire.UnstableOffsetCommit, wire.ConcurrentTransactions:
		return AwaitCoordinator
	case wire.NotCoordinator, wire.CoordinatorNotAvailable:
		return FindCoordinator
	case wire.NotController:
		return FindController
	case wire.UnknownServerError, wire.FencedStateEpoch:
		return RetryIfHarmless
	case wire.UnknownMemberID, wire.IllegalGeneration, wire.FencedMemberEpoch, wire.StaleMemberEpoch:
		return Rejoin
	case wire.GroupAuthorizationFailed, wire.TopicAuthorizationFailed, wire.ClusterAuthorizationFailed,
		wire.TransactionalIDAuthorizationFailed, wire.SaslAuthenticationFailed, wire.GroupMaxSizeReached:
		return Report
	case wire.TransactionAbortable:
		return Abort
	case wire.ProducerFenced, wire.InvalidProducerEpoch:
		return Fenced
	}
	if code.Retriable() {
		return Retry
	}
	return End
}

// Of returns the action for the code that an error wraps, and End if it wraps none.
func Of(err error) Action {
	code, _ := errors.AsType[wire.ErrorCode](err)
	return For(code)
}

// Retries reports whether every client repeats the request without telling the application.
func (a Action) Retries() bool { return a == Retry || a.Reroutes() }

// Reroutes reports whether the request has not reached a coordinator or controller that could decide it.
func (a Action) Reroutes() bool {
	return a == AwaitCoordinator || a == FindCoordinator || a == FindController
}

// Distrust tells a cluster, if it listens as a cluster.Map does, that a request has to be retried.
func Distrust(cluster any) {
	if c, ok := cluster.(interface{ Distrust() }); ok {
		c.Distrust()
	}
}
