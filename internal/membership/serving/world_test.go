package serving

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	active model.NodeID = iota
	leader
	other

	maxBrokers = 5
)

const (
	tick              = 250 * time.Millisecond
	start             = Instant(time.Hour)
	sessionTimeout    = 9 * time.Second
	heartbeatInterval = 2 * time.Second
	stallTime         = 5 * time.Second
	hangTime          = 2 * time.Second
)

// world stands in for the network and the drivers. Nodes other than the leader learn of changes at once.
type world struct {
	schedule
	t         *testing.T
	now       Instant
	inTransit []message
	nodes     [maxBrokers]machine

	controllerSide
	observations

	// The leader.
	state               State
	known               metadata.Partition
	applied             model.Offset
	reachedAt           Instant
	blocked             time.Duration
	logEnd, handoverEnd int
	committed           int
	joining             []model.NodeID // The followers that it has proposed to add in this partition epoch.
	acknowledged        []int          // The log end offsets of the records that did not wait for their commit.
	reportDepth         int
}

type machine struct {
	pingSent                   [maxBrokers]Instant // Of the unanswered pings.
	isHeartbeating, isFetching bool
	logEnd, reportsInFlight    int
	relayed                    []wire.BrokerHeartbeatRequestFollowerLag
	// What the leader knows of it.
	contact          Contact
	fetches, reports Responses
}

// message waits for as long as its link is cut, as it does in TCP.
type message struct {
	from, to   model.NodeID
	isResponse bool
	deliver    func()
}

func newWorld(t *testing.T, s schedule) *world {
	w := &world{schedule: s, t: t, now: start, reportDepth: ReportDepth}
	w.formCluster()
	w.state.Options = Options{Self: leader, SessionTimeout: sessionTimeout, FetchWait: 2 * tick}
	if w.applyMetadata(); s.UsesLeases {
		w.state.StartLeases(w.now)
	}
	return w
}

func (w *world) brokers() model.NodeID           { return other + 1 + w.Bystanders }
func (w *world) Contact(id model.NodeID) Contact { return w.nodes[id].contact }
func (w *world) ReachedAt() Instant              { return w.reachedAt }
func (w *world) clock() time.Time                { return time.Unix(1e9, 0).Add(w.now) }

func (w *world) has(kinds ...faultKind) bool {
	return slices.ContainsFunc(w.Faults, func(f fault) bool {
		return w.now >= start+f.From && w.now < start+f.From+f.Lasts && slices.Contains(kinds, f.Kind)
	})
}

func (w *world) run() {
	last := w.Faults[len(w.Faults)-1]
	for at := start; at < start+last.From+last.Lasts+2*time.Second && (w.known.Leader == leader || w.replacedAt == 0) && w.violation == ""; at += tick {
		if w.now = at; w.has(noController) {
			w.judge = nil
		} else if w.judge == nil {
			w.beginTerm()
		}
		w.deliver()
		for id := range w.brokers() {
			if id != leader || !w.has(paused) {
				w.report(id, at)
			}
		}
		w.deliver()
		w.applyMetadata()
		w.runControllerTasks()
		w.replicate()
		w.proposeISR()
		w.deliver()
		w.produce()
		w.checkWaits()
	}
}

func (w *world) produce() {
	if w.known.Leader != leader || w.has(stuckWrite) {
		return
	}
	if len(w.known.ISR) >= w.MinISR && !w.has(hungDisk, paused) {
		w.committed = max(w.committed, w.leastEnd(slices.Concat(w.known.ISR, w.joining)))
	}
	if w.logEnd++; w.serves(Question{Kind: LeaderWrite, MinISR: w.MinISR}) {
		w.acknowledged = append(w.acknowledged, w.logEnd)
	}
}

func (w *world) leastEnd(replicas []model.NodeID) int {
	end := w.logEnd
	for _, id := range replicas {
		if id != leader {
			end = min(end, w.nodes[id].logEnd)
		}
	}
	return end
}

// call sends a request. serve returns what the sender does with the response.
func (w *world) call(from, to model.NodeID, serve func() (receive func())) {
	w.inTransit = append(w.inTransit, message{from, to, false, func() {
		w.inTransit = append(w.inTransit, message{to, from, true, serve()})
	}})
}

func (w *world) passes(m message) bool {
	joins := func(id model.NodeID) bool { return m.from == id || m.to == id }
	isCut := w.has(cutFromAll) || joins(active) && w.has(cutFromController) || joins(other) && w.has(cutFromFollower) ||
		m.to == leader && (w.has(paused, receivesNothing) || !m.isResponse && (w.has(acceptsNothing) || m.from == other && w.has(refusesFollower)))
	return !(joins(leader) && isCut) && !(joins(other) && w.has(followerCutFromAll))
}

