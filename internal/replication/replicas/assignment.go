package replicas

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// assign gives a replica the role that its partition's metadata describes.
func (r *Replicas) assign(x *replica, p *metadata.Partition) {
	if len(p.Replicas) > 1 && (p.AwaitsElection() || x.err != nil || x.HasLossOrConflict()) {
		defer r.requestLogReport()
	}
	if x.err != nil {
		return
	}
	if r.assignedDir(p) == controller.LostDirectory { // The replica may have been rebuilt since it was reported as lost.
		r.wakeDirReporter()
	}
	x.Assign(isr.Assignment{
		Epoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, Leader: p.Leader, ISR: p.ISR, Replicas: p.Replicas, Adding: len(p.Adding),
		UncleanEpoch: p.UncleanEpoch, OnlyReplica: r.isOnlyReplica(p), ReadOnly: p.IsReadOnly(), ComparesLogs: r.comparesLogs(p),
		BeingAdded: slices.Contains(p.Adding, r.opts.Self), SteppingDown: p.SteppingDown, ReceivedAt: r.opts.Now(),
		Demoted: p.Demoted, KeepsDemotedOut: p.KeepsDemotedOut,
		Replaced: election.IsReplaced(controller.ElectionView(p), r.opts.Self, x.Config().FsyncAcks),
		Stopping: r.isStopping(r.image.Load()),
	})
	r.abortInterruptedTransactions(x)
	r.fetchers.Follow(x.Partition, x.id, p)
	r.isrChanges.Track(x.Partition, x.id, p)
	r.trackTiering(x)
}

// replicaOf returns the replica for p, or nil if it has been removed.
func (r *Replicas) replicaOf(p *partition.Partition) *replica {
	if x := r.lookupOpen(p.ID); x != nil && x.Partition == p {
		return x
	}
	return nil
}

// reassign applies a partition's current assignment again, after a repair or a check of remote storage that kept it from leading.
func (r *Replicas) reassign(p *partition.Partition) {
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.fetchers.Apply()
	if x := r.replicaOf(p); x != nil {
		if t := r.image.Load().TopicByID(x.id); t != nil {
			r.assign(x, t.Partitions[p.ID.Index])
		}
	}
}

// isStopping reports whether this broker is in controlled shutdown.
func (r *Replicas) isStopping(image *metadata.Image) bool {
	b := image.Broker(r.opts.Self)
	return b != nil && b.Stopping
}

// announceShutdown tells the leaders that were stepping down already, because a shutdown does not change their partitions.
func (r *Replicas) announceShutdown(image *metadata.Image) {
	for _, x := range r.opened() {
		if t := image.TopicByID(x.id); t != nil && t.Partitions[x.ID.Index].SteppingDown {
			r.assign(x, t.Partitions[x.ID.Index])
		}
	}
}
