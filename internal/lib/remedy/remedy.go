// Package remedy says what a member of a consumer group or share group does about each of Kafka's error codes. It
// knows nothing about connections, or about codes that are a regular step of one protocol, such as MEMBER_ID_REQUIRED.
package remedy

import "github.com/barnabas-log/barnabas/wire"

// Action is a client's reaction to an error code.
type Action int8

const (
	// End gives up, because the same request can never succeed.
	End Action = iota
	// Retry repeats the request after a backoff.
	Retry
	// FindCoordinator looks up the coordinator again, and then retries.
	FindCoordinator
	// Rejoin gives up the partitions and joins the group again.
	Rejoin
	// Report tells the application and keeps trying, because an operator can end the fault while the client runs.
	Report
)

// For returns the action for an error code.
func For(code wire.ErrorCode) Action {
	switch code {
	case wire.NotCoordinator, wire.CoordinatorNotAvailable:
		return FindCoordinator
	case wire.UnknownMemberID, wire.IllegalGeneration, wire.FencedMemberEpoch, wire.StaleMemberEpoch:
		return Rejoin
	case wire.GroupAuthorizationFailed, wire.TopicAuthorizationFailed, wire.SaslAuthenticationFailed, wire.GroupMaxSizeReached:
		return Report
	case wire.RebootstrapRequired, wire.UnknownServerError, wire.FencedStateEpoch:
		return Retry
	}
	if code.Retriable() {
		return Retry
	}
	return End
}
