package metadata

import (
	"strings"

	"github.com/barnabas-log/barnabas/wire"
)

// NodeHealthVersion is a feature that a node registers if it answers pings and knows [Demotion].
const NodeHealthVersion = "barnabas.node.health.version"

// SupportsNodeHealth reports whether all nodes have registered [NodeHealthVersion].
func (i *Image) SupportsNodeHealth() bool { return i.AllNodesSupport(NodeHealthVersion) }

// DemotionCause is why a broker is demoted. The numbers are stored in the metadata log.
type DemotionCause int8

// The causes. docs/internals/leadership.md#node-health has the evidence for each.
const (
	NotDemoted DemotionCause = iota
	// Manual means that cluster.demoted lists the broker.
	Manual
	// Recovering means that the fault has ended, and that the broker has yet to complete its healthy period. It
	// rejoins the ISRs, but does not lead yet.
	Recovering
	SlowLinks
	SlowDisk
	StallingDisk
	Unreachable
	HungDisk
)

// String returns the name of the cause in JSON and metrics.
func (c DemotionCause) String() string {
	names := [...]string{"none", "manual", "recovering", "slow-links", "slow-disk", "stalling-disk", "unreachable", "hung-disk"}
	if c < 0 || int(c) >= len(names) {
		return "unknown"
	}
	return names[c]
}

// Demotion is the controller's verdict on a running broker. A demoted broker gives up its leaderships. Unless it is
// recovering, it also leaves the ISRs that can do without it. A new incarnation starts with the zero value.
type Demotion struct {
	Cause DemotionCause
	// Evidence completes the sentence "Node 2 is degraded: ". While the broker recovers, it describes the past fault. It is
	// empty for a manual demotion.
	Evidence string
	// Count is how often the broker has been demoted for a fault without a long healthy period in between.
	Count int16
	// SinceMillis is when the cause last changed.
	SinceMillis int64
}

// IsDemoted reports whether the broker is demoted. b may be nil.
func (b *Broker) IsDemoted() bool { return b != nil && b.Demotion.Cause != NotDemoted }

// Wire returns the demotion as it is stored.
func (d Demotion) Wire() wire.RegisterBrokerRecordDemotion {
	return wire.RegisterBrokerRecordDemotion{Cause: int8(d.Cause), Evidence: d.Evidence, Count: d.Count, SinceMs: d.SinceMillis}
}

func demotionOf(m wire.RegisterBrokerRecordDemotion) Demotion {
	return Demotion{Cause: DemotionCause(m.Cause), Evidence: strings.Clone(m.Evidence), Count: m.Count, SinceMillis: m.SinceMs}
}
