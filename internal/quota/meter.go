package quota

import (
	"math"
	"time"
)

// Meter tracks one kind of usage per client and computes throttle times.
type Meter struct {
	kind   Kind
	window Window
	start  time.Time
	limits Limits
	rates  accounts[Rate]
}

// NewMeter returns a meter without quotas.
func NewMeter(kind Kind, w Window, now time.Time) *Meter {
	return &Meter{kind: kind, window: w, start: now}
}

// millis returns the milliseconds from start to now. It is monotonic, even if the wall clock goes back.
func millis(start, now time.Time) int64 { return now.Sub(start).Milliseconds() }

// SetLimits replaces the limits. The usage recorded so far is kept.
func (m *Meter) SetLimits(l Limits) { m.limits = l }

// Charge records v for a client and returns its throttle time, which is 0 if it is within its quota or has none.
func (m *Meter) Charge(now time.Time, user, client string, v float64) time.Duration {
	bound, who, ok := m.limits.find(user, client)
	if !ok {
		return 0
	}
	at := millis(m.start, now)
	r := m.rates.get(who, at)
	r.Record(m.window, v, at)
	return m.wait(r.Wait(m.window, bound, at))
}

// wait caps the throttle time of request and connection quotas at one sample, as Kafka does. Request time is
// unknown in advance, and one slow request must not block a client for minutes.
func (m *Meter) wait(ms int64) time.Duration {
	if m.kind == Request || m.kind == Connection {
		ms = min(ms, m.window.length())
	}
	return time.Duration(ms) * time.Millisecond
}

// Record records v without checking the quota. The next Charge checks it.
func (m *Meter) Record(now time.Time, user, client string, v float64) {
	if _, who, ok := m.limits.find(user, client); ok {
		at := millis(m.start, now)
		m.rates.get(who, at).Record(m.window, v, at)
	}
}

// MaxPerRequest returns the most that one request can use without certainly being throttled, or false if the client has
// no quota.
func (m *Meter) MaxPerRequest(user, client string) (float64, bool) {
	bound, _, ok := m.limits.find(user, client)
	if !ok {
		return math.MaxFloat64, false
	}
	return bound * float64(m.window.Samples-1) * inSeconds(m.window.length()), true
}

// Rate returns a client's current rate, or 0 if the client has no quota.
func (m *Meter) Rate(now time.Time, user, client string) float64 {
	if _, who, ok := m.limits.find(user, client); ok {
		if r := m.rates.find(who); r != nil {
			return r.Measure(m.window, millis(m.start, now))
		}
	}
	return 0
}

// Clients returns the number of tracked clients.
func (m *Meter) Clients() int { return m.rates.len() }

// Mutations is the meter for controller mutations. It uses token buckets.
type Mutations struct {
	window  Window
	start   time.Time
	limits  Limits
	buckets accounts[Bucket]
}

// NewMutations returns a meter without quotas.
func NewMutations(w Window, now time.Time) *Mutations { return &Mutations{window: w, start: now} }

// SetLimits replaces the limits. The usage recorded so far is kept.
func (m *Mutations) SetLimits(l Limits) { m.limits = l }

// Charge takes v tokens from a client's bucket and returns its throttle time. If strict is set and the bucket is
// overdrawn, it takes nothing and the caller must reject the operation. Otherwise the operation proceeds and the
// client is throttled afterwards.
func (m *Mutations) Charge(now time.Time, user, client string, v float64, strict bool) (wait time.Duration, refused bool) {
	bound, who, ok := m.limits.find(user, client)
	if !ok {
		return 0, false
	}
	at := millis(m.start, now)
	b := m.buckets.get(who, at)
	if strict {
		if ms := b.Wait(m.window, bound, at); ms > 0 || b.tokens < 0 {
			return time.Duration(ms) * time.Millisecond, true
		}
		b.Take(m.window, bound, v, at)
		return 0, false
	}
	b.Take(m.window, bound, v, at)
	return time.Duration(b.Wait(m.window, bound, at)) * time.Millisecond, false
}

// Clients returns the number of tracked clients.
func (m *Mutations) Clients() int { return m.buckets.len() }
