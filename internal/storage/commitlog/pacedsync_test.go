package commitlog

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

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
		device := NewDevice(iosched.New(time.Now), 0, nil)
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
			_, errs := FinishAllPaced([]*PendingRecoveryPoint{m}, device.NewPacer(iosched.Background))
			done <- errs
		}()
		synctest.Wait()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reader := device.Stream(iosched.Cold)
		if _, err := reader.Next(ctx, iosched.Piece); err != nil {
			t.Errorf("a reader got no turn: %v", err)
		}
		reader.Pause()
		exhausted.Store(false)
		if errs := <-done; errs[0] != nil {
			t.Error(errs[0])
		}
	})
}
