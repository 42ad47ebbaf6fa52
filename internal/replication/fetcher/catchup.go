package fetcher

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
)

// A new replica has gigabytes to fetch. Partitions that are catching up therefore use a separate replica fetcher and
// connection, so that in-sync partitions never wait behind a large response. The schedulers of the two disks set the pace:
// the source responds when it has read the records, and the fetcher asks again as its [iosched.CatchUpPlan] says.

// catchUpRatio is how many records must be fetched for each one that is produced, or the replica might never catch up.
const catchUpRatio = 2

// recordProgress records how many records of a partition were fetched, and how many were produced meanwhile.
func (f *fetcher) recordProgress(x *partitionState, highWatermark model.Offset) {
	produced := model.Offset(0)
	if x.lastHighWatermark != model.NoOffset {
		produced = max(0, highWatermark-x.lastHighWatermark)
	}
	x.lastHighWatermark = highWatermark
	f.debt.Note(int64(x.Log().End()-x.position.End), catchUpRatio*int64(produced))
}

// paceCatchUp follows a response of a catch-up fetcher, which took the given time. A change of the assignment ends a pause.
func (f *fetcher) paceCatchUp(ctx context.Context, took time.Duration, sourceYields bool) {
	last, unsyncedBytes := iosched.CatchUpFetch{Took: took, SourceYields: sourceYields, Unsynced: len(f.duePartitions) > 0, Debt: f.debt}, int64(0)
	for _, x := range f.duePartitions {
		if x.SyncsBeforeAck() {
			last.Unsynced, unsyncedBytes = false, unsyncedBytes+x.Log().UnsyncedBytes()
		}
	}
	f.plan = f.manager.replicas.PlanCatchUp(last)
	resume := time.Now().Add(f.plan.Pause)
	for _, x := range f.duePartitions {
		// These fetches do not wait at the source, so they need no reports between them.
		x.fetchesAhead = f.acceptsUnsynced && !x.chained && unsyncedBytes < f.plan.AheadBytes
		f.syncIfPlanned(x)
	}
	if f.awaitSync(ctx); time.Until(resume) > 0 {
		f.wake.WaitOr(ctx, time.After(time.Until(resume)))
	}
}

// isSyncPlanned reports whether a partition with durability=os must be synced before it fetches more.
func (f *fetcher) isSyncPlanned(x *partitionState) bool {
	l := x.Log()
	return f.plan.SyncBytes > 0 && !x.SyncsBeforeAck() && x.Err() == nil && l.SyncedEnd() < l.End() && l.UnsyncedBytes() >= f.plan.SyncBytes
}

// syncIfPlanned queues such a partition for a sync, and reports whether it did.
func (f *fetcher) syncIfPlanned(x *partitionState) bool {
	isPlanned := f.isSyncPlanned(x)
	if isPlanned {
		x.Disk().NeedsSync(x.Partition)
	}
	return isPlanned
}
