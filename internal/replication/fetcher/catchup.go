package fetcher

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
)

// A new replica has gigabytes to fetch. Partitions that are catching up therefore use a separate replica fetcher and
// connection, so that in-sync partitions never wait behind a large response. The schedulers of the two disks set the pace:
// the source responds when it has read the records, and the fetcher asks again when they are written. Replicas with
// durability=os wait for no write, so their fetcher pauses instead while either broker has producers.

const (
	// busyFetchBytes is the size of a catch-up fetch while this broker or the source has live I/O. A larger response could hold
	// a few records of each of many partitions, which would all go to the journal at once.
	busyFetchBytes = 1 << 20
	// yieldFetchBytes is the size of a fetch between two pauses. Copying it takes about as long as a produce request.
	yieldFetchBytes = 256 << 10
	// catchUpRatio is how many records must be fetched for each one that is produced, or the replica might never catch up.
	catchUpRatio = 2
	// catchUpSyncBytes is how much a replica with durability=os fetches between two syncs while it catches up beside live I/O.
	// The kernel would otherwise write it all in bursts.
	catchUpSyncBytes = iosched.MaxWindow
)

// fetchBytes returns the size of the next fetch, at most allowed.
func (f *fetcher) fetchBytes(allowed int) int {
	switch {
	case f.yields && !f.yielder.IsBehind():
		return min(allowed, yieldFetchBytes)
	case f.besideLiveIO:
		return min(allowed, busyFetchBytes)
	}
	return allowed
}

// recordProgress records how many records of a partition were fetched, and how many were produced meanwhile.
func (f *fetcher) recordProgress(x *partitionState, highWatermark model.Offset) {
	produced := model.Offset(0)
	if x.lastHighWatermark != model.NoOffset {
		produced = max(0, highWatermark-x.lastHighWatermark)
	}
	x.lastHighWatermark = highWatermark
	f.yielder.Note(int64(x.Log().End()-x.position.End), catchUpRatio*int64(produced))
}

// paceCatchUp follows a response of a catch-up fetcher, which took the given time. sourceIsBusy says that the source has
// live I/O. A change of the assignment ends a pause.
func (f *fetcher) paceCatchUp(ctx context.Context, took time.Duration, sourceIsBusy bool) {
	isBusy := f.manager.replicas.YieldTime() > 0
	f.besideLiveIO = isBusy || sourceIsBusy
	hasSynced := slices.ContainsFunc(f.duePartitions, func(x *partitionState) bool { return x.Config().FsyncAcks })
	f.yields = f.besideLiveIO && len(f.duePartitions) > 0 && !hasSynced
	began := time.Now()
	if isBusy {
		f.syncCatchUp(ctx)
	}
	if rest := f.yielder.Pause(took) - time.Since(began); f.yields && rest > 0 {
		select {
		case <-time.After(rest):
		case <-f.wake:
		case <-ctx.Done():
		}
	}
}

// syncCatchUp syncs the partitions with durability=os that have fetched enough. As in awaitSync, a disk that takes too long
// delays only its own partitions: they back off until their syncs end.
func (f *fetcher) syncCatchUp(ctx context.Context) {
	var started []chan struct{}
	for _, x := range f.duePartitions {
		if x.Config().FsyncAcks || x.syncing.Load() || x.Log().UnsyncedBytes() < catchUpSyncBytes {
			continue
		}
		done := make(chan struct{})
		started = append(started, done)
		x.syncing.Store(true)
		f.manager.opts.Go(func(context.Context) {
			f.manager.replicas.SyncCatchUp(x.Partition)
			x.syncing.Store(false)
			close(done)
		})
	}
	if len(started) == 0 {
		return
	}
	timeout, cancel := context.WithTimeout(ctx, max(f.manager.opts.Config().Cluster.Fetch.Wait, initialBackoff))
	defer cancel()
	for _, done := range started {
		select {
		case <-done:
		case <-timeout.Done():
		}
	}
}
