package config

import (
	"math"
	"strconv"
	"strings"
)

// Throttle holds the replication quotas for followers that are catching up, in bytes per second (KIP-73).
type Throttle struct{ Leader, Follower int64 }

// Unlimited is the rate that disables throttling.
const Unlimited = math.MaxInt64

// IsThrottled reports whether a list of *.replication.throttled.replicas names a partition's replica on a node.
func IsThrottled(list string, partition, node int32) bool {
	if list == "" || list == "*" {
		return list == "*"
	}
	want := strconv.Itoa(int(partition)) + ":" + strconv.Itoa(int(node))
	for pair := range strings.SplitSeq(list, ",") {
		if pair == want {
			return true
		}
	}
	return false
}
