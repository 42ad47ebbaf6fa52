package config

import (
	"slices"
	"strings"
	"time"
)

// AutoTopicDefaults returns num.partitions and default.replication.factor for a topic that this broker creates
// automatically. As in Kafka, a value that is not set here is -1, which leaves it to the controller.
func (b *Broker) AutoTopicDefaults() (partitions int32, replicationFactor int16) {
	return int32(b.intIfGiven("num.partitions")), int16(b.intIfGiven("default.replication.factor"))
}

// SetsAny reports whether a static setting begins with a prefix.
func (b *Broker) SetsAny(prefix string) bool {
	return slices.ContainsFunc(sortedKeys(b.static), func(name string) bool { return strings.HasPrefix(name, prefix) })
}

// ControlledShutdown is controlled.shutdown.enable.
func (b *Broker) ControlledShutdown() bool { return b.bool("controlled.shutdown.enable") }

// RequestTimeout is request.timeout.ms, or its default if the value is not positive.
func (b *Broker) RequestTimeout() time.Duration {
	if d := b.millis("request.timeout.ms"); d > 0 {
		return d
	}
	return 30 * time.Second
}

// TokenExpiryCheck is delegation.token.expiry.check.interval.ms.
func (b *Broker) TokenExpiryCheck() time.Duration {
	return b.millis("delegation.token.expiry.check.interval.ms")
}

// AllCordoned reports whether cordoned.log.dirs covers every log directory.
func (b *Broker) AllCordoned() bool {
	return !slices.ContainsFunc(b.LogDirs, func(dir string) bool { return !slices.Contains(b.Disks.Cordoned, dir) })
}
