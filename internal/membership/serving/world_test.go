package serving

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	controller model.NodeID = iota
	leader
	other
	brokers
)

const (
	tick              = 250 * time.Millisecond
	start             = Instant(time.Hour)
	sessionTimeout    = 9 * time.Second
	heartbeatInterval = 2 * time.Second
	hangTime          = 2 * time.Second
)

// world stands in for the network and the drivers. All faults are the leader's, and the others learn of changes at once.
type world struct {
	schedule
	t         *testing.T
	now       Instant
	inTransit []message
	nodes     [brokers]machine
	violation string

	// The controller.
	judge                      *nodehealth.Judge // Nil during an election.
	tracker                    *metadata.Tracker
	partition                  metadata.Partition
	steppingDownAt, replacedAt Instant
	wasFenced                  bool // Until then, the followers fetch other partitions from a replaced leader.

	// The leader.
	state               State
	known               metadata.Partition
	applied             model.Offset
	reachedAt           Instant
	blocked             time.Duration
	logEnd, handoverEnd int
	acknowledged        []int // The log end offsets of the records that did not wait for their commit.
	reportDepth         int
}

type machine struct {
	pingSent                   [brokers]Instant // Of the unanswered pings.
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
	w := &world{schedule: s, t: t, now: start, tracker: metadata.NewTracker(metadata.Empty()), reportDepth: ReportDepth}
	for id := range brokers {
		w.commit(&wire.RegisterBrokerRecord{BrokerID: int32(id)})
	}
	w.partition = metadata.Partition{Leader: leader, ISR: s.ISR}
	created := &wire.PartitionRecord{TopicID: model.UUID{1}, Leader: int32(leader)}
	for _, id := range s.ISR {
		created.Replicas, created.Isr = append(created.Replicas, int32(id)), append(created.Isr, int32(id))
	}
	w.commit(&wire.TopicRecord{Name: "t", TopicID: created.TopicID})
	w.commit(created)
	w.state.Options = Options{Self: leader, SessionTimeout: sessionTimeout, FetchWait: 2 * tick}
	if w.applyMetadata(); s.UsesLeases {
		w.state.StartLeases(w.now)
	}
	return w
}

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
	for at := start; at < start+last.From+last.Lasts+2*time.Second && w.known.Leader == leader && w.violation == ""; at += tick {
		if w.now = at; w.has(noController) {
			w.judge = nil
		} else if w.judge == nil {
			w.judge = nodehealth.NewJudge(nodehealth.Options{SessionTimeout: sessionTimeout, HeartbeatInterval: heartbeatInterval}, w.tracker.Image(), w.clock())
		}
		w.deliver()
		for id := range brokers {
			if id != leader || !w.has(paused) {
				w.report(id, at)
			}
		}
		w.deliver()
		w.applyMetadata()
		w.applyVerdicts()
		w.replicate()
		w.handOver()
		w.deliver()
		if w.logEnd++; w.serves(Question{Kind: LeaderWrite}) {
			w.acknowledged = append(w.acknowledged, w.logEnd)
		}
	}
}

// call sends a request. serve returns what the sender does with the response.
func (w *world) call(from, to model.NodeID, serve func() (receive func())) {
	w.inTransit = append(w.inTransit, message{from, to, false, func() {
		w.inTransit = append(w.inTransit, message{to, from, true, serve()})
	}})
}

func (w *world) passes(m message) bool {
	joins := func(id model.NodeID) bool { return m.from == id || m.to == id }
	isCut := w.has(cutFromAll) || joins(controller) && w.has(cutFromController) || joins(other) && w.has(cutFromFollower) ||
		m.to == leader && (w.has(paused, receivesNothing) || !m.isResponse && w.has(acceptsNothing))
	return !joins(leader) || !isCut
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
	q.Partition, q.Applied = &w.known, &w.known
	return !w.has(paused) && w.known.Leader == leader && View{&w.state, w, w.now}.Decide(q) == Serve
}

