package lifecycle

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/interbroker"
	"github.com/barnabas-log/barnabas/model"
)

// A node that restarts at a new IP address can register and replicate long before the others can connect to it, because
// their DNS caches or proxies still lead to the old address. It therefore asks each live broker to connect back.

// A dial to an outdated address may get no response, so the first probes give up soon. Later ones allow for slow lookups.
const minProbeTimeout, maxProbeTimeout = time.Second, 8 * time.Second

// reachability records which brokers have connected to this incarnation. The zero value has asked none.
type reachability struct {
	confirmed []model.NodeID
	timeout   time.Duration
	// skipsSilent leaves out the brokers that do not respond.
	skipsSilent bool
}

// unreachableFrom asks the live brokers that have not connected to this one yet, and returns those that still cannot.
func (m *Member) unreachableFrom(ctx context.Context, r *reachability) []model.NodeID {
	image := m.Quorum.Image()
	if m.Config.Cluster.ControllerOnly || !m.Pinger.IsUsedIn(image) {
		return nil
	}
	r.timeout = max(r.timeout, minProbeTimeout)
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	failures := map[model.NodeID]*error{}
	var probes sync.WaitGroup
	for _, b := range image.Brokers() {
		if b.ID != m.self && !b.Fenced && !b.Stopping && !slices.Contains(r.confirmed, b.ID) {
			err := new(error)
			failures[b.ID] = err
			probes.Go(func() { *err = m.Client.ProbeSelf(ctx, b.ID) })
		}
	}
	if probes.Wait(); ctx.Err() != nil {
		r.timeout = min(2*r.timeout, maxProbeTimeout)
	}
	for id, err := range failures {
		if *err == nil {
			r.confirmed = append(r.confirmed, id)
		}
		if *err == nil || r.skipsSilent && errors.Is(*err, interbroker.ErrProberSilent) {
			delete(failures, id)
		}
	}
	return slices.Sorted(maps.Keys(failures))
}

// awaitKnownAddress returns once the live brokers reach this one under its host name, or waiting would do harm. A broker
// is fenced until its first heartbeat, so meanwhile it leads nothing, no client is sent to it, and it is not judged.
func (m *Member) awaitKnownAddress(ctx context.Context) {
	own, err := m.Client.Endpoint(config.ControllerRole, m.self)
	if err != nil || net.ParseIP(own.Host) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, nodehealth.AddressDelay)
	defer cancel()
	var watching sync.WaitGroup
	watching.Go(func() {
		for ctx.Err() == nil && mayStayFenced(m.Quorum.Image(), m.self) {
			backoff.Sleep(ctx, inSyncCheckInterval)
		}
		cancel()
	})
	// A silent broker may be down. The controller then needs this one, as a witness and as a replica.
	r := reachability{skipsSilent: true}
	for logAt := m.Now().Add(firstWaitLog); ; backoff.Sleep(ctx, inSyncCheckInterval) {
		others := m.unreachableFrom(ctx, &r)
		if len(others) == 0 || ctx.Err() != nil {
			break
		}
		if m.Now().After(logAt) {
			m.Log.Info("staying fenced until the other brokers can connect to this one", "host", own.Host, "brokers", others)
			logAt = logAt.Add(nodehealth.AddressDelay)
		}
	}
	cancel()
	watching.Wait()
}

// mayStayFenced reports whether a broker is fenced, and all its partitions do well without it. A partition has an ELR
// only while it is below min.insync.replicas.
func mayStayFenced(image *metadata.Image, node model.NodeID) bool {
	may := image.Broker(node) != nil && image.Broker(node).Fenced
	image.Topics("", func(t *metadata.Topic) bool {
		may = may && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
			return slices.Contains(p.Replicas, node) && (p.AwaitsElection() || len(p.ELR)+len(p.LastKnownELR) > 0 || 2*len(p.ISR) <= len(p.Replicas))
		})
		return may
	})
	return may
}
