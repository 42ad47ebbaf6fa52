package conn

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// firstVersionWithIdentity is the first version of ApiVersions in which the broker checks the expected cluster and node id (KIP-1242).
const firstVersionWithIdentity = 5

// brokerIdentity is the broker that a connection is expected to reach.
type brokerIdentity struct {
	cluster string       // "" accepts any cluster.
	node    model.NodeID // model.NoNode accepts any node.
}

// ExpectBroker makes every new connection check that it has reached the right broker, before it sends any of the caller's
// requests. The function is called once per connection and returns the cluster id, or "" if it is not known yet, and the node
// id, or [model.NoNode]. A mismatch is an error that wraps [wire.RebootstrapRequired]. A cluster.Map calls this for its
// connections.
func (c *Conn) ExpectBroker(expected func() (clusterID string, node model.NodeID)) {
	c.expected.Store(&expected)
}

func (c *Conn) expectedIdentity() brokerIdentity {
	id := brokerIdentity{node: model.NoNode}
	if f := c.expected.Load(); f != nil {
		id.cluster, id.node = (*f)()
	}
	return id
}

// complete reports whether ApiVersions can carry the identity: it takes both ids or neither.
func (id brokerIdentity) complete() bool { return id.cluster != "" && id.node != model.NoNode }

// checkCluster compares the cluster id in a Metadata response with the expected one. It covers bootstrap addresses, whose node
// id is not known, and brokers that are too old to check for themselves.
func (s *session) checkCluster(ctx context.Context, want string) error {
	_, version, err := s.commonVersions(wire.MetadataKey)
	if errors.Is(err, ErrUnsupported) || version < 2 { // The response would have no cluster id.
		return nil
	}
	req, resp := wire.NewMetadataRequest(), wire.NewMetadataResponse()
	req.Topics = []wire.MetadataRequestTopic{}
	if err := s.exchange(ctx, req, version, resp); err != nil {
		return err
	}
	switch {
	case wire.ErrorCode(resp.ErrorCode) == wire.RebootstrapRequired:
		return wire.RebootstrapRequired
	case resp.ClusterID != nil && *resp.ClusterID != "" && *resp.ClusterID != want:
		return fmt.Errorf("%w: the broker belongs to cluster %q, but this client to cluster %q; if the cluster was replaced on purpose, restart the client",
			wire.RebootstrapRequired, *resp.ClusterID, want)
	}
	return nil
}

// demandsRebootstrap reports whether a response tells the client to drop the connection and start again from its bootstrap
// addresses (KIP-1102).
func demandsRebootstrap(resp wire.Response) bool {
	m, ok := resp.(*wire.MetadataResponse)
	return ok && wire.ErrorCode(m.ErrorCode) == wire.RebootstrapRequired
}