func (w *world) check() {
	switch {
	case w.replacedAt == 0:
	case w.serves(Question{Kind: LatestRead, Age: w.now - w.replacedAt}):
		w.fail("a stale read")
	case w.UsesLeases && w.serves(Question{Kind: LeaderWrite}):
		w.fail("an acknowledgement of a replaced leader")
	}
}

func (w *world) fail(what string) {
	w.violation = cmp.Or(w.violation, fmt.Sprint(what, " at ", (w.now-start).Truncate(tick)))
}

// report sends the heartbeat and the pings that are due.
func (w *world) report(id model.NodeID, at Instant) {
	if id == leader {
		if w.blocked += tick; !w.has(hungDisk) {
			w.blocked = 0
		}
		w.state.Outdated = w.state.Outdated || w.has(fullDisk)
	}
	if at%heartbeatInterval == 0 && !w.nodes[id].isHeartbeating {
		w.heartbeat(id)
	}
	if !w.UsesLeases || at%nodehealth.PingInterval != 0 && w.blocked == 0 {
		return
	}
	q := w.buildPing(id)
	for to := range brokers {
		if (to != id || id == controller) && w.nodes[id].pingSent[to] == 0 {
			w.ping(id, to, q)
		}
	}
}

func (w *world) heartbeat(id model.NodeID) {
	sent := w.now
	w.nodes[id].isHeartbeating = true
	w.call(id, controller, func() func() {
		isAccepted := w.judge != nil
		if isAccepted {
			w.judge.Heartbeat(w.tracker.Image(), &wire.BrokerHeartbeatRequest{BrokerID: int32(id)}, w.clock())
			if w.tracker.Image().Broker(id).Fenced {
				w.commit(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(id), Fenced: -1})
			}
			if id == leader && w.has(fullDisk) {
				w.elect(w.leastLaggingEnd())
			}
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
		round := Round{NeedsWitness: true, FarBehind: nodehealth.FarBehind(w.lags())}
		for follower, lag := range w.lags() {
			q.Lags = append(q.Lags, wire.BrokerHeartbeatRequestFollowerLag{LeaderID: int32(leader), FollowerID: int32(follower), LagMs: millis(lag)})
		}
		if w.blocked > hangTime {
			round.Disk = DiskHung
		} else if w.blocked > hangTime-ContactWindow {
			round.Disk = DiskBlocked
		}
		w.state.BeginRound(round, w.now)
		q.Ping.HoldsLease, q.Disks[0].BlockedMs, q.Disks[0].Hung = !w.state.HasLostLease(w.now), millis(w.blocked), round.Disk == DiskHung
	}
	for to, sent := range w.nodes[id].pingSent {
		if to != int(id) {
			q.Links = append(q.Links, wire.BrokerHeartbeatRequestLinkObservation{NodeID: int32(to), LeaseMs: q.Ping.LeaseMs, UnansweredMs: millis(w.now - cmp.Or(sent, w.now))})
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
		} else if to == controller && w.judge != nil {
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
				return func() { m.isFetching, m.logEnd = false, end }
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

func (w *world) followerEnds() (ends []int) {
	for _, id := range w.ISR[1:] {
		ends = append(ends, w.nodes[id].logEnd)
	}
	return ends
}

func (w *world) lags() nodehealth.Lags {
	lags := nodehealth.Lags{}
	for _, id := range w.ISR[1:] {
		if lacking := w.acknowledgedAfter(w.nodes[id].logEnd); len(lacking) > 0 {
			lags[id] = time.Duration(lacking[len(lacking)-1]-lacking[0]) * tick
		}
	}
	return lags
}

func (w *world) acknowledgedAfter(end int) []int {
	kept, _ := slices.BinarySearch(w.acknowledged, end+1)
	return w.acknowledged[kept:]
}

// leastLaggingEnd returns the log end offset of the worst follower that the controller may choose.
func (w *world) leastLaggingEnd() int {
	lags := w.judge.Lags(leader)
	return w.nodes[slices.MinFunc(w.ISR[1:], func(a, b model.NodeID) int {
		return cmp.Or(cmp.Compare(lags[a], lags[b]), cmp.Compare(w.nodes[a].logEnd, w.nodes[b].logEnd))
	})].logEnd
}

func (w *world) applyMetadata() {
	if w.has(hungDisk, fullDisk, lateMetadata, noController) || !w.passes(message{from: controller, to: leader, isResponse: true}) {
		return
	}
	if !w.known.SteppingDown {
		w.handoverEnd = w.logEnd
	}
	w.known, w.applied, w.state.Outdated = w.partition, w.tracker.Image().End(), false
	w.state.CaughtUp(w.now)
}

// handOver tells the controller that a follower has the records from before the handover.
func (w *world) handOver() {
	if end, epoch := slices.Max(w.followerEnds()), w.known.PartitionEpoch; w.known.SteppingDown && end >= w.handoverEnd && !w.has(paused) {
		w.call(leader, controller, func() func() {
			if w.judge != nil && w.partition.PartitionEpoch == epoch {
				w.elect(end)
			}
			return func() {}
		})
	}
}

func (w *world) commit(m wire.MetadataRecord) {
	if _, err := w.tracker.Apply(w.tracker.Image().End(), []metadata.Record{{Message: m}}); err != nil {
		w.t.Fatal(err)
	}
	if w.judge != nil {
		w.judge.Track(w.tracker.Image(), w.clock())
	}
}

func (w *world) applyVerdicts() {
	if w.judge == nil {
		return
	}
	for _, o := range w.judge.Down(w.tracker.Image(), nodehealth.Policy{Automatic: w.UsesLeases, ElectsUnclean: func(*metadata.Topic) bool { return false }}, w.clock()) {
		if w.commit(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(o.Node), Fenced: 1}); o.Node == leader {
			w.wasFenced = true
			w.elect(w.leastLaggingEnd())
		}
	}
	policy := nodehealth.Policy{Automatic: w.UsesLeases}
	if w.has(demotedByHand) && w.UsesLeases {
		policy.Manual = []int32{int32(leader)}
	}
	for _, v := range w.judge.Demotions(policy, w.clock()) {
		w.commit(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(v.Node), Demotion: wire.BrokerRegistrationChangeRecordDemotion(v.Wire())})
	}
	b, p := w.tracker.Image().Broker(leader), &w.partition
	yields := b.IsDemoted() && !nodehealth.KeepsLeader(p, nodehealth.FarBehind(w.judge.Lags(leader)))
	if p.Leader == leader && p.SteppingDown != yields {
		if p.SteppingDown, p.Demoted, w.steppingDownAt = yields, nil, w.now; p.SteppingDown {
			p.Demoted = []model.NodeID{leader}
		}
		p.PartitionEpoch++
	}
	if p.SteppingDown && w.judge.RevokeLease(leader, w.clock()) && w.now-w.steppingDownAt >= nodehealth.HandoverTime(b.Demotion.Cause) {
		w.elect(w.leastLaggingEnd())
	}
}

// elect replaces the leader by a follower with the given log end offset.
func (w *world) elect(end int) {
	if w.replacedAt != 0 {
		return
	}
	w.now++
	w.partition, w.replacedAt = metadata.Partition{Leader: other}, w.now
	w.commit(&wire.BrokerRegistrationChangeRecord{BrokerID: int32(other)}) // It stands for the change of the partition.
	lost, limit := len(w.acknowledgedAfter(end)), 0
	if w.includes(cutFromAll, cutFromController, receivesNothing, acceptsNothing, paused) {
		limit = 1 + int(ContactWindow/tick) // One record is on its way when the fault begins.
	}
	if len(w.Faults) > 1 && w.includes(cutFromFollower) {
		limit += 4 // The follower may lag by this much before it is far behind.
	}
	isLasting := !w.judge.HasSession(leader, w.clock()) || w.has(fullDisk)
	hasNoOtherCopy := w.includes(cutFromFollower) && end == slices.Max(w.followerEnds())
	if lost > limit && w.UsesLeases && !(isLasting && hasNoOtherCopy) {
		w.fail(fmt.Sprint(lost, " lost records"))
	}
}
