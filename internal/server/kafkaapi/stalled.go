package kafkaapi

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// While a disk hangs, the node cannot apply metadata: either the metadata log is on that disk, or a blocked append
// holds a partition's lock. The controller moves leadership away from the node, but its replicas and coordinators do not
// learn of that. The guards below therefore keep requests away from them, except for the partitions that have no other
// in-sync replica. The handlers read an image that is borrowed from another node, so they name the new leaders and
// coordinators, and enforce the current ACLs. A node that has been fenced, but cannot reach the controller to learn of it, counts
// as stalled too.

func (v *nodeView) isStalled() bool { return v.stalled != nil && v.stalled() }

// newestImage returns the borrowed image if there is one that is newer than the node's own.
func (o *Options) newestImage() *metadata.Image {
	own := o.Metadata.Image()
	if borrowed := o.borrowedImage(); borrowed != nil && borrowed.End() > own.End() {
		return borrowed
	}
	return own
}

func (o *Options) borrowedImage() *metadata.Image {
	if o.BorrowedImage == nil {
		return nil
	}
	return o.BorrowedImage()
}

// servesWhileStalled reports whether a stalled node handles an API. For the others it closes the connection.
func (a *API) servesWhileStalled(op *operation, version int16) bool {
	switch op.key {
	case wire.DescribeLogDirsKey:
		return version >= logDirsWithError
	case wire.AlterReplicaLogDirsKey: // It would wait for the disk.
		return false
	case wire.MetadataKey, wire.FindCoordinatorKey, wire.DescribeClusterKey, wire.DescribeTopicPartitionsKey:
		// Stale metadata would keep the client here, and no error code makes every client ask another broker.
		return a.opts.borrowedImage() != nil
	}
	return !op.onController || a.opts.borrowedImage() != nil
}

// stallGuard hides the replicas of a stalled node that another node may lead by now. It takes no
// partition lock, so the request fails at once instead of waiting for the disk.
type stallGuard struct {
	Replicas
	view    *nodeView
	applied func() *metadata.Image // The image that the replicas know.
}

// Partition implements [Replicas].
func (g stallGuard) Partition(id model.Partition) (*partition.Partition, error) {
	if g.view.isStalled() {
		was, is := g.applied().Topic(id.Topic), g.view.image().Topic(id.Topic)
		if !g.isOnlyInSync(was, id.Index) || !g.isOnlyInSync(is, id.Index) || was.ID != is.ID {
			return nil, partition.ErrNotLeader
		}
	}
	return g.Replicas.Partition(id)
}

func (g stallGuard) isOnlyInSync(t *metadata.Topic, index int32) bool {
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return false
	}
	isr := t.Partitions[index].ISR
	return len(isr) == 1 && isr[0] == g.view.self
}

// coordinatorStallGuard rejects all requests to the coordinators of a stalled node, which cannot commit anything.
type coordinatorStallGuard struct {
	Coordinator
	view  *nodeView
	topic string // The coordinator's internal topic.
}

// Submit implements [Coordinator].
func (g coordinatorStallGuard) Submit(shard int32, in any, done coordinator.Done) error {
	switch {
	case !g.view.isStalled():
		return g.Coordinator.Submit(shard, in, done)
	case g.hasMoved(shard):
		return coordinator.ErrNotCoordinator
	}
	return coordinator.ErrUnavailable // A listing must not assume that another broker covers the shard.
}

// Shards implements [Coordinator].
func (g coordinatorStallGuard) Shards() []int32 {
	if g.view.isStalled() {
		return slices.DeleteFunc(g.Coordinator.Shards(), g.hasMoved)
	}
	return g.Coordinator.Shards()
}

func (g coordinatorStallGuard) hasMoved(shard int32) bool {
	leader, _ := leaderOf(g.view.image(), g.topic, shard)
	return leader != g.view.self
}

// acknowledged is [partition.Partition.Acknowledged] behind the stallGuard. A wait that the guard ends stays registered,
// because canceling it needs the partition's lock. That only causes a late Wake.
func (p *produceOp) acknowledged(w produceWait) (done bool, err error) {
	if p.handler.isStalled() {
		t := &p.response.Responses[w.topic]
		if _, err := p.handler.replicas.Partition(model.Partition{Topic: t.Name, Index: t.PartitionResponses[w.index].Index}); err != nil {
			return false, err
		}
	}
	return w.partition.Acknowledged(w.end, w.epoch)
}

// recheckPartitions applies the stallGuard to a ShareFetch that was waiting when the node stalled.
func (f *shareFetchOp) recheckPartitions() {
	image := f.handler.image()
	for i := range f.parts {
		if p := &f.parts[i]; p.err == nil {
			p.err = f.checkPartition(image.TopicByID(p.slot.Topic), p.slot.Index)
		}
	}
}
