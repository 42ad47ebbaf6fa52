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

func (k *kernelWriteback) startWriteOutIfWanted() {
	logs, isWanted := k.disk.recoveryPoints.grownCount(), false
	k.disk.device.Update(func(p *iosched.Policy) { isWanted = p.ObserveGrownLogs(logs) })
	if isWanted && k.writing.CompareAndSwap(false, true) {
		k.disk.start(k.writeOutLogs)
	}
}

// writeOutLogs hands the unsynced data of all logs to the disk, in turns.
func (k *kernelWriteback) writeOutLogs(ctx context.Context) {
	defer k.writing.Store(false)
	d := k.disk
	d.recoveryPoints.EachGrown(func(p Partition, x Description) {
		if ctx.Err() != nil || d.owner.Failure() != nil || d.flusher.isInLane(p) {
			return
		}
		pacer := d.device.NewPacer(iosched.WriteOutClass(x.SyncedOnAppend))
		err := p.Log().WriteOut(pacer)
		if pacer.Pause(); !errors.Is(err, commitlog.ErrClosed) {
			d.owner.CheckError(err)
		}
	})
}

// startCanaryIfWanted is called after each live write.
func (k *kernelWriteback) startCanaryIfWanted() {
	if !k.reading.Load() && k.disk.device.Policy().WantsCanary() && k.reading.CompareAndSwap(false, true) {
		k.disk.start(k.readCanaries)
	}
}

func (k *kernelWriteback) readCanaries(ctx context.Context) {
	defer k.reading.Store(false)
	for d := k.disk; ctx.Err() == nil && d.owner.Failure() == nil && d.device.Policy().WantsCanary(); {
		d.dir.ReadFromDevice()
		backoff.Sleep(ctx, iosched.CanaryInterval)
	}
}
