package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// While a disk hangs, the node cannot apply metadata: either the metadata log is on that disk, or a blocked append
// holds a partition's lock. The controller moves leadership away from the node, but the node does not learn of that.
// It therefore sends clients to other nodes, and keeps serving only the partitions that have no other in-sync
// replica.

func (l *leadership) isStalled() bool { return l.stalled != nil && l.stalled() }

// servedWhileStalled reports whether a stalled node handles an API. For the others it closes the
// connection, because no error code makes every client ask another broker for metadata.
func servedWhileStalled(op *operation) bool {
	switch op.key {
	case wire.ApiVersionsKey, wire.SaslHandshakeKey, wire.SaslAuthenticateKey,
		wire.ProduceKey, wire.FetchKey, wire.ListOffsetsKey, wire.OffsetForLeaderEpochKey, wire.DeleteRecordsKey:
		return true
	}
	return op.nodesOnly
}

// stallGuard hides the replicas of a stalled node that another node may lead by now. It takes no
// partition lock, so the request fails at once instead of waiting for the disk.
type stallGuard struct {
	Replicas
	leadership *leadership
}

// Partition implements [Replicas].
func (g stallGuard) Partition(id model.Partition) (*partition.Partition, error) {
	if g.leadership.isStalled() {
		t := g.leadership.image().Topic(id.Topic)
		if t != nil && id.Index >= 0 && int(id.Index) < len(t.Partitions) {
			if isr := t.Partitions[id.Index].ISR; len(isr) != 1 || isr[0] != g.leadership.self {
				return nil, partition.ErrNotLeader
			}
		}
	}
	return g.Replicas.Partition(id)
}
