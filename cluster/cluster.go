// Package cluster routes requests to brokers. It defines the interfaces [Broker] and [Cluster], implements Cluster
// from Metadata responses in [Map], and has helpers for error codes and retries. Dialing is left to the caller.
package cluster

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ErrNoBroker means that no broker was reachable.
var ErrNoBroker = errors.New("cluster: no broker reachable")

// Broker handles requests.
type Broker interface {
	// Do returns the broker's response. After an error, it is unknown whether the broker processed the request. The
	// caller checks the error codes in the response.
	Do(ctx context.Context, req wire.Request) (wire.Response, error)
}

// Sender is a Broker that pipelines requests and responds in order, such as conn.Conn. Without one, a producer has
// one request in flight.
type Sender interface {
	Broker
	// Send returns when the request is queued. Unless Send fails, done is called once with the result, and must not
	// block. The request may be reused when Send returns, but the records of a Produce request must stay unchanged
	// until done is called.
	Send(ctx context.Context, req wire.Request, done func(wire.Response, error)) error
}

// Cluster finds the broker for a request.
type Cluster interface {
	// Any returns some broker, which may be unreachable.
	Any(ctx context.Context) (Broker, error)
	// Controller returns the broker that metadata names as the controller.
	Controller(ctx context.Context) (Broker, error)
	// Leader returns the partition's leader. An error from metadata is a wire.ErrorCode, such as
	// wire.UnknownTopicOrPartition or wire.LeaderNotAvailable.
	Leader(ctx context.Context, topic string, partition int32) (Broker, error)
	// Topic returns a topic's metadata.
	Topic(ctx context.Context, name string) (Topic, error)
	// Forget invalidates a topic's cached metadata, for example after NOT_LEADER_OR_FOLLOWER.
	Forget(topic string)
}

// Coordinators finds group and transaction coordinators. [Map] implements it.
type Coordinators interface {
	// Coordinator returns the coordinator of a group or transactional id. Errors are retriable while a cluster
	// starts or a coordinator fails over.
	Coordinator(ctx context.Context, kind CoordinatorKind, key string) (Broker, error)
	// ForgetCoordinator invalidates a cached coordinator, for example after NOT_COORDINATOR.
	ForgetCoordinator(kind CoordinatorKind, key string)
}

// CoordinatorKind is the key type of a FindCoordinator request.
type CoordinatorKind int8

const (
	// OfGroup is the coordinator of a group's members and offsets.
	OfGroup CoordinatorKind = iota
	// OfTransaction is the coordinator of a transactional id.
	OfTransaction
)

// Nodes finds brokers by id, for requests that must go to a specific one. [Map] implements it.
type Nodes interface {
	// Nodes returns the live brokers, sorted by id.
	Nodes(ctx context.Context) ([]Node, error)
	// Node returns the broker with that id.
	Node(ctx context.Context, id model.NodeID) (Broker, error)
}

// Opener opens dedicated connections. A broker handles the requests of a connection in order, so a long Fetch or
// JoinGroup would block a shared one. [Map] implements it.
type Opener interface {
	// Open returns a new connection to a broker of this cluster. The caller closes it.
	Open(b Broker) (Conn, error)
}

// Node is a broker's metadata.
type Node struct {
	ID      model.NodeID
	Address string // host:port
	Rack    string // Empty if the broker has no rack.
}

// Topic is a topic's metadata.
type Topic struct {
	Name     string
	ID       model.TopicID
	Internal bool
	// Partitions are sorted by index.
	Partitions []Partition
}

// Partition is one partition of a Topic.
type Partition struct {
	Index    int32
	Leader   model.NodeID // the leader's id, or model.NoNode if there is none
	Epoch    model.Epoch
	Replicas []model.NodeID
	InSync   []model.NodeID
	Offline  []model.NodeID
	// Err is wire.None, or the reason why there is no leader.
	Err wire.ErrorCode
}
