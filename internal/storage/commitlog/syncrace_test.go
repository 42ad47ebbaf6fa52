package commitlog

import (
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

// The kernel reports a write error to only one of the syncs on a descriptor. If background work receives it, the
// flusher's sync must fail too, even though its own system call succeeds and returns first.
func TestWriteErrorReachesOverlappingSync(t *testing.T) {
	for _, failing := range []vfs.OpKind{vfs.OpSync, vfs.OpWriteOut} {
		synctest.Test(t, func(t *testing.T) {
			var armed atomic.Bool
			l := mustOpen(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
				if o.Matches(failing, "*.log") && armed.Swap(false) {
					time.Sleep(time.Second)
					return syscall.EIO
				}
				return nil
			}), Options{})
			for range 20 {
				mustAppend(t, l, makeBatch(1, iosched.Piece/10, 1, 1), 0)
			}
			armed.Store(true)
			background := make(chan error, 1)
			go func() {
				s, _ := l.BeginSync()
				background <- l.FinishSync(s, FlushAll([]*PendingSync{&s}, &device.Pacer{})[0])
			}()
			synctest.Wait()
			if err := l.Sync(); !errors.Is(err, syscall.EIO) || l.SyncedEnd() != 0 {
				t.Errorf("after a failed %s, the other sync returned %v and reached offset %d", failing, err, l.SyncedEnd())
			}
			if err := <-background; !errors.Is(err, syscall.EIO) {
				t.Errorf("the failed %s returned %v", failing, err)
			}
		})
	}
}
