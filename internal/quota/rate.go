package quota

import (
	"math"
	"time"
)

// Window is the number and length of the samples over which usage is measured (Kafka's quota.window.num and
// quota.window.size.seconds).
type Window struct {
	Samples int
	Length  time.Duration
}

// length returns the length of a sample in milliseconds, at least 1.
func (w Window) length() int64 { return max(w.Length.Milliseconds(), 1) }

// span returns how many milliseconds after its last update a sample expires.
func (w Window) span() int64 { return int64(w.Samples) * w.length() }

// Rate measures usage per second, like Kafka's Rate over a WindowedSum. Times are in milliseconds on any monotonic
// clock. The zero Rate has no samples.
type Rate struct {
	samples []sample // At most Window.Samples+1, because the oldest sample may be partly outside the window.
	current int
}

type sample struct {
	start, last int64
	sum         float64
}

// Record adds usage. A negative value refunds earlier usage.
func (r *Rate) Record(w Window, v float64, now int64) {
	s := r.at(now)
	if now-s.start >= w.length() {
		s = r.advance(w, now)
	}
	s.sum += v
	s.last = now
}

// at returns the current sample.
func (r *Rate) at(now int64) *sample {
	if len(r.samples) == 0 {
		r.samples = append(r.samples, sample{start: now, last: now})
	}
	return &r.samples[r.current]
}

// advance starts the next sample, replacing the oldest one if the window is full.
func (r *Rate) advance(w Window, now int64) *sample {
	r.current = (r.current + 1) % (w.Samples + 1)
	if r.current == len(r.samples) {
		r.samples = append(r.samples, sample{})
	}
	r.samples[r.current] = sample{start: now, last: now}
	return &r.samples[r.current]
}

// Measure returns the use per second.
func (r *Rate) Measure(w Window, now int64) float64 {
	elapsed := r.elapsed(w, now)
	sum := 0.0
	for i := range r.samples {
		sum += r.samples[i].sum
	}
	return sum / inSeconds(elapsed)
}

// elapsed returns the milliseconds that the samples span. For a new Rate, the result is padded to the window's
// length minus one sample. Otherwise the first request would look like a burst.
func (r *Rate) elapsed(w Window, now int64) int64 {
	r.at(now)
	oldest := int64(math.MaxInt64)
	for i := range r.samples {
		s := &r.samples[i]
		if now-s.last >= w.span() {
			*s = sample{start: now, last: now}
		}
		oldest = min(oldest, s.start)
	}
	total := now - oldest
	if missing := int64(w.Samples-1) - total/w.length(); missing > 0 {
		total += missing * w.length()
	}
	return max(total, 1)
}

// Wait returns how many idle milliseconds it takes for the rate to fall to bound, or 0 if the rate is within bound.
func (r *Rate) Wait(w Window, bound float64, now int64) int64 {
	rate := r.Measure(w, now)
	if rate <= bound {
		return 0
	}
	return round((rate - bound) / bound * float64(r.elapsed(w, now)))
}

// round is Java's Math.round, capped at the maximum throttle time.
func round(ms float64) int64 {
	return int64(math.Min(math.Floor(ms+0.5), math.MaxInt32))
}
