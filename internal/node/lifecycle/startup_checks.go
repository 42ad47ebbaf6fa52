package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
)

// Registration cannot detect two problems that make a node unfit for its cluster: a data directory copied from a
// live node, and a data directory of another cluster. The node detects them by querying
// the status of other nodes. Nodes that do not respond are ignored and do not block startup.

// statusTimeout is the timeout for a status query. It is short because startup waits for it and the machine may be gone.
const statusTimeout = time.Second

// CheckIdentity returns an error if the data directory was copied from a live node, or belongs to a different
// cluster than the seeds. It must run before this node votes, and before this node could respond to its own status
// query.
func (m *Member) CheckIdentity(ctx context.Context) error {
	if err := m.checkDuplicateProcess(ctx, m.Quorum.HintImage()); err != nil {
		return err
	}
	return m.checkCluster(ctx, m.Quorum.HintImage())
}

// queryStatus queries the status of the node at an address.
func (m *Member) queryStatus(ctx context.Context, address string) (bootstrap.Status, error) {
	self := m.status()
	self.Address = m.ownAddress() // The listener may not be open yet.
	return m.queryAs(ctx, address, self)
}

// verdict is the result of comparing another node's status with this node's.
type verdict int

const (
	abstain verdict = iota
	agree
	object
)

// majorityObjection queries all addresses concurrently and passes each status to judge. If a majority of the nodes
// object and none agrees, it returns the status of one objecting node.
func (m *Member) majorityObjection(ctx context.Context, addresses []string, judge func(bootstrap.Status) verdict) *bootstrap.Status {
	queryCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	objections := make(chan bootstrap.Status, len(addresses))
	var all sync.WaitGroup
	for _, address := range addresses {
		all.Go(func() {
			s, err := m.queryStatus(queryCtx, address)
			if err != nil {
				return
			}
			switch judge(s) {
			case agree:
				cancel()
			case object:
				objections <- s
			}
		})
	}
	all.Wait()
	if queryCtx.Err() != nil || 2*len(objections) <= len(addresses) {
		return nil
	}
	return new(<-objections)
}

// checkDuplicateProcess returns an error if another process runs at this node's registered address with this node's
// data directory or a copy of it. The two processes would keep replacing each other's registration and would share
// one vote. Copying a single-node cluster is allowed, because that is how backups are tested.
func (m *Member) checkDuplicateProcess(ctx context.Context, image *metadata.Image) error {
	address, err := interbroker.NodeAddress(image, m.self, m.Config.Cluster.NodeListenerNames())
	if err != nil || !interbroker.HasOtherNodes(image) || address == m.Config.QuorumListener().Address() { // Two processes cannot listen on the same address.
		return nil
	}
	self := m.status()
	if s, err := m.queryStatus(ctx, address); err != nil || s.Cluster != self.Cluster || s.Incarnation != self.Incarnation || s.Address == self.Address {
		return nil
	}
	return fmt.Errorf("%w: node %d runs at %s, and one of the two data directories is a copy of the other: to add a node, start with an empty "+
		"directory and --join; to move the node, stop it there first", errRejected, m.self, address)
}

// checkCluster returns an error if the seeds belong to a different cluster than the data directory. It ignores seeds
// that the image lists as nodes of this cluster. Such a seed has lost its disk, or still belongs to the cluster as
// it was before a recovery.
func (m *Member) checkCluster(ctx context.Context, image *metadata.Image) error {
	shortCtx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	seeds, _ := m.Discovery.finder.Lookup(shortCtx) // Ignore the error: a seed that does not resolve says nothing about the cluster.
	own, others := m.ownAddress(), append(m.otherBrokerAddresses(image), controllerAddresses(image)...)
	seeds = slices.DeleteFunc(seeds, func(address string) bool { return address == own })
	s := m.majorityObjection(ctx, seeds, func(s bootstrap.Status) verdict {
		switch {
		case s.Cluster == m.clusterID:
			return agree
		case s.Cluster == "" || slices.Contains(others, s.Address):
			return abstain
		}
		return object
	})
	if s == nil {
		return nil
	}
	return fmt.Errorf("%w: its data directory belongs to cluster %s, and the node at %s to cluster %s: to join that one, start with an empty "+
		"directory; to stay in this one, remove the other's addresses from cluster.join (--join), cluster.discover and "+
		"controller.quorum.*", errRejected, m.clusterID, s.Address, s.Cluster)
}

// otherBrokerAddresses returns the addresses that an image has for the other nodes.
func (m *Member) otherBrokerAddresses(image *metadata.Image) (all []string) {
	for _, n := range image.Brokers() {
		if address, err := interbroker.NodeAddress(image, n.ID, m.Config.Cluster.NodeListenerNames()); err == nil && n.ID != m.self {
			all = append(all, address)
		}
	}
	return all
}
