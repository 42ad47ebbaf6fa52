package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

// foreignBacklog is that of a process in which other work makes every round late, until a time.
type foreignBacklog struct{ until time.Time }

func (foreignBacklog) Runnable() int { return longBacklog }

func (b foreignBacklog) Drain() { time.Sleep(min(lateRound, time.Until(b.until))) }

func TestCloseDoesNotWaitForABusyProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := foreignBacklog{time.Now().Add(100 * lateRound)}
		s := New(b)
		s.mu.Lock()
		s.startDispatcherLocked()
		s.mu.Unlock()
		if s.Close(); !time.Now().Before(b.until) {
			t.Error("Close waited until the process was idle")
		}
	})
}
