//go:build !race

package rawsocket

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// alarmDelay is how long the monitor may sleep after a raw call.
	alarmDelay = 20 * time.Millisecond
	// callsPerAlarm is how many calls within alarmDelay are worth a timer. A quiet node sets none.
	callsPerAlarm = 8
)

// alarm keeps the runtime's monitor from sleeping through long work. Only the monitor interrupts a goroutine, and polls the
// network in its place, so one expensive request would stall all other connections. It sleeps until the next ordinary system
// call or the next timer. Raw calls are therefore allowed only while a timer is about to fire.
type alarm struct {
	isSet atomic.Bool

	mu    sync.Mutex
	since time.Time
	calls int // The ordinary calls since then.
}

var monitorAlarm alarm

// allowsRawCall is asked before each call. The one that sets the timer is ordinary, so that the monitor wakes and sees it.
func (a *alarm) allowsRawCall() bool {
	if a.isSet.Load() {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.since) >= alarmDelay {
		a.since, a.calls = time.Now(), 0
	}
	if a.calls++; a.calls == callsPerAlarm {
		a.isSet.Store(true)
		time.AfterFunc(alarmDelay, func() { a.isSet.Store(false) })
	}
	return false
}
