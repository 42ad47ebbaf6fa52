// Package nodehealth decides which brokers are down and which are degraded, from their own reports and from what other
// brokers observe. docs/internals/leadership.md#node-health has the rules. Package controller turns the verdicts into metadata records.
//
//	healthy ──crash, silence──▶ down ──heartbeat──▶ healthy
//	healthy ──fault──▶ degraded ──the fault ends──▶ recovering ──healthy period──▶ healthy
package nodehealth

import (
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Options configure a [Judge].
type Options struct {
	// Self is the active controller.
	Self                              model.NodeID
	SessionTimeout, HeartbeatInterval time.Duration
}

// Judge is the state machine. It lasts for one controller term, and the caller must serialize calls.
//
// Methods that take an image need the one to which the controller's next records apply. The others need not
// wait for the metadata log.
type Judge struct {
	Options
	nodes      map[model.NodeID]*node
	extensions []Extension
	// lastCrash is the broker that was last found to have crashed, at the time lastCrashAt.
	lastCrash   *metadata.Broker
	lastCrashAt time.Time
}

// node is what the controller knows of one incarnation of a broker.
type node struct {
	broker *metadata.Broker // Its state may be outdated.
	session
	crashEvidence
	lateness lateness
	pings
	Condition
	// areCutsAssumed says that no report has confirmed CutFrom yet.
	areCutsAssumed bool
	// downAt is when it was last seen fenced or stopping, faultyAt when it was last not known to be free of faults, and
	// unfitAt when it became hung or unreachable.
	downAt, faultyAt, unfitAt time.Time
}

// Condition is what keeps a running broker from its work. The zero value is healthy.
type Condition struct {
	// Full are the log directories that have no space for records.
	Full []model.UUID
	// A disk that does not respond is blocked after a ping interval, then hung, and Stalled after log.dir.stall.timeout.ms. This
	// affects the replicas on all of the broker's disks, because they share its fetchers and the goroutine that applies metadata.
	IsBlocked, IsHung, Stalled bool
	// IsStopping says that it has asked to shut down.
	IsStopping bool
	// CutFrom are the brokers at the other ends of the links for which it was demoted as unreachable. They stay listed
	// while it recovers, because pings resume before the replicas have caught up.
	CutFrom []model.NodeID
	// HasLasted says that it has been hung or unreachable for a session timeout.
	HasLasted bool
}

// Impaired reports whether any replica of the broker may be unable to append.
func (c Condition) Impaired() bool { return c.Stalled || len(c.Full) > 0 }

// NewJudge starts a controller term. Nothing has been heard yet, so every unfenced broker gets a full session and lease.
func NewJudge(o Options, image *metadata.Image, now time.Time) *Judge {
	j := &Judge{Options: o, nodes: map[model.NodeID]*node{}}
	j.Track(image, now)
	j.assumeCuts(image)
	return j
}

// Track brings the set of brokers up to date.
func (j *Judge) Track(image *metadata.Image, now time.Time) {
	maps.DeleteFunc(j.nodes, func(id model.NodeID, _ *node) bool { return image.Broker(id) == nil })
	for _, b := range image.Brokers() {
		j.trackBroker(image, b, now)
	}
}

func (j *Judge) trackBroker(image *metadata.Image, b *metadata.Broker, now time.Time) *node {
	n := j.find(b.ID, b.Epoch)
	if n == nil {
		n = &node{broker: b, crashEvidence: crashEvidence{disconnected: true}, faultyAt: now}
		n.IsStopping, n.heardAt, n.mustApply, n.leaseUntil = b.Stopping, now, image.End(), now.Add(Lease(j.SessionTimeout))
		n.awaitedUntil, n.unfitAt = now.Add(j.SessionTimeout), now
		j.nodes[b.ID] = n
	}
	if n.isDown || n.broker.IsDemoted() {
		n.mustApply = image.End()
	}
	n.broker = b
	if b.Fenced || b.Stopping {
		n.downAt = now
	}
	if !b.Fenced && n.expiresAt.IsZero() {
		n.renew(now.Add(j.SessionTimeout))
	}
	j.trackCondition(n, now)
	return n
}

func (j *Judge) trackCondition(n *node, now time.Time) {
	isHung := n.Stalled || n.lease() > 0 && n.worstDisk().Hung
	if isHung != n.IsHung || !isHung && n.broker.Demotion.Cause != metadata.Unreachable {
		n.unfitAt = now
	}
	n.IsHung, n.IsBlocked = isHung, n.lease() > 0 && n.isBlocked()
	n.HasLasted = now.Sub(n.unfitAt) > max(0, j.SessionTimeout-Lease(j.SessionTimeout)) // It takes about a lease to notice either fault.
}

// Condition returns a broker's condition as of the last call of [Judge.Track].
func (j *Judge) Condition(id model.NodeID) Condition {
	if n := j.nodes[id]; n != nil {
		return n.Condition
	}
	return Condition{}
}

// find returns an incarnation of a broker, or nil if it is not the known one.
func (j *Judge) find(id model.NodeID, epoch int64) *node {
	if n := j.nodes[id]; n != nil && n.broker.Epoch == epoch {
		return n
	}
	return nil
}

// Heartbeat records a heartbeat that the controller is about to answer.
func (j *Judge) Heartbeat(image *metadata.Image, q *wire.BrokerHeartbeatRequest, now time.Time) {
	b := image.Broker(model.NodeID(q.BrokerID))
	if b == nil || b.Epoch != q.BrokerEpoch {
		return
	}
	n := j.trackBroker(image, b, now)
	n.renew(now.Add(j.SessionTimeout))
	n.hasHeartbeat, n.isDown, n.IsStopping, n.heardAt, n.crashEvidence = true, false, q.WantShutDown, now, crashEvidence{}
	// A heartbeat without a report comes from Kafka or an earlier release, or only announces an offline directory.
	if len(q.LogDirReport) > 0 {
		n.Full, n.Stalled = slices.Clone(q.FullLogDirs), q.DiskStalled
		j.trackCondition(n, now)
	}
}

// shareRack reports whether two brokers are in one rack. A broker without a rack is alone in its own.
func shareRack(a, b *metadata.Broker) bool {
	return a.ID == b.ID || a.Rack != nil && b.Rack != nil && *a.Rack != "" && *a.Rack == *b.Rack
}
