package disk

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// kernelWriteback keeps the kernel's own writeback, which comes in bursts, from delaying a disk's live writes. It leaves the
// kernel less than a piece of each log, and makes it write those slowly. Each of the two tasks has a goroutine only while it has work.
type kernelWriteback struct {
	disk             *Disk
	writing, reading atomic.Bool
}

// GrownLog is a log with data above its recovery point.
type GrownLog struct {
	Log   *commitlog.Log
	State *LogState
	// SyncedOnAppend is set if producers wait for the log's syncs.
	SyncedOnAppend bool
}

// ForestallKernelWriteback must be called every second. A fast disk needs nothing, because its bursts are short. pagesExpire
// says that so many logs have grown that some are not synced before the kernel writes them. eachGrown is called in another goroutine.
func (d *Disk) ForestallKernelWriteback(pagesExpire bool, eachGrown func(do func(GrownLog))) {
	if !d.hasLiveIO() || d.IsFast() {
		return
	}
	if pagesExpire {
		d.device.ExpectBursts()
	}
	if k := &d.kernelWriteback; k.writing.CompareAndSwap(false, true) {
		d.start(func(ctx context.Context) { k.writeOutLogs(ctx, eachGrown) })
	}
}

// writeOutLogs hands the unsynced data of all logs to the disk, as the scheduler admits it.
func (k *kernelWriteback) writeOutLogs(ctx context.Context, eachGrown func(do func(GrownLog))) {
	defer k.writing.Store(false)
	d := k.disk
	eachGrown(func(x GrownLog) {
		if ctx.Err() != nil || d.owner.Failure() != nil || d.flusher.hasBulkProducer(x.State) {
			return
		}
		class := iosched.Background
		if !x.SyncedOnAppend { // Nothing else paces these producers, so the writes must keep up with them.
			class = iosched.Bulk
		}
		pacer := d.device.NewPacer(class)
		err := x.Log.WriteOut(pacer)
		if pacer.Pause(); !errors.Is(err, commitlog.ErrClosed) {
			d.owner.CheckError(err)
		}
	})
}

// startCanaryIfWanted is called after each live write.
func (k *kernelWriteback) startCanaryIfWanted() {
	if !k.reading.Load() && k.disk.device.WantsCanary() && k.reading.CompareAndSwap(false, true) {
		k.disk.start(k.readCanaries)
	}
}

func (k *kernelWriteback) readCanaries(ctx context.Context) {
	defer k.reading.Store(false)
	for d := k.disk; ctx.Err() == nil && d.owner.Failure() == nil && d.device.WantsCanary(); {
		d.dir.ReadFromDevice()
		backoff.Sleep(ctx, iosched.CanaryInterval)
	}
}
