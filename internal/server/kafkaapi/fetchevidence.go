package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// followerResponses has a connection's responses to a follower outside of fetch sessions. It needs no lock, because a
// connection's fetches are handled one at a time.
type followerResponses struct{ fetches, reports serving.Responses }

// recordFollower passes on what a follower's fetch proves, after its partitions have been read once.
func (f *fetchOp) recordFollower() {
	if f.isolation != partition.ReadToLogEnd || f.handler.image().Broker(f.follower.ID) == nil {
		return
	}
	var depth int
	var builtAfter serving.Instant
	if f.responses, depth = f.sequence(); f.responses != nil {
		builtAfter = f.responses.BuiltAfter(depth)
	}
	f.handler.gate.RecordFetch(f.follower.ID, builtAfter)
}

// sequence returns the earlier responses that a follower has waited for, or nil if the fetch says nothing about whom it
// follows. An empty fetch only interrupts a long poll. Reports count only in a chain, whose members may send nothing else.
func (f *fetchOp) sequence() (earlier *serving.Responses, depth int) {
	if f.inSession != nil {
		return &f.inSession.responses, serving.FetchDepth
	}
	if len(f.parts) == 0 {
		return nil, 0
	}
	if f.state.responses == nil {
		f.state.responses = new(followerResponses)
	}
	switch p := &f.parts[0]; {
	case p.request.MaxBytes > 0:
		return &f.state.responses.fetches, serving.FetchDepth
	case p.partition != nil && p.partition.Config().Chain:
		return &f.state.responses.reports, serving.ReportDepth
	}
	return nil, 0
}
