package commitlog

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestWaitForADescriptorLeavesTheDiskToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var exhausted atomic.Bool
		fs := vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
			if exhausted.Load() && o.Matches(vfs.OpOpen, "*"+timeSuffix) {
				return syscall.EMFILE
			}
			return nil
		})
		device := device.New(device.Options{Now: time.Now})
		l := mustOpen(t, fs, Options{Device: device})
		for range 10 {
			mustAppend(t, l, makeBatch(1, 16<<10, 1, 0), 0)
		}
		m, err := l.BeginRecoveryPoint(nil)
		if err != nil {
			t.Fatal(err)
		}
		exhausted.Store(true)
		done := make(chan []error)
		go func() {
			_, errs := FinishAll([]*PendingRecoveryPoint{m}, device.NewPacer(iosched.Background), nil)
			done <- errs
		}()
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reader := device.NewPacer(iosched.Cold)
		if _, err := reader.ReadTurn(ctx, iosched.Piece); err != nil {
			t.Errorf("a reader got no turn: %v", err)
		}
		reader.Pause()
		exhausted.Store(false)
		if errs := <-done; errs[0] != nil {
			t.Error(errs[0])
		}
	})
}

// pacedLog is a log with one unsynced batch, on a disk with live I/O. onWriteOut is called before each paced write.
type pacedLog struct {
	*Log
	onWriteOut func()
	// unpaced is the most bytes that a sync of the segment has found unwritten, and syncs counts those syncs.
	unpaced, syncs int64
}

func newPacedLog(t *testing.T) *pacedLog {
	p := &pacedLog{onWriteOut: func() {}}
	fs := vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		switch {
		case o.Matches(vfs.OpWriteOut, "*"+logSuffix):
			p.onWriteOut()
		case o.Matches(vfs.OpSync, "*"+logSuffix):
			s, _ := p.BeginSync()
			p.unpaced, p.syncs = max(p.unpaced, s.unwrittenBytes()), p.syncs+1
		}
		return nil
	})
	now := time.Now()
	device := device.New(device.Options{Now: func() time.Time { return now }})
	device.ObserveLive(100, time.Millisecond)
	p.Log = mustOpen(t, fs, Options{Device: device, SegmentBytes: 1 << 30})
	mustAppend(t, p.Log, makeBatch(1, 8*iosched.Piece, 1, 0), 0)
	return p
}

// A sync writes all of a file, so it must not find what was appended while the rest waited for its turns.
func TestPacedSyncPacesLaterAppendsToo(t *testing.T) {
	p := newPacedLog(t)
	p.onWriteOut = func() { mustAppend(t, p.Log, makeBatch(1, iosched.Piece/2, 1, 0), 0) }
	if err := p.SyncScheduled(iosched.Background); err != nil || p.syncs != 1 || p.unpaced >= 2*iosched.Piece {
		t.Errorf("%d syncs wrote up to %d bytes at once; error %v", p.syncs, p.unpaced, err)
	}
}

// A recovery point beside a bulk producer is overtaken by that producer's syncs, and must leave its backlog alone.
func TestOvertakenSyncWritesNothing(t *testing.T) {
	p := newPacedLog(t)
	slow, err := p.BeginSync()
	if err = errors.Join(err, p.SyncScheduled(iosched.Bulk)); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, p.Log, makeBatch(1, 8*iosched.Piece, 1, 0), 0)
	p.onWriteOut = func() { t.Error("a write that the sync does not need") }
	err = p.FinishSync(slow, FlushAll([]*PendingSync{&slow}, p.device.NewPacer(iosched.Background))[0])
	if err != nil || p.syncs != 1 || p.SyncedEnd() != 1 {
		t.Errorf("%d syncs, up to offset %d; error %v", p.syncs, p.SyncedEnd(), err)
	}
}

func TestErrorOfALaterWriteOutFailsTheSync(t *testing.T) {
	writes, failed := 0, false
	var l *Log
	fs := vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		if o.Kind != vfs.OpWriteOut || failed {
			return nil
		}
		if writes++; writes == 1 {
			mustAppend(t, l, makeBatch(1, 4*iosched.Piece, 1, 0), 0)
			return nil
		}
		failed = true
		return vfs.ErrWriteback
	})
	now := time.Now()
	device := device.New(device.Options{Now: func() time.Time { return now }})
	device.ObserveLive(100, time.Millisecond)
	l = mustOpen(t, fs, Options{Device: device, SegmentBytes: 1 << 30})
	mustAppend(t, l, makeBatch(1, 1000, 1, 0), 0)
	if err := l.SyncScheduled(iosched.Background); !failed || err == nil || l.SyncedEnd() != 0 {
		t.Errorf("synced up to offset %d; error %v", l.SyncedEnd(), err)
	}
}