func (w *world) deliver() {
	w.check()
	for i := 0; i < len(w.inTransit); {
		if m := w.inTransit[i]; w.passes(m) {
			w.inTransit, w.now = slices.Delete(w.inTransit, i, i+1), w.now+1
			m.deliver()
			w.check()
		} else {
			i++
		}
	}
}

func (w *world) serves(q Question) bool {
	q.Partition, q.Applied, q.Key = &w.known, &w.known, nodehealth.PartitionKey(w.topic().ID, busy)
	if w.state.Outdated && w.passes(message{from: active, to: leader, isResponse: true}) {
		q.Partition = w.partition(busy) // It borrows the controller's metadata.
	}
	return !w.has(paused) && w.known.Leader == leader && View{&w.state, w, w.now}.Decide(q) == Serve
}

// report sends the heartbeat and the pings that are due.
func (w *world) report(id model.NodeID, at Instant) {
	if id == leader {
		if w.blocked += tick; !w.has(hungDisk) {
			w.blocked = 0
		}
		w.state.Outdated = w.state.Outdated || w.has(fullDisk) || w.blocked > stallTime
	}
	if (at%heartbeatInterval == 0 || id == leader && w.state.Outdated || len(w.logReports(id)) > 0) && !w.nodes[id].isHeartbeating {
		w.heartbeat(id)
	}
	if !w.UsesLeases || at%nodehealth.PingInterval != 0 && w.blocked == 0 {
		return
	}
	q := w.buildPing(id)
	for to := range w.brokers() {
		if (to != id || id == active) && w.nodes[id].pingSent[to] == 0 {
			w.ping(id, to, q)
		}
	}
}

func (w *world) heartbeat(id model.NodeID) {
	sent, q := w.now, &wire.BrokerHeartbeatRequest{BrokerID: int32(id), LogDirReport: []byte{0}, ReplicaLogs: w.logReports(id)}
	if q.DiskStalled = id == leader && w.blocked > stallTime; id == leader && w.has(fullDisk) {
		q.FullLogDirs = []model.UUID{{1}}
	}
	w.nodes[id].isHeartbeating = true
	w.call(id, active, func() func() {
		isAccepted := w.judge != nil
		if isAccepted {
			w.receiveHeartbeat(q)
		}
		return func() {
			if w.nodes[id].isHeartbeating = false; isAccepted && id == leader {
				w.state.RenewSession(sent, w.now)
			}
		}
	})
}

func (w *world) buildPing(id model.NodeID) *wire.BrokerHeartbeatRequest {
	millis := func(d time.Duration) int32 { return int32(d.Milliseconds()) }
	q := &wire.BrokerHeartbeatRequest{BrokerID: int32(id), Disks: []wire.BrokerHeartbeatRequestDiskObservation{{LatencyMicros: 5000}}}
	q.Lags = w.nodes[id].relayed
	q.Ping.LeaseMs, q.Ping.ConnectedMs = millis(nodehealth.Lease(sessionTimeout)), millis(time.Hour)
	if id == leader {
		round := Round{NeedsWitness: true}
		if w.blocked > hangTime {
			round.Disk = DiskHung
		} else if w.blocked > hangTime-ContactWindow {
			round.Disk = DiskBlocked
		}
		q.Ping.HoldsLease = round.Disk != DiskHung && !w.state.HasLostLease(w.now)
		round.Lags = w.lags(q.Ping.HoldsLease)
		w.state.BeginRound(round, w.now)
		q.Lags, q.Disks[0].BlockedMs, q.Disks[0].Hung = round.Lags, millis(w.blocked), round.Disk == DiskHung
	}
	for to, sent := range w.nodes[id].pingSent[:w.brokers()] {
		if to != int(id) {
			q.Links = append(q.Links, wire.BrokerHeartbeatRequestLinkObservation{NodeID: int32(to), LeaseMs: q.Ping.LeaseMs, LatencyMicros: 1000, UnansweredMs: millis(w.now - cmp.Or(sent, w.now))})
		}
	}
	return q
}

func (w *world) ping(from, to model.NodeID, q *wire.BrokerHeartbeatRequest) {
	r, mustApply := PingResult{Sent: w.now}, model.Offset(0)
	w.nodes[from].pingSent[to] = w.now
	w.call(from, to, func() func() {
		if from == leader {
			w.nodes[to].relayed = q.Lags
		}
		if to == leader {
			w.reachedAt = w.now
		} else if to == active && w.judge != nil {
			mustApply, r.GrantsLease = w.judge.Ping(q, w.clock())
			r.Demoted = w.tracker.Image().Broker(from).IsDemoted()
		}
		return func() {
			if w.nodes[from].pingSent[to] = 0; from == leader {
				r.IsCaughtUp = w.applied >= mustApply
				w.state.ReachedMajority(w.now)
				w.state.ApplyPing(r, w.now)
			}
		}
	})
}

