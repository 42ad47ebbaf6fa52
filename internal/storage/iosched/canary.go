package iosched

import (
	"cmp"
	"time"
)

// Linux writes dirty pages back in bursts that no scheduler of ours admits: each file that has been dirty for
// vm.dirty_expire_centisecs, all at once. Its block layer shortens the queue of such writes while reads are slow (writeback
// throttling, wbt), but it does not look at the latency of writes. A canary read makes it see what live writes suffer.

const (
	// CanaryInterval gives the kernel a read in each of its periods of measurement, which last 45 to 100 ms.
	CanaryInterval = 50 * time.Millisecond
	// defaultTarget is the read latency that the kernel tolerates on an SSD.
	defaultTarget = 2 * time.Millisecond
	// burstWrites consecutive live writes must take burstFactor times as long as usual. One alone may have waited for the processor.
	burstWrites = 2
	burstFactor = 4
	// burstLength is how long a burst is taken to last. burstMemory is how long the next one is expected, because the kernel
	// needs a few tenths of a second to react.
	burstLength = 5 * time.Second
	burstMemory = 5 * time.Minute
	// backlogBytes is the size from which a request shows that its writer is limited by the disk.
	backlogBytes = MaxWindow / 4
)

// bursts decides when the disk needs canary reads. They are not always on, because on a disk that never meets the kernel's
// target, they limit all buffered writes to one at a time.
type bursts struct {
	slowWrites int
	// lastSign is the time of the last burst, or of another reason to expect one.
	lastBurst, lastSign     time.Time
	lastBacklog, lastUrgent time.Time
}

// observeBurst learns from a live write. The kernel would not react to a delay below its target.
func (p *Policy) observeBurst(bytes int64, took time.Duration) {
	b, usual := &p.bursts, p.window.usualLatency
	isDelayed := took > usual*time.Duration(burstFactor+bytes/Piece)+cmp.Or(p.WritebackTarget, defaultTarget)
	if !isDelayed || usual == 0 || p.isRecent(b.lastUrgent) {
		b.slowWrites = 0
	} else if b.slowWrites++; b.slowWrites >= burstWrites && p.uses(ruleCanaryInBursts) {
		b.lastBurst, b.lastSign = p.now, p.now
	}
}

// WantsCanary reports whether to read a block from the device every [CanaryInterval], so that the kernel holds its writes back
// for live ones. Between bursts, it must not do that at the expense of producers or replicas. It never may while the journal
// is running out of space.
func (p Policy) WantsCanary() bool {
	b, spares := &p.bursts, p.uses(ruleCanarySparesWriters)
	if !p.isLive() || p.WritebackTarget < 0 || spares && p.isRecent(b.lastUrgent) {
		return false
	}
	return p.since(b.lastBurst) < burstLength || p.since(b.lastSign) < burstMemory && !(spares && p.isRecent(b.lastBacklog))
}

// ObserveGrownLogs must be called every second. It reports whether to write out each of those logs that has a piece, which
// leaves the kernel little to write. A fast disk needs nothing, because its bursts are short.
func (p *Policy) ObserveGrownLogs(logs int) (writesOut bool) {
	if !p.isLive() || p.isFast() {
		return false
	}
	if logs > fewLogs && p.uses(ruleCanaryForManyLogs) { // Their pages expire before their recovery points are due.
		p.bursts.lastSign = p.now
	}
	return p.uses(ruleWriteOut)
}

// WriteOutClass returns the class in which a log is written out. Nothing else paces the producers of a log that is not synced
// on append, so the writes must keep up with them.
func WriteOutClass(syncedOnAppend bool) Class {
	if syncedOnAppend {
		return Background
	}
	return Bulk
}
