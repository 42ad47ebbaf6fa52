package broker

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A node that only keeps the metadata (process.roles=controller) is put together like any other,
// and never registers as a broker: so nothing that places copies or answers clients has to know of
// it. It registers as Kafka's controllers do (KIP-919), and sends no heartbeats: the quorum sees who
// fetches.

// registerController makes this node known as one that only keeps the metadata.
func (b *Broker) registerController(ctx context.Context) error {
	if err := b.checkController(ctx, b.quorum.Image()); err != nil {
		return err
	}
	q := wire.NewControllerRegistrationRequest()
	// Kafka's request has no other place for the directory, by which this node is told from another with its id.
	q.ControllerID, q.IncarnationID = int32(b.self()), b.metadata.Meta().Directory
	for _, e := range b.endpoints() {
		x := wire.Extend(&q.Listeners)
		x.Name, x.Host, x.Port, x.SecurityProtocol = e.Listener, e.Host, e.Port, e.Security
	}
	for _, f := range controller.Supported(b.config) {
		x := wire.Extend(&q.Features)
		x.Name, x.MinSupportedVersion, x.MaxSupportedVersion = f.Name, f.Min, f.Max
	}
	err := b.patiently(ctx, "the active controller", func(ctx context.Context) error {
		answer, err := peers.As[*wire.ControllerRegistrationResponse](b.cluster.Ask(ctx, q))
		switch {
		case err != nil:
			return err
		case answer.ErrorCode == int16(wire.InvalidRegistration): // It has got some since it looked.
			return hasCopies(b.self())
		case answer.ErrorCode != 0:
			return refusedBroker(wire.ErrorCode(answer.ErrorCode), b.self())
		case b.cluster.Leads(): // The answer came before the image.
			return b.quorum.Propose(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil })
		}
		return b.cluster.CatchUp(ctx)
	})
	if err == nil {
		b.cluster.epoch.Store(int64(b.quorum.Image().End()) - 1)
	}
	return err
}

// checkController returns an error if this node would take the place of another, leave copies behind, or come
// into a cluster whose active controller may not know of it.
func (b *Broker) checkController(ctx context.Context, image *metadata.Image) error {
	isMine := func(id model.UUID) bool {
		return slices.ContainsFunc(b.dirs, func(d *datadir.Dir) bool { return d.Meta().Directory == id })
	}
	switch was := image.Broker(b.self()); {
	case was != nil && !slices.ContainsFunc(was.Directories, isMine):
		return fmt.Errorf("%w: node.id %d belongs to a broker: start with another id and an empty data directory, or remove that broker first (barnabas cluster remove %[2]d)",
			errRefused, b.self())
	case was != nil && controller.Copies(image, b.self()) > 0:
		return hasCopies(b.self())
	}
	if was := image.Controller(b.self()); was != nil {
		at, err := addressOf(image, b.self(), b.config.Cluster.Ways())
		if err != nil || was.Incarnation == b.metadata.Meta().Directory {
			return nil
		}
		if s, err := b.inquire(ctx, at); err == nil && s.Life == was.Incarnation.String() {
			return fmt.Errorf("%w: another node with node.id %d runs at %s: start with another id and an empty data directory, or stop that one", errRefused, b.self(), at)
		}
		return nil // Its disk was replaced.
	}
	leader, _ := b.quorum.Leader()
	voters := []model.NodeID{leader} // The log does not name one that has always voted alone.
	for _, v := range b.quorum.Voters() {
		voters = append(voters, v.ID)
	}
	for _, id := range voters {
		if id != b.self() && controller.CountsBrokersOnly(image.Broker(id)) {
			return fmt.Errorf("%w: voter %d runs a release that does not support process.roles=controller: upgrade it first", errRefused, id)
		}
	}
	return nil
}

func hasCopies(self model.NodeID) error {
	return fmt.Errorf("%w: node %d has partition replicas, which process.roles=controller does not allow: start it with its former roles, drain it "+
		"(barnabas cluster drain %[2]d), and then change its roles", errRefused, self)
}

// stayRegistered registers anew when somebody has had the cluster forget this node while it runs: it may
// get a vote again, and then has to be among those who are given the cluster's key.
func (b *Broker) stayRegistered(ctx context.Context) {
	for pause(ctx, sayWaiting); ctx.Err() == nil; pause(ctx, sayWaiting) {
		if b.quorum.Image().Controller(b.self()) != nil {
			continue
		}
		b.log("broker").Warn("controller registration is no longer valid, registering again")
		if err := b.registerController(ctx); err != nil && ctx.Err() == nil {
			b.fail(err)
			return
		}
	}
}

// mayVote implements [quorum.Options.MayVote]. A controller asks for no vote before it is taken, since it
// would leave the cluster with a dead voter if it is not.
func (b *Broker) mayVote(id model.NodeID) bool {
	if id == b.self() {
		return !b.config.Cluster.ControllerOnly || b.cluster.BrokerEpoch() >= 0
	}
	image := b.quorum.Image()
	return !image.HasControllers() || !controller.CountsBrokersOnly(image.Broker(id))
}

// controllerAddresses are where an image has the nodes that only keep the metadata, by whichever listener:
// a broker need not have one of the same name.
func controllerAddresses(image *metadata.Image) (all []string) {
	for _, n := range image.Nodes() {
		if image.Controller(n.ID) == nil {
			continue
		}
		for _, e := range n.Endpoints {
			all = append(all, net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))))
		}
	}
	return all
}

// highestController is the highest id of the nodes that keep the metadata, as far as a node tells of them.
func highestController(ctx context.Context, p *peers.Peers, seed string) (highest model.NodeID) {
	q := wire.NewDescribeClusterRequest()
	q.EndpointType = 2
	r, err := peers.As[*wire.DescribeClusterResponse](p.Ask(ctx, seed, q))
	if err != nil {
		return 0 // The id of a controller that is registered is refused all the same.
	}
	for _, c := range r.Brokers {
		highest = max(highest, model.NodeID(c.BrokerID))
	}
	return highest
}
