package quota

import "math"

// Bucket is Kafka's token bucket (KIP-599). It refills at the quota's rate, up to the quota for a whole window, and
// one request may overdraw it. A [Rate] counts a burst until its sample expires, whereas a Bucket recovers from it
// gradually. The zero Bucket is full.
type Bucket struct {
	tokens float64
	last   int64
	used   bool
}

// Tokens returns what is left; it is negative when overdrawn.
func (b *Bucket) Tokens(w Window, bound float64, now int64) float64 {
	burst := float64(w.Samples) * inSeconds(w.length()) * bound
	if !b.used {
		b.tokens, b.used = burst, true
	} else {
		b.tokens = math.Min(burst, b.tokens+bound*inSeconds(now-b.last))
	}
	b.last = now
	return b.tokens
}

// inSeconds converts milliseconds to seconds. Convert before multiplying, as Kafka does; otherwise rounding would
// change throttle times by a millisecond.
func inSeconds(ms int64) float64 { return float64(ms) / 1000 }

// Take takes v tokens, which may overdraw the bucket.
func (b *Bucket) Take(w Window, bound, v float64, now int64) {
	b.tokens = b.Tokens(w, bound, now) - v
}

// Wait returns the milliseconds until an overdrawn bucket has refilled to zero.
func (b *Bucket) Wait(w Window, bound float64, now int64) int64 {
	if t := b.Tokens(w, bound, now); t < 0 {
		return round(-t / bound * 1000)
	}
	return 0
}
