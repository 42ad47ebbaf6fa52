package partition

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// maxHandoverPause is how long a leader that is stepping down appends no batches with acks=1. If the handover takes
// longer, it appends them and acknowledges them once they are committed. It does not start with that, because a producer
// resends the batches that are still waiting when the leader changes, and they may then be duplicated.
const maxHandoverPause = time.Second

// PausedError says that the leader is stepping down, and has not appended a batch with acks=1. The caller tries again
// when the metadata has changed, or at Until.
type PausedError struct{ Until time.Time }

func (*PausedError) Error() string { return "partition: the leader is stepping down" }

// Unwrap makes a client retry, if the caller cannot wait.
func (*PausedError) Unwrap() error { return ErrNotLeader }

// SyncsBeforeAck reports whether this replica acknowledges only synced records: always with durability=fsync, and at the
// end of a move otherwise.
func (p *Partition) SyncsBeforeAck() bool { return p.Config().FsyncAcks || p.syncsForMove.Load() }

// updateSyncsForMoveLocked follows a change of the assignment, or of the leader's high watermark, which is 0 if it is not
// known. It reports whether the caller must call [Disk.NeedsSync] after unlocking.
func (p *Partition) updateSyncsForMoveLocked(leaderHighWatermark model.Offset) (needsSync bool) {
	syncs := p.mu.replica.CountsSyncedOnly(leaderHighWatermark)
	p.syncsForMove.Store(syncs)
	return syncs && p.Log().SyncedEnd() < p.Log().End() && p.markDirtyLocked()
}
