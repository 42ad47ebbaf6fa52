package replicas

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// reportBackoff is the backoff after a failed report to the controller.
const reportBackoff = time.Second

// wakeDirReporter wakes runDirReporter.
func (r *Replicas) wakeDirReporter() { r.reportWake.Wake() }

// runDirReporter reports failed log directories and changed directory assignments to the controller until ctx ends.
func (r *Replicas) runDirReporter(ctx context.Context) {
	if r.opts.SendToController == nil {
		return
	}
	for {
		r.reportFailedDirs(ctx)
		var again <-chan time.Time
		if !r.reportDirAssignments(ctx) {
			again = time.After(reportBackoff)
		}
		if !r.reportWake.WaitOr(ctx, again) {
			return
		}
	}
}

// reportFailedDirs reports failed disks so that the controller moves leadership off them. It must succeed within
// log.dir.failure.timeout.ms, because until then clients are sent to offline replicas.
func (r *Replicas) reportFailedDirs(ctx context.Context) {
	failed := r.failedDisks()
	if !slices.ContainsFunc(failed, func(d *logDir) bool { return !d.failureReported.Load() }) {
		return
	}
	late, cancel := context.WithTimeoutCause(ctx, r.config.Load().LogDirFailureTimeout, errFailureNotReported)
	defer cancel()
	err := r.sendOfflineDirs(late, failed)
	for err != nil && late.Err() == nil { // Retry, because a new controller may be elected soon.
		backoff.Sleep(late, reportBackoff)
		err = r.sendOfflineDirs(late, failed)
	}
	switch {
	case err == nil:
		for _, d := range failed {
			d.failureReported.Store(true)
		}
	case context.Cause(late) == errFailureNotReported:
		r.opts.Fatal(fmt.Errorf("%w: %w", errFailureNotReported, failed[0].failure()))
	case ctx.Err() == nil:
		r.opts.Log.Error("cannot report offline log directory to the controller", "err", err)
	}
}

// errFailureNotReported stops a node that cannot report a failed log directory in time.
var errFailureNotReported = errors.New("the controller did not record the failure within log.dir.failure.timeout.ms")

// sendOfflineDirs reports failed disks to the active controller in a heartbeat.
func (r *Replicas) sendOfflineDirs(ctx context.Context, failed []*logDir) error {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.CurrentMetadataOffset = int32(r.opts.Self), r.brokerEpoch(), int64(r.image.Load().End())-1
	for _, d := range failed {
		q.OfflineLogDirs = append(q.OfflineLogDirs, d.id())
	}
	resp, err := peers.As[*wire.BrokerHeartbeatResponse](r.opts.SendToController(ctx, q))
	if err == nil && resp.ErrorCode != 0 {
		err = wire.ErrorCode(resp.ErrorCode)
	}
	return err
}

// maxDirAssignments limits the number of partitions in one AssignReplicasToDirs request.
const maxDirAssignments = 2000

// reportDirAssignments reports changed directory assignments to the controller. It returns false if it must be retried.
func (r *Replicas) reportDirAssignments(ctx context.Context) bool {
	for some := range slices.Chunk(r.changedDirAssignments(), maxDirAssignments) {
		if err := r.sendDirAssignments(ctx, some); err != nil {
			if ctx.Err() == nil {
				r.opts.Log.Error("cannot report log directory assignments to the controller", "err", err)
			}
			return false
		}
	}
	return true
}

// sendDirAssignments sends directory assignments to the active controller (KIP-858). Partitions deleted in the meantime
// are ignored.
func (r *Replicas) sendDirAssignments(ctx context.Context, indexes []controller.Placement) error {
	q := wire.NewAssignReplicasToDirsRequest()
	q.BrokerID, q.BrokerEpoch = int32(r.opts.Self), r.brokerEpoch()
	slices.SortFunc(indexes, func(a, b controller.Placement) int { return bytes.Compare(a.Topic[:], b.Topic[:]) })
	byDir := map[model.UUID]int{}
	for _, p := range indexes {
		n, ok := byDir[p.Directory]
		if !ok {
			n = len(q.Directories)
			byDir[p.Directory] = n
			q.Directories = append(q.Directories, wire.AssignReplicasToDirsRequestDirectoryData{ID: p.Directory})
		}
		d := &q.Directories[n]
		if last := len(d.Topics) - 1; last < 0 || d.Topics[last].TopicID != p.Topic {
			d.Topics = append(d.Topics, wire.AssignReplicasToDirsRequestTopicData{TopicID: p.Topic})
		}
		t := &d.Topics[len(d.Topics)-1]
		t.Partitions = append(t.Partitions, wire.AssignReplicasToDirsRequestPartitionData{PartitionIndex: p.Partition})
	}
	resp, err := peers.As[*wire.AssignReplicasToDirsResponse](r.opts.SendToController(ctx, q))
	if err == nil && resp.ErrorCode != 0 {
		err = wire.ErrorCode(resp.ErrorCode)
	}
	return err
}

// changedDirAssignments returns the partitions whose log directory differs from the one in the metadata.
func (r *Replicas) changedDirAssignments() (moved []controller.Placement) {
	image := r.image.Load()
	r.mu.RLock()
	// Work on a copy, because querying a partition can block on a hung disk, and must not hold the table's lock.
	parts := maps.Clone(r.mu.parts)
	r.mu.RUnlock()
	for p, x := range parts {
		t := image.Topic(p.Topic)
		if t == nil || t.ID != x.id {
			continue
		}
		if at := r.actualDir(x, t.Partitions[p.Index]); r.assignedDir(t.Partitions[p.Index]) != at {
			moved = append(moved, controller.Placement{Topic: t.ID, Partition: p.Index, Directory: at})
		}
	}
	return moved
}

// actualDir returns the log directory that the metadata should record for the local replica. A failed log on a healthy
// disk, or one that no disk could take, is reported as lost if the ISR has other members.
func (r *Replicas) actualDir(x *replica, p *metadata.Partition) model.UUID {
	running := x.err == nil && (x.Err() == nil || errors.Is(x.Err(), partition.ErrNotLeader)) // ErrNotLeader means that the partition was just deleted.
	isOther := func(n model.NodeID) bool { return n != r.opts.Self }
	switch {
	case running:
		return x.disk.id()
	case x.disk == nil && !r.assignedDir(p).IsZero():
	case x.disk != nil && x.disk.failure() != nil:
		// The controller counts a replica without a directory as online.
		return cmp.Or(r.assignedDir(p), x.disk.id())
	case slices.ContainsFunc(p.ISR, isOther):
		return controller.LostDirectory
	}
	return r.assignedDir(p)
}

// assignedDir returns the log directory that the metadata records for the local replica.
func (r *Replicas) assignedDir(p *metadata.Partition) (id model.UUID) {
	for i, n := range p.Replicas {
		if n == r.opts.Self && i < len(p.Directories) {
			id = p.Directories[i]
		}
	}
	return id
}
