package serving

import "github.com/barnabas-log/barnabas/model"

// Peers is what a node has seen of the other brokers.
type Peers interface {
	// Contact returns the zero value for a broker that the node has not heard from.
	Contact(model.NodeID) Contact
	// ReachedAt returns when the latest ping or fetch of any other broker arrived.
	ReachedAt() Instant
}

// Contact is what a node has seen of one broker.
type Contact struct {
	// FetchedAt is when the broker's latest fetch arrived. That shows a working link, but not whom the broker follows: the
	// fetch may have waited in the network, or in the socket of a paused process.
	FetchedAt Instant
	// FollowedAt is the latest time at which the broker is known to have followed this node. See [Responses].
	FollowedAt Instant
	// RespondedAt is when the broker last responded to a fetch of this node.
	RespondedAt Instant
}

// The numbers of requests that a follower may have built before it has the response to the first of them.
const (
	FetchDepth  = 1
	ReportDepth = 6 // Four sync reports are in flight, one waits for its turn, and one reports for the chains.
)

// Responses holds the times of the latest responses to one sequence of a follower's requests, newest first.
type Responses [ReportDepth]Instant

// Add records that a response is being sent.
func (r *Responses) Add(now Instant) {
	copy(r[1:], r[:])
	r[0] = now
}

// BuiltAfter returns a time after which the follower must have built the request that has just arrived.
func (r *Responses) BuiltAfter(depth int) Instant { return r[depth-1] }
