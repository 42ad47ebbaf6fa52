package iosched

import "time"

// Producers that do not wait for a sync give the window no latency to adapt to, and they compete with other work for the
// processors rather than for the disk. Beside them, a worker therefore pauses after each piece of work.
const (
	// pauseFactor is a pause as a multiple of the work before it, and maxPause is the longest one.
	pauseFactor = 3
	maxPause    = 50 * time.Millisecond
)

func pauseAfter(worked time.Duration) time.Duration { return min(pauseFactor*worked, maxPause) }

// Debt is how far a worker has fallen behind the producers, in any unit. With a debt it does not pause, or it would never finish.
type Debt int64

// Note records work that was done, and work that the producers have made necessary meanwhile.
func (d *Debt) Note(done, added int64) { *d = max(0, *d+Debt(added-done)) }

// Pause returns how long background work pauses after a piece.
func (p Policy) Pause(worked time.Duration, debt Debt) time.Duration {
	if debt > 0 || !p.isRecent(p.lastUnsynced) || !p.uses(ruleBackgroundPauses) {
		return 0
	}
	return pauseAfter(worked)
}
