package admission

import (
	"sync/atomic"
	"time"
)

const (
	// trialTime is how long rounds must stay slow before the turns in them are added up.
	trialTime = 200 * time.Millisecond
	// busyTime is how long a verdict lasts without a quick round. Clients may have become the cause meanwhile, and only
	// another trial shows that.
	busyTime = 20 * time.Second
)

// program tells whether the program that embeds the broker keeps the processors busy. It does if rounds stay slow although
// the queue holds the clients to a small share of the CPU. Waiting then helps no client and no heartbeat.
type program struct {
	busyUntil atomic.Int64 // In nanoseconds after the scheduler was created.

	// The trial is the latest run of slow rounds with waiting turns, and granted is the CPU time of the turns in it. The
	// scheduler's lock guards them.
	isOnTrial      bool
	trial, granted time.Duration
}

func (p *program) isBusy(at int64) bool { return at < p.busyUntil.Load() }

// observeRound records a round that has just ended.
func (p *program) observeRound(at int64, took time.Duration, hasWaiters bool, cores int) {
	switch {
	case took < lateRound:
		p.busyUntil.Store(0)
	case !hasWaiters || p.isBusy(at):
	case !p.isOnTrial: // The first round may have waited for clients that were not queued yet.
		p.isOnTrial, p.trial, p.granted = true, 0, 0
		return
	case p.trial+took < trialTime:
		p.trial += took
		return
	case p.granted < (p.trial+took)*time.Duration(cores)/2:
		p.busyUntil.Store(at + int64(busyTime))
	}
	p.isOnTrial = false
}
