package conn

import (
	"cmp"
	"math"
	"slices"

	"github.com/barnabas-log/barnabas/wire"
)

// withKafkaDefaults fills in Kafka's defaults for a request that was written as a struct literal. Its zero fields would
// otherwise make a consumer claim to be replica 0, or to know leader epoch 0. Zeros that may be intended are kept.
// The caller's request is not modified.
func withKafkaDefaults(req wire.Request) wire.Request {
	switch r := req.(type) {
	case *wire.FetchRequest:
		return fetchWithDefaults(r)
	case *wire.ListOffsetsRequest:
		return listOffsetsWithDefaults(r)
	case *wire.OffsetCommitRequest:
		if r.MemberID == "" && r.GenerationIDOrMemberEpoch == 0 { // The commit is not from a group member.
			c := *r
			c.GenerationIDOrMemberEpoch, c.RetentionTimeMs = -1, cmp.Or(r.RetentionTimeMs, -1)
			return &c
		}
	}
	return req
}

func fetchWithDefaults(r *wire.FetchRequest) *wire.FetchRequest {
	c := r
	if r.ReplicaID == 0 && r.ReplicaState == (wire.FetchRequestReplicaState{}) { // A follower sets one of them.
		c = new(*r)
		c.ReplicaID, c.SessionEpoch, c.MaxBytes = -1, -1, cmp.Or(c.MaxBytes, math.MaxInt32)
		c.ReplicaState.Reset()
	}
	literal := func(p wire.FetchRequestFetchPartition) bool {
		return p.CurrentLeaderEpoch == 0 && p.LastFetchedEpoch == 0 && p.LogStartOffset == 0
	}
	if c.ReplicaID != -1 || c.ReplicaState.ReplicaID != -1 || // A new follower legitimately sends zeros.
		!slices.ContainsFunc(c.Topics, func(t wire.FetchRequestFetchTopic) bool { return slices.ContainsFunc(t.Partitions, literal) }) {
		return c
	}
	c = new(*c)
	c.Topics = slices.Clone(c.Topics)
	for i := range c.Topics {
		t := &c.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			if p := &t.Partitions[j]; literal(*p) {
				p.CurrentLeaderEpoch, p.LastFetchedEpoch, p.LogStartOffset, p.HighWatermark = -1, -1, -1, math.MaxInt64
			}
		}
	}
	return c
}

// listOffsetsWithDefaults replaces leader epoch 0 with none, because its only effect would be that later leaders
// reject the request.
func listOffsetsWithDefaults(r *wire.ListOffsetsRequest) *wire.ListOffsetsRequest {
	zero := func(p wire.ListOffsetsRequestListOffsetsPartition) bool { return p.CurrentLeaderEpoch == 0 }
	if !slices.ContainsFunc(r.Topics, func(t wire.ListOffsetsRequestListOffsetsTopic) bool { return slices.ContainsFunc(t.Partitions, zero) }) {
		return r
	}
	c := *r
	c.Topics = slices.Clone(c.Topics)
	for i := range c.Topics {
		t := &c.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		for j := range t.Partitions {
			if p := &t.Partitions[j]; zero(*p) {
				p.CurrentLeaderEpoch = -1
			}
		}
	}
	return &c
}
