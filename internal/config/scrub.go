package config

import "time"

// Scrub configures the background verification of logs.
type Scrub struct {
	// BytesPerSecond limits the reads of the whole node; 0 turns the periodic passes off (log.scrub.bytes.per.second).
	BytesPerSecond int64
	// Interval is the minimum time between the starts of two passes (log.scrub.interval.ms).
	Interval time.Duration
}

func (b *Broker) fillScrub() {
	b.Scrub = Scrub{BytesPerSecond: b.int("log.scrub.bytes.per.second"), Interval: Millis(b.int("log.scrub.interval.ms"))}
}
