package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller/active"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/ops/health"
	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// diskState is what the node knows about its own disks and, as the active controller, about those
// of the other brokers.
type diskState struct {
	monitor atomic.Pointer[diskMonitor] // Nil until the directories are open.
	// outdated says that a stalled disk may be keeping the node's metadata out of date.
	outdated atomic.Bool
	reported active.Disks
}

// stalledHeartbeat is how often a stalled broker sends heartbeats to the voters.
const stalledHeartbeat = 500 * time.Millisecond

var errDiskStalled = errors.New("a log directory is stalled or full")

// monitorDisks starts watching the log directories.
func (b *Broker) monitorDisks(ctx context.Context) {
	changes := make(chan struct{}, 1)
	m := newDiskMonitor(b.allDirs(), b.watch.disk, b.config.LogDirStallTimeout, b.log("broker"), func() {
		select {
		case changes <- struct{}{}:
		default:
		}
	})
	b.disks.monitor.Store(m)
	b.running.Go(func() { m.run(ctx) })
	b.running.Go(func() {
		for {
			var again <-chan time.Time
			if b.metadata.OutOfSpace() { // The metadata log may run out of space at any time from now on.
				again = time.After(stalledHeartbeat)
			}
			select {
			case <-changes:
				select {
				case b.awaited <- 0: // Send the next heartbeat now.
				default:
				}
			case <-again:
			case <-ctx.Done():
				return
			}
			// If no controller responds to a node without space, no leadership has moved, and the
			// node keeps serving reads. That is the case when the disks of all nodes are full.
			if (m.blockedDir(1) != "" || b.quorum.OutOfSpace() && b.heartbeatVoters(ctx)) && b.sendsHeartbeats() {
				b.rideOutStall(ctx, m)
			}
		}
	})
}

// rideOutStall sends clients to other nodes until the disk can be written again and the node has caught
// up with the metadata log.
func (b *Broker) rideOutStall(ctx context.Context, m *diskMonitor) {
	b.disks.outdated.Store(true)
	defer b.disks.outdated.Store(false)
	// Clients would otherwise wait for their request timeout before they look for a new leader.
	for _, server := range b.doors.servers() {
		server.CloseAll(errDiskStalled)
	}
	for ; ctx.Err() == nil && (m.blockedDir(1) != "" || b.quorum.OutOfSpace()); pause(ctx, stalledHeartbeat) {
		b.heartbeatVoters(ctx)
	}
	soon, cancel := context.WithTimeout(ctx, b.config.Cluster.SessionTimeout)
	defer cancel()
	_ = b.cluster.CatchUp(soon) // Without a controller, the rules for an isolated node apply.
}

// heartbeatVoters sends a heartbeat to every other voter; all but the active controller reject it.
// A node whose metadata log is stalled does not learn of elections, and may even still consider
// itself the active controller. It reports whether a controller accepted the heartbeat.
func (b *Broker) heartbeatVoters(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*stalledHeartbeat)
	defer cancel()
	var sending sync.WaitGroup
	var accepted atomic.Bool
	for _, v := range b.quorum.Voters() {
		if v.ID != b.self() {
			sending.Go(func() {
				r, err := peers.As[*wire.BrokerHeartbeatResponse](b.cluster.AskNode(ctx, v.ID, b.heartbeatRequest()))
				if err == nil && r.ErrorCode == 0 {
					accepted.Store(true)
				}
			})
		}
	}
	sending.Wait()
	return accepted.Load()
}

// heartbeatRequest describes this broker to the controller. It must not wait for a disk.
func (b *Broker) heartbeatRequest() *wire.BrokerHeartbeatRequest {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch = int32(b.self()), b.cluster.BrokerEpoch()
	q.CurrentMetadataOffset = int64(b.quorum.Image().End()) - 1
	q.LogDirReport = health.EncodeLogDirs(b.logDirs())
	for _, d := range b.disks.monitor.Load().dirs {
		q.DiskStalled = q.DiskStalled || d.stalled.Load()
		if d.OutOfSpace() && slices.Contains(b.dirs, d.Dir) {
			q.FullLogDirs = append(q.FullLogDirs, d.Meta().Directory)
		}
	}
	return q
}

// logDirs describes this node's directories for cluster status. It is called for every heartbeat,
// so it must not wait for a disk or for a partition's lock.
func (b *Broker) logDirs() (dirs []health.LogDir) {
	r := b.replicas.Load()
	for _, d := range b.disks.monitor.Load().dirs {
		dir := health.LogDir{Path: d.Path(), State: health.DirOnline}
		switch {
		case r != nil && slices.Contains(b.dirs, d.Dir) && !r.Online(d.Path()):
			dir.State = health.DirOffline
		case d.stalled.Load():
			dir.State = health.DirStalled
		case d.OutOfSpace():
			dir.State = health.DirFull
		}
		if r != nil {
			addDamage(&dir, r.Damage())
		}
		dirs = append(dirs, dir)
	}
	for _, u := range b.unusable {
		dirs = append(dirs, health.LogDir{Path: u.Path, State: health.DirOffline})
	}
	return dirs
}

// addDamage adds the damage that lies in a directory to its description. all is sorted by partition.
func addDamage(dir *health.LogDir, all []replicas.Damage) {
	var last model.Partition
	for _, d := range all {
		if d.Dir != dir.Path {
			continue
		}
		if d.Partition != last {
			last = d.Partition
			dir.DamagedPartitions++
		}
		damage := health.Damage{Topic: d.Topic, Partition: d.Index, FirstOffset: int64(d.From), LastOffset: int64(d.To - 1)}
		if d.From == d.To {
			damage.FirstOffset, damage.LastOffset = -1, -1
		}
		if len(dir.Damage) < health.MaxDamage {
			dir.Damage = append(dir.Damage, damage)
		}
	}
}

// logDirReport is the active controller's latest description of a broker's directories. Its own is
// made on demand, because a single node sends no heartbeats.
func (b *Broker) logDirReport(id model.NodeID) []byte {
	if id == b.self() {
		return health.EncodeLogDirs(b.logDirs())
	}
	return b.disks.reported.LogDirReport(id)
}

// stallReason returns why the node is not live, or "". It waits for twice the stall timeout, because a restart
// costs more than moving leadership does.
func (b *Broker) stallReason() string {
	if dir := b.disks.monitor.Load().blockedDir(2); dir != "" {
		return stalledMessage(dir)
	}
	return b.watch.standsStill()
}

func stalledMessage(dir string) string {
	return "log directory " + dir + " is stalled: its disk does not complete writes"
}

// stalledDirs sends the stall metric of each directory, and reports whether a disk is blocked. The
// collector must then skip every metric that needs a partition's lock or the disk.
func (c *collector) stalledDirs(s sink) (blocked bool) {
	m := c.b.disks.monitor.Load()
	if m == nil {
		return false
	}
	for _, d := range m.dirs {
		s.level("datadir_stalled", number(d.stalled.Load()), inLabel(d.Path()))
	}
	return m.blockedDir(1) != ""
}
