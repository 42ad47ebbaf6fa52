package iosched

import "time"

// Linux writes dirty pages back in bursts that no scheduler of ours admits: each file that has been dirty for
// vm.dirty_expire_centisecs, all at once. Its block layer shortens the queue of such writes while reads are slow (writeback
// throttling, wbt), but it does not look at the latency of writes. A canary read makes it see what live writes suffer.

const (
	// CanaryInterval gives the kernel a read in each of its periods of measurement, which last 45 to 100 ms.
	CanaryInterval = 50 * time.Millisecond
	// kernelTarget is the read latency that the kernel tolerates on an SSD. It would not react to a shorter delay.
	kernelTarget = 2 * time.Millisecond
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

// observe learns from a live write that has just completed.
func (b *bursts) observe(now time.Time, bytes int64, took, usual time.Duration) {
	isDelayed := took > usual*time.Duration(burstFactor+bytes/Piece)+kernelTarget
	if !isDelayed || usual == 0 || remembered(b.lastUrgent, now) > 0 {
		b.slowWrites = 0
	} else if b.slowWrites++; b.slowWrites >= burstWrites {
		b.lastBurst, b.lastSign = now, now
	}
}

// noteRequest learns from a request that has just been admitted.
func (b *bursts) noteRequest(now time.Time, r *request) {
	if (r.class == Bulk || r.class == CatchUp) && r.want >= backlogBytes {
		b.lastBacklog = now
	}
}

// wantsCanary reports whether the kernel should hold its writes back for live ones. Between bursts, it must not do that at the
// expense of producers or replicas. It never may while the journal is running out of space.
func (m *machine) wantsCanary(now time.Time) bool {
	b := &m.bursts
	if m.liveFor(now) == 0 || remembered(b.lastUrgent, now) > 0 {
		return false
	}
	isExpected := now.Sub(b.lastSign).Abs() < burstMemory
	return now.Sub(b.lastBurst).Abs() < burstLength || isExpected && remembered(b.lastBacklog, now) == 0
}

// WantsCanary reports whether the disk's owner should read a block from the device every [CanaryInterval].
func (s *Scheduler) WantsCanary() bool {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.wantsCanary(now)
}

// ExpectBursts reports that many files have dirty pages, which the kernel is going to write.
func (s *Scheduler) ExpectBursts() {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.bursts.lastSign = now
}

// NoteUrgent reports that a writer may write the given bytes without waiting for its turn, because acknowledgements are about
// to depend on it.
func (s *Scheduler) NoteUrgent(allowed int64) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if allowed >= backlogBytes && allowed > s.mu.window(now) {
		s.mu.bursts.lastUrgent = now
	}
}
