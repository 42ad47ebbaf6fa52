//go:build ranked

package lockorder

import (
	"strings"
	"testing"
)

type locks struct {
	disk, otherDisk Mutex[Disk]
	table           RWMutex[Table]
	log             Mutex[Log]
}

func TestOrder(t *testing.T) {
	// f holds do to what panics with these words, or does not if there are none.
	f := func(name string, do func(*locks), words ...string) {
		t.Helper()
		t.Run(name, func(t *testing.T) { // In a goroutine of its own: some keep their locks.
			defer func() {
				said, _ := recover().(string)
				if (said != "") != (len(words) > 0) {
					t.Errorf("said %q", said)
				}
				for _, w := range words {
					if !strings.Contains(said, w) {
						t.Errorf("%q does not say %q", said, w)
					}
				}
			}()
			do(&locks{})
		})
	}
	f("in order", func(l *locks) { l.disk.Lock(); l.table.RLock(); l.log.Lock() })
	f("one after the other", func(l *locks) { l.log.Lock(); l.log.Unlock(); l.disk.Lock(); l.disk.Unlock(); l.otherDisk.Lock() })
	f("given back in any order", func(l *locks) { l.disk.Lock(); l.log.Lock(); l.disk.Unlock(); l.log.Unlock(); l.disk.Lock() })
	f("each goroutine has its own", func(l *locks) {
		l.log.Lock()
		done := make(chan struct{})
		go func() { defer close(done); l.disk.Lock() }()
		<-done
	})
	f("out of order", func(l *locks) { l.table.Lock(); l.disk.Lock() }, "Disk", "Table")
	f("out of order with one between", func(l *locks) { l.log.Lock(); l.log.Unlock(); l.table.Lock(); l.disk.Lock() }, "Disk", "Table")
	f("behind a reader", func(l *locks) { l.table.RLock(); l.disk.Lock() }, "Disk", "Table")
	f("as a reader", func(l *locks) { l.log.Lock(); l.table.RLock() }, "Log", "Table")
	f("two of a rank", func(l *locks) { l.disk.Lock(); l.otherDisk.Lock() }, "Disk")
	f("read twice", func(l *locks) { l.table.RLock(); l.table.RLock() }, "Table")
	f("given back by another", func(l *locks) {
		l.disk.Lock()
		said := make(chan any)
		go func() { defer func() { said <- recover() }(); l.disk.Unlock() }()
		panic(<-said)
	}, "Disk", "did not take it")
}
