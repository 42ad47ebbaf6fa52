//go:build ranked

package lockorder

//lint:file-ignore SA2001 These tests take locks only to check their order.

import (
	"strings"
	"testing"
)

type locks struct {
	disk, otherDisk Mutex[Disk]
	table           RWMutex[PartitionTable]
	log             Mutex[Log]
}

func TestLockOrderViolationsPanic(t *testing.T) {
	// f checks that do panics with a message containing the given words. If no words are given, do must not panic.
	f := func(name string, do func(*locks), words ...string) {
		t.Helper()
		t.Run(name, func(t *testing.T) { // Each case has its own goroutine, because some keep their locks.
			defer func() {
				message, _ := recover().(string)
				if (message != "") != (len(words) > 0) {
					t.Errorf("panic message %q", message)
				}
				for _, w := range words {
					if !strings.Contains(message, w) {
						t.Errorf("%q does not contain %q", message, w)
					}
				}
			}()
			do(&locks{})
		})
	}
	f("in order", func(l *locks) { l.disk.Lock(); l.table.RLock(); l.log.Lock() })
	f("one after the other", func(l *locks) { l.log.Lock(); l.log.Unlock(); l.disk.Lock(); l.disk.Unlock(); l.otherDisk.Lock() })
	f("released in any order", func(l *locks) { l.disk.Lock(); l.log.Lock(); l.disk.Unlock(); l.log.Unlock(); l.disk.Lock() })
	f("each goroutine has its own", func(l *locks) {
		l.log.Lock()
		done := make(chan struct{})
		go func() { defer close(done); l.disk.Lock() }()
		<-done
	})
	f("out of order", func(l *locks) { l.table.Lock(); l.disk.Lock() }, "Disk", "Table")
	f("out of order with one between", func(l *locks) { l.log.Lock(); l.log.Unlock(); l.table.Lock(); l.disk.Lock() }, "Disk", "Table")
	f("after a read lock", func(l *locks) { l.table.RLock(); l.disk.Lock() }, "Disk", "Table")
	f("as a reader", func(l *locks) { l.log.Lock(); l.table.RLock() }, "Log", "Table")
	f("two of a rank", func(l *locks) { l.disk.Lock(); l.otherDisk.Lock() }, "Disk")
	f("read twice", func(l *locks) { l.table.RLock(); l.table.RLock() }, "Table")
	f("released by another goroutine", func(l *locks) {
		l.disk.Lock()
		message := make(chan any)
		go func() { defer func() { message <- recover() }(); l.disk.Unlock() }()
		panic(<-message)
	}, "Disk", "did not take it")
}