// replicate sends each follower's fetch, and as many reports as it may have in flight.
func (w *world) replicate() {
	for _, id := range w.ISR[1:] {
		m := &w.nodes[id]
		record := func(earlier *Responses, depth int) {
			m.contact.FetchedAt, m.contact.FollowedAt, w.reachedAt = w.now, max(m.contact.FollowedAt, earlier.BuiltAfter(depth)), w.now
			earlier.Add(w.now)
		}
		if !w.wasFenced && !m.isFetching {
			m.isFetching = true
			w.call(id, leader, func() func() {
				record(&m.fetches, FetchDepth)
				end := w.logEnd
				return func() {
					if m.isFetching = false; w.partition(busy).Leader == leader && !w.isOutrun(id) {
						m.logEnd = end
					}
				}
			})
		}
		if !w.wasFenced && m.reportsInFlight < ReportDepth {
			m.reportsInFlight++
			w.call(id, leader, func() func() {
				record(&m.reports, w.reportDepth)
				return func() { m.reportsInFlight-- }
			})
		}
	}
}

func (w *world) isOutrun(id model.NodeID) bool {
	return w.has(allOutrun, stuckWrite) || id == active && w.has(firstOutrun)
}

func (w *world) lags(holdsLease bool) []nodehealth.FollowerLag {
	report := nodehealth.LagReport{Leader: leader, HoldsLease: holdsLease || w.without == shortLagsCount}
	for _, id := range w.ISR[1:] {
		if lacking := w.acknowledgedAfter(w.nodes[id].logEnd); len(lacking) > 0 && w.known.Leader == leader {
			report.Add(nodehealth.PartitionKey(w.topic().ID, busy), id, time.Duration(lacking[len(lacking)-1]-lacking[0])*tick)
		}
	}
	return report.Entries()
}

func (w *world) acknowledgedAfter(end int) []int {
	kept, _ := slices.BinarySearch(w.acknowledged, end+1)
	return w.acknowledged[kept:]
}

func (w *world) applyMetadata() {
	if w.has(hungDisk, fullDisk, lateMetadata, noController) || !w.passes(message{from: active, to: leader, isResponse: true}) {
		return
	}
	if w.known.PartitionEpoch != w.partition(busy).PartitionEpoch {
		w.joining = nil
	}
	if !w.known.SteppingDown {
		w.handoverEnd = w.logEnd
	}
	w.known, w.applied, w.state.Outdated = *w.partition(busy), w.tracker.Image().End(), false
	w.state.CaughtUp(w.now)
}

// proposeISR tells the controller that the successor has the records from before the handover, or else adds a follower that
// has caught up. A hung disk does neither here, as if it held the partition's lock.
func (w *world) proposeISR() {
	p := w.known
	if p.Leader != leader || w.has(paused, hungDisk) {
		return
	}
	for _, id := range p.Replicas[1:] {
		switch end, isInSync := w.nodes[id].logEnd, slices.Contains(p.ISR, id); {
		case p.SteppingDown && isInSync && !slices.Contains(p.Demoted, id):
			if end >= w.handoverEnd {
				w.alterPartition(p, p.ISR)
			}
			return
		case !isInSync && !p.KeepsDemotedOut && end >= w.committed-1:
			if w.joining = append(w.joining, id); end >= w.committed {
				w.alterPartition(p, append(slices.Clone(p.ISR), id))
			}
		}
	}
}

// logReports returns what a node says of its logs while it knows that they have no leader.
func (w *world) logReports(id model.NodeID) (logs []wire.BrokerHeartbeatRequestReplicaLog) {
	if id == leader && (w.applied < w.tracker.Image().End() || w.has(hungDisk)) {
		return nil
	}
	for index, p := range w.topic().Partitions {
		if p.Leader != model.NoNode {
			continue
		}
		l := wire.Extend(&logs)
		l.TopicID, l.PartitionIndex, l.LeaderEpoch, l.PartitionEpoch = w.topic().ID, int32(index), int32(p.LeaderEpoch), p.PartitionEpoch
		l.Verified, l.ConflictEpoch, l.LogStartOffset, l.HighWatermark, l.LogEndOffset = true, int32(model.NoEpoch), 0, 0, 1
		if wire.Extend(&l.Epochs); index == busy {
			l.LogEndOffset += int64(w.leastEnd([]model.NodeID{id}))
		}
	}
	return logs
}
