package quota

import "time"

// Usage is what one account has used of its quotas. The zero Usage has used nothing. Its times are milliseconds on any
// monotonic clock.
type Usage struct {
	rates     [Kinds]Rate
	mutations Bucket
}

// Quota is the limit that applies to a client.
type Quota struct {
	Kind   Kind
	Window Window
	// Bound is the limit per second.
	Bound float64
	// PerUser and PerClient say whether each user, and each client id, has the whole bound to itself.
	PerUser, PerClient bool
}

// Find returns the quota of a client, or false if it has none.
func (l *Limits) Find(kind Kind, w Window, user, client string) (Quota, bool) {
	bound, shared, ok := l.find(user, client)
	return Quota{kind, w, bound, shared.user != "", shared.client != ""}, ok
}

// MaxPerRequest returns the most that one request can use without certainly being throttled.
func (q Quota) MaxPerRequest() float64 {
	return q.Bound * float64(q.Window.Samples-1) * inSeconds(q.Window.length())
}

// Charge records v and returns the throttle time, which is 0 within the quota. A negative v refunds earlier usage.
func (u *Usage) Charge(q Quota, v float64, now int64) time.Duration {
	r := &u.rates[q.Kind]
	r.Record(q.Window, v, now)
	ms := r.Wait(q.Window, q.Bound, now)
	// Kafka caps these at one sample. Request time is unknown in advance, and one slow request must not block a client
	// for minutes.
	if q.Kind == Request || q.Kind == Connection {
		ms = min(ms, q.Window.length())
	}
	return time.Duration(ms) * time.Millisecond
}

// ChargeMutations takes v tokens from the bucket for controller mutations, and returns the throttle time. If strict is
// set and the bucket is overdrawn, it takes nothing and the caller must reject the operation. Otherwise the operation
// proceeds and the client is throttled afterwards.
func (u *Usage) ChargeMutations(q Quota, v float64, strict bool, now int64) (wait time.Duration, rejected bool) {
	b := &u.mutations
	if strict {
		if ms := b.Wait(q.Window, q.Bound, now); ms > 0 || b.tokens < 0 {
			return time.Duration(ms) * time.Millisecond, true
		}
		b.Take(q.Window, q.Bound, v, now)
		return 0, false
	}
	b.Take(q.Window, q.Bound, v, now)
	return time.Duration(b.Wait(q.Window, q.Bound, now)) * time.Millisecond, false
}

// WasCharged reports whether a quota of this kind has ever been charged.
func (u *Usage) WasCharged(kind Kind) bool {
	if kind == Mutation {
		return u.mutations.used
	}
	return len(u.rates[kind].samples) > 0
}
