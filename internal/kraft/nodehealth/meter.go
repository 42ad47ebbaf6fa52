package nodehealth

import "time"

const (
	// SlowSync is the latency from which a sync is slow. A hard disk stays below it.
	SlowSync = 50 * time.Millisecond
	// slowPing is by how much a slow ping exceeds its link's usual time, at least.
	slowPing = 100 * time.Millisecond
	// BusyLoad is the load on a broker's disks, in bytes a second, that may be enough to slow them down. It is a quarter of
	// what the cheapest cloud volumes offer.
	BusyLoad = 32 << 20
	// StallMemory is for how long a stall of a disk counts.
	StallMemory = 30 * time.Second
	// maxStep limits what one measurement adds to [Meter.SlowFor], so that one pause is no lasting slowness.
	maxStep = 750 * time.Millisecond
)

// RecentCPUDelay adds a broker's latest wait for a CPU to the value that it reports. The value fades more slowly than a
// [Meter] forgets the latencies that the waits have caused.
func RecentCPUDelay(recent, latest time.Duration) time.Duration { return max(latest, recent*15/16) }

// Meter summarizes the latencies that a broker measures of a disk or a link. Brokers report this summary, so a new
// controller has the evidence with their first pings. The zero value has no measurements.
type Meter struct {
	recent  [5]time.Duration
	count   int
	at      time.Time
	best    time.Duration
	slowFor time.Duration
}

// AddSync records a sync that has just ended.
func (m *Meter) AddSync(took time.Duration, now time.Time) { m.add(took, took >= SlowSync, now) }

// AddPing records a ping that has just been answered.
func (m *Meter) AddPing(took time.Duration, now time.Time) {
	if m.count == 0 || took < m.best {
		m.best = took
	}
	m.add(took, took-m.best >= max(m.best, slowPing), now)
}

func (m *Meter) add(took time.Duration, isSlow bool, now time.Time) {
	step := min(now.Sub(m.at), maxStep)
	switch {
	case !isSlow:
		m.slowFor = max(0, min(m.slowFor-2*step, m.slowFor*3/4))
	case m.slowFor == 0:
		m.slowFor = min(took, step)
	default:
		m.slowFor = min(m.slowFor+step, 2*lastingWhenBusy)
	}
	m.recent[m.count%len(m.recent)], m.at = took, now
	m.count++
}

// Latency returns the median of the latest measurements. It is at least a microsecond, or 0 if there are none.
func (m *Meter) Latency() time.Duration {
	if m.count == 0 {
		return 0
	}
	all := m.recent
	return max(median(all[:min(m.count, len(all))]), time.Microsecond)
}

// SlowFor returns for how long most measurements have been slow.
func (m *Meter) SlowFor() time.Duration { return m.slowFor }

// CountStalls returns how many stalls of a disk to report, given their ends within [StallMemory] in order. They count as one
// while the next is overdue, so that a disk that has stopped stalling returns to the ISRs, and another stall is a relapse.
func CountStalls(ends []time.Time, now time.Time) int {
	for i := 1; i < len(ends); i++ {
		if now.Sub(ends[len(ends)-1]) <= ends[i].Sub(ends[i-1]) {
			return len(ends)
		}
	}
	return min(len(ends), 1)
}
