package rules

import "github.com/barnabas-log/barnabas/wire"

// api is an API that rules support, and what they can select in its requests.
type api struct {
	key                 wire.Key
	hasTopics, hasGroup bool
}

func apis() []api {
	return []api{
		{wire.ProduceKey, true, false},
		{wire.FetchKey, true, false},
		{wire.ListOffsetsKey, true, false},
		{wire.MetadataKey, true, false},
		{wire.FindCoordinatorKey, false, true},
		{wire.JoinGroupKey, false, true},
		{wire.SyncGroupKey, false, true},
		{wire.HeartbeatKey, false, true},
		{wire.LeaveGroupKey, false, true},
		{wire.ConsumerGroupHeartbeatKey, false, true},
		{wire.StreamsGroupHeartbeatKey, false, true},
		{wire.OffsetCommitKey, true, true},
		{wire.OffsetFetchKey, true, true},
		{wire.ShareGroupHeartbeatKey, false, true},
		{wire.ShareFetchKey, true, true},
		{wire.ShareAcknowledgeKey, true, true},
		{wire.InitProducerIDKey, false, false},
		{wire.AddPartitionsToTxnKey, true, false},
		{wire.AddOffsetsToTxnKey, false, true},
		{wire.TxnOffsetCommitKey, true, true},
		{wire.EndTxnKey, false, false},
	}
}

// APINames lists the APIs that rules support.
func APINames() (names []string) {
	for _, a := range apis() {
		names = append(names, a.key.String())
	}
	return names
}

// onlyReads reports whether an API changes nothing. Its errors are put into the broker's response, which a client cannot tell
// from a request that was not handled. This also catches a fetch that was already waiting when the rule was added.
func onlyReads(k wire.Key) bool {
	return k == wire.FetchKey || k == wire.ListOffsetsKey || k == wire.OffsetFetchKey || k == wire.FindCoordinatorKey
}

// ambiguousErrors returns the errors that Kafka can return for a write that becomes durable all the same.
func ambiguousErrors(k wire.Key) []wire.ErrorCode {
	switch k {
	case wire.ProduceKey:
		return []wire.ErrorCode{wire.RequestTimedOut, wire.NotEnoughReplicasAfterAppend, wire.NotLeaderOrFollower}
	case wire.OffsetCommitKey, wire.TxnOffsetCommitKey, wire.EndTxnKey:
		return []wire.ErrorCode{wire.RequestTimedOut, wire.CoordinatorNotAvailable, wire.NotCoordinator}
	}
	return nil
}

// failsWholeRequest reports whether Kafka puts an error above the partitions, in an API that has both levels.
func failsWholeRequest(k wire.Key, e wire.ErrorCode) bool {
	switch k {
	case wire.FetchKey:
		return e == wire.FetchSessionIDNotFound || e == wire.InvalidFetchSessionEpoch || e == wire.FetchSessionTopicIDError
	case wire.ShareFetchKey, wire.ShareAcknowledgeKey:
		return e == wire.ShareSessionNotFound || e == wire.InvalidShareSessionEpoch || e == wire.ShareSessionLimitReached ||
			e == wire.GroupAuthorizationFailed
	case wire.OffsetFetchKey:
		return e != wire.None && e != wire.UnstableOffsetCommit && e != wire.TopicAuthorizationFailed &&
			e != wire.UnknownTopicOrPartition && e != wire.UnknownTopicID
	}
	return false
}
