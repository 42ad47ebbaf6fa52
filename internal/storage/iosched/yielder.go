package iosched

import "time"

const (
	// pauseFactor is a pause as a multiple of the work before it, and maxPause is the longest one.
	pauseFactor = 3
	maxPause    = 50 * time.Millisecond
)

// Yielder paces one worker beside producers that do not wait for a sync. They give the window no latency to adapt to, and they
// compete with the worker for the processors rather than for the disk. The worker therefore pauses after each piece of work,
// unless it is falling behind the producers. The zero value is ready for use.
type Yielder struct {
	// owed is how much work must be done before the next pause.
	owed int64
}

// Note records work that was done, and work that the producers have made necessary meanwhile, in any one unit.
func (y *Yielder) Note(done, added int64) { y.owed = max(0, y.owed+added-done) }

// IsBehind reports whether the worker must not pause, or it would never finish.
func (y *Yielder) IsBehind() bool { return y.owed > 0 }

// Pause returns how long to pause beside such producers after a piece of work.
func (y *Yielder) Pause(worked time.Duration) time.Duration {
	if y.IsBehind() {
		return 0
	}
	return min(pauseFactor*worked, maxPause)
}
