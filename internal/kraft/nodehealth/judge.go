// Package nodehealth decides which brokers are down and which are degraded, from their own reports and from what other
// brokers observe. docs/node-health.md has the rules. Package controller turns the verdicts into metadata records.
//
//	healthy ──crash, silence──▶ down ──heartbeat──▶ healthy
//	healthy ──fault──▶ degraded ──the fault ends──▶ recovering ──healthy period──▶ healthy
package nodehealth

import (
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
	storage Storage
	cutFrom []model.NodeID // See [Handicap.CutFrom].
	// areCutsAssumed says that no report has confirmed cutFrom yet.
	areCutsAssumed bool
	// downAt is when it was last seen fenced or stopping, and faultyAt when it was last not known to be free of faults.
	downAt, faultyAt time.Time
	handicap         Handicap
	handicappedAt    time.Time
}

// Storage is the state of a broker's directories that keeps them from taking any records. The zero value is healthy.
type Storage struct {
	// Full are the log directories that have no space for records.
	Full []model.UUID
	// Stalled is set if a disk hangs. This impairs the replicas on all of the broker's disks, because they share the
	// broker's replica fetchers and the goroutine that applies metadata.
	Stalled bool
}

// Impaired reports whether any replica of the broker may be unable to append.
func (s Storage) Impaired() bool { return s.Stalled || len(s.Full) > 0 }

// NewJudge starts a controller term. Nothing has been heard yet, so every unfenced broker gets a full session and lease.
func NewJudge(o Options, image *metadata.Image, now time.Time) *Judge {
	j := &Judge{Options: o, nodes: map[model.NodeID]*node{}}
	j.Track(image, now)
	j.assumeCuts(image)
	return j
}

// Track brings the set of brokers up to date.
func (j *Judge) Track(image *metadata.Image, now time.Time) {
	for id := range j.nodes {
		if image.Broker(id) == nil {
			delete(j.nodes, id)
		}
	}
	for _, b := range image.Brokers() {
		j.trackBroker(image, b, now)
	}
}

func (j *Judge) trackBroker(image *metadata.Image, b *metadata.Broker, now time.Time) *node {
	n := j.find(b.ID, b.Epoch)
	if n == nil {
		n = &node{broker: b, crashEvidence: crashEvidence{disconnected: true}, faultyAt: now}
		n.stopping, n.heardAt, n.mustApply, n.leaseUntil = b.Stopping, now, image.End(), now.Add(Lease(j.SessionTimeout))
		n.awaitedUntil, n.handicappedAt = now.Add(j.SessionTimeout), now
		j.nodes[b.ID] = n
	}
	if n.isDown || n.broker.IsDemoted() {
		n.mustApply = image.End()
	}
	if n.broker = b; b.Fenced || b.Stopping {
		n.downAt = now
	}
	if !b.Fenced && n.expiresAt.IsZero() {
		n.renew(now.Add(j.SessionTimeout))
	}
	j.trackHandicap(n, now)
	return n
}

// Handicap is what keeps a running broker from committing records as a leader. The zero value is none.
type Handicap struct {
	IsHung bool
	// CutFrom are the brokers at the other ends of the links for which it was demoted as unreachable. They stay listed
	// while it recovers, because pings resume before the replicas have caught up.
	CutFrom []model.NodeID
	// HasLasted says that it has been hung or unreachable for a session timeout.
	HasLasted bool
}

func (j *Judge) trackHandicap(n *node, now time.Time) {
	isHung := n.storage.Stalled || n.lease() > 0 && n.worstDisk().Hung
	if isHung != n.handicap.IsHung || !isHung && n.broker.Demotion.Cause != metadata.Unreachable {
		n.handicappedAt = now
	}
	noticedFor := now.Sub(n.handicappedAt) // It takes about a lease to notice either fault.
	n.handicap = Handicap{isHung, slices.Clone(n.cutFrom), noticedFor > max(0, j.SessionTimeout-Lease(j.SessionTimeout))}
}

// Handicap returns a broker's handicap as of the last call of [Judge.Track].
func (j *Judge) Handicap(id model.NodeID) Handicap {
	if n := j.nodes[id]; n != nil {
		return n.handicap
	}
	return Handicap{}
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
	n.hasHeartbeat, n.isDown, n.stopping, n.heardAt, n.crashEvidence = true, false, q.WantShutDown, now, crashEvidence{}
	// A heartbeat without a report comes from Kafka or an earlier release, or only announces an offline directory.
	if len(q.LogDirReport) > 0 {
		n.storage = Storage{Full: slices.Clone(q.FullLogDirs), Stalled: q.DiskStalled}
		j.trackHandicap(n, now)
	}
}

// Storage returns the state of a broker's directories.
func (j *Judge) Storage(id model.NodeID) Storage {
	if n := j.nodes[id]; n != nil {
		return n.storage
	}
	return Storage{}
}

// IsLeaving reports whether a broker has asked to shut down.
func (j *Judge) IsLeaving(id model.NodeID) bool { return j.nodes[id] != nil && j.nodes[id].stopping }

// shareRack reports whether two brokers are in one rack. A broker without a rack is alone in its own.
func shareRack(a, b *metadata.Broker) bool {
	return a.ID == b.ID || a.Rack != nil && b.Rack != nil && *a.Rack != "" && *a.Rack == *b.Rack
}
