package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// coordinatorLocation is a coordinator's location, or an error code.
type coordinatorLocation struct {
	code    wire.ErrorCode
	node    model.NodeID
	address Address
}

// findCoordinator returns the coordinator for each key. The first request creates the coordinator's internal topic.
func (h *metadataHandler) findCoordinator(c *call, q *wire.FindCoordinatorRequest) wire.Response {
	r := wire.NewFindCoordinatorResponse()
	if c.Version < 4 {
		f := h.coordinatorOf(c, q.KeyType, q.CoordinatorKey)
		message := "NONE"
		if f.code != wire.None {
			message = f.code.Message()
		}
		r.ErrorCode, r.ErrorMessage, r.NodeID, r.Host, r.Port = int16(f.code), &message, int32(f.node), f.address.Host, f.address.Port
		return r
	}
	for _, key := range q.CoordinatorKeys {
		f := h.coordinatorOf(c, q.KeyType, key)
		x := wire.Extend(&r.Coordinators)
		x.Key, x.ErrorCode, x.NodeID, x.Host, x.Port = key, int16(f.code), int32(f.node), f.address.Host, f.address.Port
		if q.KeyType < groupCoordinator || q.KeyType > shareCoordinator || f.code == wire.ClusterAuthorizationFailed {
			x.ErrorMessage = new(f.code.Message())
		}
	}
	return r
}

// The kinds of coordinators.
const (
	groupCoordinator = 0
	txnCoordinator   = 1
	shareCoordinator = 2
)

func noCoordinator(e wire.ErrorCode) coordinatorLocation {
	return coordinatorLocation{code: e, node: model.NoNode, address: Address{Port: -1}}
}

func (h *metadataHandler) coordinatorOf(c *call, keyType int8, key string) coordinatorLocation {
	topic := metadata.OffsetsTopic
	sharePartition, isShareKey := share.ParseKey(key)
	switch {
	case keyType < groupCoordinator || keyType > shareCoordinator:
		return noCoordinator(wire.InvalidRequest)
	case keyType == groupCoordinator && !h.auth.authorize(c, acl.Describe, acl.Group, key):
		return noCoordinator(wire.GroupAuthorizationFailed)
	case keyType == txnCoordinator && !h.auth.authorize(c, acl.Describe, acl.TransactionalID, key):
		return noCoordinator(wire.TransactionalIDAuthorizationFailed)
	case keyType == shareCoordinator && !h.auth.authorizeCluster(c, acl.ClusterAction):
		return noCoordinator(wire.ClusterAuthorizationFailed)
	case keyType == shareCoordinator && (c.Version < 6 || !isShareKey):
		return noCoordinator(wire.InvalidRequest)
	case keyType == shareCoordinator:
		topic, key = metadata.ShareStateTopic, sharePartition.String()
	case keyType == txnCoordinator:
		topic = metadata.TransactionsTopic
	}
	t, err := h.stateTopics.stateTopic(c, topic)
	if err != nil {
		return noCoordinator(code(err))
	}
	leader, e := h.locator(c, h.image()).leader(t, int(coordinator.Partition(key, int32(len(t.Partitions)))))
	if e != wire.None {
		return noCoordinator(wire.CoordinatorNotAvailable)
	}
	at, ok := h.address(c.conn, h.image().Broker(leader))
	if !ok {
		return noCoordinator(wire.CoordinatorNotAvailable)
	}
	return coordinatorLocation{node: leader, address: at}
}
