package replicas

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
	disk             *disk
	writing, reading atomic.Bool
}

// forestall is called every second. A fast disk needs nothing, because its bursts are short.
func (k *kernelWriteback) forestall() error {
	d := k.disk
	if !d.hasLiveIO() || d.journal.speed.isFast() {
		return nil
	}
	if d.recoveryPoints.grownCount() > maxFrequentRecoveryPoints { // Fewer logs are synced before their pages expire.
		d.device.ExpectBursts()
	}
	if k.writing.CompareAndSwap(false, true) {
		d.owner.tasks.start(k.writeOutLogs)
	}
	return nil
}

// writeOutLogs hands the unsynced data of all logs to the disk, as the scheduler admits it.
func (k *kernelWriteback) writeOutLogs(ctx context.Context) {
	defer k.writing.Store(false)
	d := k.disk
	d.recoveryPoints.eachGrown(func(x *replica) {
		if ctx.Err() != nil || d.failure() != nil || d.flusher.hasBulkProducer(x) {
			return
		}
		class := iosched.Background
		if !x.Config().FsyncAcks { // Nothing else paces these producers, so the writes must keep up with them.
			class = iosched.Bulk
		}
		pacer := d.device.NewPacer(class)
		err := x.Log().WriteOut(pacer)
		if pacer.Pause(); !errors.Is(err, commitlog.ErrClosed) {
			d.checkDiskError(err)
		}
	})
}

// startCanaryIfWanted is called after each live write.
func (k *kernelWriteback) startCanaryIfWanted() {
	if !k.reading.Load() && k.disk.device.WantsCanary() && k.reading.CompareAndSwap(false, true) {
		k.disk.owner.tasks.start(k.readCanaries)
	}
}

func (k *kernelWriteback) readCanaries(ctx context.Context) {
	defer k.reading.Store(false)
	for d := k.disk; ctx.Err() == nil && d.failure() == nil && d.device.WantsCanary(); {
		d.dir.ReadFromDevice()
		backoff.Sleep(ctx, iosched.CanaryInterval)
	}
}
