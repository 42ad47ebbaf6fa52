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

// A dedicated controller (process.roles=controller) is assembled like any other node but never registers as a
// broker, so replica placement and client APIs need not know about it. It registers as Kafka's controllers do
// (KIP-919) and sends no heartbeats, because the quorum sees its fetches.

// registerController registers this node as a dedicated controller.
func (b *Broker) registerController(ctx context.Context) error {
	if err := b.checkController(ctx, b.quorum.Image()); err != nil {
		return err
	}
	q := wire.NewControllerRegistrationRequest()
	// The request has no other field for the directory id, which distinguishes this node from another with the same
	// node id.
	q.ControllerID, q.IncarnationID = int32(b.self()), b.metadata.Meta().Directory
	for _, e := range b.endpoints() {
		x := wire.Extend(&q.Listeners)
		x.Name, x.Host, x.Port, x.SecurityProtocol = e.Listener, e.Host, e.Port, e.Security
	}
	for _, f := range controller.SupportedFeatures(b.config) {
		x := wire.Extend(&q.Features)
		x.Name, x.MinSupportedVersion, x.MaxSupportedVersion = f.Name, f.Min, f.Max
	}
	err := b.patiently(ctx, "the active controller", func(ctx context.Context) error {
		answer, err := peers.As[*wire.ControllerRegistrationResponse](b.cluster.Ask(ctx, q))
		switch {
		case err != nil:
			return err
		case answer.ErrorCode == int16(wire.InvalidRegistration): // It was assigned replicas after the check.
			return hasCopies(b.self())
		case answer.ErrorCode != 0:
			return refusedBroker(wire.ErrorCode(answer.ErrorCode), b.self())
		case b.cluster.Leads(): // The response precedes the image, so wait for that.
			return b.quorum.Propose(ctx, func(*metadata.Image) ([]metadata.Record, error) { return nil, nil })
		}
		return b.cluster.CatchUp(ctx)
	})
	if err == nil {
		b.cluster.epoch.Store(int64(b.quorum.Image().End()) - 1)
	}
	return err
}

// checkController returns an error if this node would displace another, abandon replicas, or join a cluster whose
// active controller may not support dedicated controllers.
func (b *Broker) checkController(ctx context.Context, image *metadata.Image) error {
	isMine := func(id model.UUID) bool {
		return slices.ContainsFunc(b.dirs, func(d *datadir.Dir) bool { return d.Meta().Directory == id })
	}
	switch was := image.Broker(b.self()); {
	case was != nil && !slices.ContainsFunc(was.Directories, isMine):
		return fmt.Errorf("%w: node.id %d belongs to a broker: start with another id and an empty data directory, or remove that broker first (barnabas cluster remove %[2]d)",
			errRefused, b.self())
	case was != nil && controller.ReplicaCount(image, b.self()) > 0:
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
	voters := []model.NodeID{leader} // The log does not list a voter that has always been the only one.
	for _, v := range b.quorum.Voters() {
		voters = append(voters, v.ID)
	}
	for _, id := range voters {
		if id != b.self() && controller.PredatesDedicatedControllers(image.Broker(id)) {
			return fmt.Errorf("%w: voter %d runs a release that does not support process.roles=controller: upgrade it first", errRefused, id)
		}
	}
	return nil
}

func hasCopies(self model.NodeID) error {
	return fmt.Errorf("%w: node %d has partition replicas, which process.roles=controller does not allow: start it with its former roles, drain it "+
		"(barnabas cluster drain %[2]d), and then change its roles", errRefused, self)
}

// stayRegistered registers again if this node is unregistered while it runs. It may become a voter again, and must
// then receive the cluster key.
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

// mayVote implements [quorum.Options.MayVote]. A dedicated controller asks to become a voter only after it has
// registered, because a rejection would leave the quorum with a dead voter.
func (b *Broker) mayVote(id model.NodeID) bool {
	if id == b.self() {
		return !b.config.Cluster.ControllerOnly || b.cluster.BrokerEpoch() >= 0
	}
	image := b.quorum.Image()
	return !image.HasControllers() || !controller.PredatesDedicatedControllers(image.Broker(id))
}

// controllerAddresses returns the addresses of all listeners of the dedicated controllers. A broker need not have a
// listener of the same name.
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

// highestController returns the highest controller id that a seed reports.
func highestController(ctx context.Context, p *peers.Peers, seed string) (highest model.NodeID) {
	q := wire.NewDescribeClusterRequest()
	q.EndpointType = 2
	r, err := peers.As[*wire.DescribeClusterResponse](p.Ask(ctx, seed, q))
	if err != nil {
		return 0 // The id of a registered controller is still rejected.
	}
	for _, c := range r.Brokers {
		highest = max(highest, model.NodeID(c.BrokerID))
	}
	return highest
}
