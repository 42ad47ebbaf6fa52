package fetcher

import (
	"context"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// A new replica has gigabytes to fetch. Partitions that are catching up therefore use a separate replica fetcher and
// connection, so that in-sync partitions never wait behind a large response. The schedulers of the two disks set the pace:
// the source responds when it has read the records, and the fetcher asks again when they are written.

const (
	// busyFetchBytes is the size of a catch-up fetch while this broker or the source has live I/O. A larger response could hold
	// a few records of each of many partitions, which would all go to the journal at once.
	busyFetchBytes = 1 << 20
	// catchUpSyncBytes is how much a replica with durability=os fetches between two syncs while it catches up beside live I/O.
	// The kernel would otherwise write it all in bursts.
	catchUpSyncBytes = iosched.MaxWindow
)

// fetchBytes returns the size of the next fetch, at most allowed.
func (f *fetcher) fetchBytes(allowed int) int {
	if f.catchUp && f.besideLiveIO {
		return min(allowed, busyFetchBytes)
	}
	return allowed
}

// paceCatchUp follows a response of a catch-up fetcher. sourceIsBusy says that the source has live I/O.
func (f *fetcher) paceCatchUp(ctx context.Context, sourceIsBusy bool) {
	isBusy := f.manager.replicas.YieldTime() > 0
	f.besideLiveIO = isBusy || sourceIsBusy
	if isBusy {
		f.syncCatchUp(ctx)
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
