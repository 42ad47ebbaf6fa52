package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// identify determines the identity of a node with a new data directory. The node bootstraps a cluster, alone or
// with others, or joins the configured one. A persisted bootstrap promise overrides the configuration.
func (b *Broker) identify(ctx context.Context, dir string, want datadir.Identity) (datadir.Identity, error) {
	promise, err := readPromise(b.opts.FS, dir)
	if err != nil {
		return want, err
	}
	if err := b.checkNodeCredentials(); err != nil && !b.joinsRunningCluster(ctx) {
		return want, err
	}
	if promise != nil || b.config.Cluster.Founders > 1 {
		founder, cluster, err := b.found(ctx, dir, promise, want)
		if err != nil || cluster == "" {
			return founder, err
		}
		b.finder.Hint(cluster)
	}
	if !b.config.Cluster.Joins() {
		return want, nil
	}
	return b.join(ctx, want)
}

// joinsRunningCluster reports whether a seed accepts this node, as it does if a node with a replaced disk returns.
func (b *Broker) joinsRunningCluster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, sayFirst)
	defer cancel()
	seeds, _ := b.finder.Look(ctx)
	return slices.ContainsFunc(seeds, func(at string) bool { return knock(ctx, b.calling("joining"), at) == nil })
}

// join obtains a unique node id from an existing cluster. It never bootstraps one, but waits until a seed responds.
//
// The id is registered for the directory before anything is written, so nodes that join concurrently get different
// ids. A crash in between leaves an unused registration.
func (b *Broker) join(ctx context.Context, want datadir.Identity) (datadir.Identity, error) {
	directory, err := model.NewUUID(rand.Reader)
	if err != nil {
		return want, err
	}
	incarnation, err := model.NewUUID(rand.Reader)
	if err != nil {
		return want, err
	}
	p := peers.New(b.calling("joining"))
	defer p.Close()
	ctx, cancel := b.untilGivenUp(ctx)
	defer cancel()
	want.Directory = directory
	next, free := 0, model.NodeID(0)
	err = b.patiently(ctx, "a node of the cluster at "+strings.Join(append(slices.Clone(b.config.Cluster.Join), b.config.Cluster.Gossip.Join...), ", ")+
		" (cluster.join, controller.quorum.*: the first node of a cluster starts without them)", func(ctx context.Context) error {
		seeds, unknown := b.finder.Look(ctx)
		if len(seeds) == 0 {
			return cmp.Or(unknown, errSilence)
		}
		seed := seeds[next%len(seeds)]
		next++
		cluster, highest, err := lookAround(ctx, p, seed)
		if err != nil {
			return errors.Join(explainStranger(err, seed), unknown)
		}
		if b.config.Cluster.ControllerOnly { // It has a configured id, and registers once it has the metadata.
			want.Cluster = cluster
			return nil
		}
		q := wire.NewBrokerRegistrationRequest()
		q.ClusterID, q.IncarnationID, q.LogDirs = cluster, incarnation, []model.UUID{directory}
		if q.BrokerID = int32(want.Node); want.Node == model.NoNode {
			if free == 0 || highest != free { // Otherwise the id may be this node's, from an attempt whose response was lost.
				free = max(free, highest+1, highestController(ctx, p, seed)+1)
			}
			q.BrokerID = int32(free)
		}
		for _, l := range b.config.Doors() { // Placeholders until the listeners are open. Port 0 would crash a Kafka controller.
			x := wire.Extend(&q.Listeners)
			x.Name, x.Host, x.Port = l.Name, cmp.Or(l.Host, "localhost"), uint16(max(l.Port, 1))
		}
		b.addFeatures(q)
		answer, err := peers.As[*wire.BrokerRegistrationResponse](p.Ask(ctx, seed, q))
		if err != nil {
			return explainStranger(err, seed)
		}
		err = refusedBroker(wire.ErrorCode(answer.ErrorCode), model.NodeID(q.BrokerID))
		if answer.ErrorCode == int16(wire.DuplicateBrokerRegistration) && want.Node == model.NoNode {
			free++
			return errors.New("another node joined at the same time")
		}
		if err == nil {
			want.Cluster, want.Node = cluster, model.NodeID(q.BrokerID)
		}
		return err
	})
	if err == nil {
		b.log("broker").Info("joining a cluster", "cluster", want.Cluster, "node", want.Node)
	}
	return want, err
}

// compare warns if the seeds belong to another cluster and checkCluster could not detect it, because they started
// later or run Kafka. A serving node is not stopped for this.
func (b *Broker) compare(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, sayWaiting) {
		b.finder.Known()
		for _, at := range b.seeds() {
			cluster, _, err := lookAround(ctx, b.cluster.nodes, at)
			if err != nil {
				continue
			}
			if cluster != b.ClusterID() {
				b.log("broker").Warn("not joining the configured cluster: the data directory belongs to another cluster; to join, start with an empty data directory",
					"address", at, "cluster", cluster, "own", b.ClusterID())
			}
			return
		}
	}
}

// explainStranger adds advice to the error from a node that treats this one as a client.
func explainStranger(err error, address string) error {
	if errors.Is(err, conn.ErrUnsupported) {
		return fmt.Errorf("%s did not accept this node as a cluster member: a secured cluster requires its cluster.key; with authentication or an "+
			"authorizer, nodes need that key, a principal that may act as a node, or a listener that only nodes use; nodes on different "+
			"machines always need a dedicated listener (inter.broker.listener.name), and must join through it", address)
	}
	return err
}

// errSilence means that gossip has found no address.
var errSilence = errors.New("no node found by gossip")

// lookAround asks a node for its cluster id and the highest node id in that cluster.
func lookAround(ctx context.Context, p *peers.Peers, seed string) (cluster string, highest model.NodeID, err error) {
	q := wire.NewDescribeClusterRequest()
	q.IncludeFencedBrokers = true
	r, err := peers.As[*wire.DescribeClusterResponse](p.Ask(ctx, seed, q))
	if err == nil && r.ErrorCode == int16(wire.MismatchedEndpointType) { // A Kafka controller listener describes only controllers.
		q.IncludeFencedBrokers, q.EndpointType = false, 2
		r, err = peers.As[*wire.DescribeClusterResponse](p.Ask(ctx, seed, q))
	}
	if err == nil && r.ErrorCode != 0 {
		err = wire.ErrorCode(r.ErrorCode)
	}
	if err != nil {
		return "", 0, err
	}
	for _, b := range r.Brokers {
		highest = max(highest, model.NodeID(b.BrokerID))
	}
	return r.ClusterID, highest, nil
}

// seeds returns the possible addresses of other nodes. It filters out this node, to which a shared DNS name also
// resolves.
func (b *Broker) seeds() []string {
	_, host, port := b.endpoint()
	self := net.JoinHostPort(host, strconv.Itoa(int(port)))
	return slices.DeleteFunc(slices.Clone(b.finder.Known()), func(a string) bool { return a == self })
}
