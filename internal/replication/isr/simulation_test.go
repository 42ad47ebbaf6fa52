package isr

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
)

var seedCount = flag.Int("isr.seeds", 8500, "seeds of TestSimulation, times $BARNABAS_WORLDS")

// safetyRule is a rule that safety depends on. A simulation can disable one.
type safetyRule int

const (
	noRule              safetyRule = iota
	ruleMaximalISR                 // A replica counts as an ISR member as soon as its addition is proposed.
	ruleLeaderEpoch                // A fetch is valid only in the leader epoch in which it was sent.
	ruleEpochStart                 // To join, a replica must reach the leader's log end offset at the start of the epoch.
	ruleMinISR                     // Nothing is committed below min.insync.replicas.
	ruleSyncedOffset               // With durability=fsync only synced records are replicated.
	ruleDivergenceCheck            // A fetch offset is valid only if the follower's log has not diverged.
	ruleBrokerEpoch                // A replica joins only with the broker epoch in which it fetched (KIP-903).
	ruleResetFollowers             // Follower offsets from an earlier leader epoch are discarded.
	ruleCount                      // One past the last rule.
)

// Replicas crash, lose unsynced data or their whole log, and are fenced whether or not they are down, while the
// network drops, delays, duplicates and reorders messages. Committed records must survive as long as fewer than
// min.insync.replicas replicas lose data, and all replicas must rejoin the ISR once the faults end.
func TestSimulation(t *testing.T) {
	n := seeds.Count(*seedCount)
	committed, leaders := 0, 0
	for seed := range seeds.Each(t, *seedCount) {
		w := newSimulation(seed, noRule)
		if seeds.Single() {
			w.log = t.Logf
		}
		if w.run(); w.failure == nil {
			w.heal()
		}
		committed, leaders = committed+len(w.committed), leaders+int(w.assignments[len(w.assignments)-1].Epoch)
		if w.failure != nil {
			t.Fatalf("seed %d: %v", seed, w.failure)
		}
		if seeds.Single() {
			return
		}
	}
	if t.Logf("%d seeds,  %d epochs, %d committed", n, leaders, committed); committed < 5*n || leaders < 3*n {
		t.Error("the simulations committed too few records or had too few elections")
	}
}

// Disabling any one rule must make some simulation lose committed records. Two rules have a scripted scenario,
// because random runs rarely reach the failure.
func TestEachSafetyRuleIsNeeded(t *testing.T) {
	scenarios := map[safetyRule]func(*simulation){ruleEpochStart: joinsTooEarly, ruleBrokerEpoch: joinsWithNewBrokerEpoch}
	from := map[safetyRule]uint64{ruleLeaderEpoch: 46_000, ruleResetFollowers: 22_000} // Start at these seeds, because the rare failures were found shortly after them.
	for without := noRule + 1; without < ruleCount; without++ {
		if scenario := scenarios[without]; scenario != nil {
			w, intact := newScenario(without), newScenario(noRule)
			scenario(w)
			scenario(intact)
			if w.failure == nil || intact.failure != nil {
				t.Errorf("rule %d: without it %v, with it %v", without, w.failure, intact.failure)
			}
			continue
		}
		seed, wrong := from[without], error(nil)
		for ; wrong == nil && seed < 1_000_000; seed++ {
			w := newSimulation(seed, without)
			w.run()
			wrong = w.failure
		}
		if t.Logf("rule %d: seed %d: %v", without, seed-1, wrong); wrong == nil {
			t.Errorf("nothing is lost without rule %d", without)
		}
	}
}

// newScenario returns three replicas with min.insync.replicas=2. The third is out of the ISR.
func newScenario(without safetyRule) *simulation {
	w := newSimulation(0, without)
	w.settings = Settings{MinInSync: 2, MaxLag: 10 * w.maxStep}
	w.nodes, w.assignments = nil, nil
	w.bootstrap(3)
	one, two := w.nodes[0], w.nodes[1]
	w.produce(one)
	w.round(w.nodes...)
	w.round(w.nodes...)
	for range 20 {
		w.produce(one)
		w.round(one, two)
	}
	return w
}

// joinsTooEarly has a replica join while the new leader does not know the high watermark yet.
func joinsTooEarly(w *simulation) {
	two, three := w.nodes[1], w.nodes[2]
	two.r.highWatermark = 0 // The old leader had not sent this node a higher high watermark.
	w.fence(1)
	w.applyNextAssignment(two)
	w.applyNextAssignment(three)
	w.applyNextAssignment(three)
	w.sendFetch(three)
	w.handleFetch(w.net[0].(fetchRequest))
	w.net = nil
	w.proposeChange(two)
	w.drain()
	w.fence(2)
	w.heal()
}

// joinsWithNewBrokerEpoch has a follower catch up and then lose its log before the controller adds it to the ISR.
func joinsWithNewBrokerEpoch(w *simulation) {
	one, three := w.nodes[0], w.nodes[2]
	for w.net = nil; !one.r.changePending; w.receive(w.net[0]) {
		w.net = nil
		w.sendFetch(three)
		w.handleFetch(w.net[0].(fetchRequest))
		w.net = w.net[1:]
		w.proposeChange(one)
	}
	asked := w.net
	w.stop(three, 0)
	w.start(three)
	w.unfence(three)
	w.net = asked
	w.drain()
	w.fence(1)
	w.fence(2)
	w.heal()
}

type entry struct {
	epoch model.Epoch
	value int
}

// node is a broker with a replica. Its log survives a restart; its state machine does not.
type node struct {
	id              model.NodeID
	up              bool
	brokerEpoch     int64 // Broker epoch.
	log             []entry
	synced          int
	syncing         int  // The end offset that the sync in progress will cover.
	assignmentsSeen int  // The number of assignments that it has received.
	sent            int  // The number of requests sent to the controller.
	checked         int  // The number of committed records that were verified.
	lost            bool // The node lost records in its last crash.
	r               *Replica
	lastFollowers   []followerState // The node's view of its followers when it was last the leader.
}

func (n *node) end() model.Offset { return model.Offset(len(n.log)) }

// The messages of a Fetch and of an AlterPartition request.
type (
	fetchRequest struct {
		from, to    *node
		brokerEpoch int64
		epoch       model.Epoch
		end         int
		synced      int
		lastEpoch   model.Epoch
	}
	fetchResponse struct {
		fetchRequest
		entries   []entry
		committed model.Offset
		diverged  bool
		at        epochEnd
	}
	alterRequest struct {
		from        *node
		brokerEpoch int64
		change      Change
		sent        int // The sender's sequence number.
	}
	alterRejection struct{ alterRequest }
)

// epochEnd is where an epoch ends in a log.
type epochEnd struct {
	epoch model.Epoch
	end   int
}

// lastEpochUpTo returns the highest epoch of a log that is not above e, and its end offset.
func lastEpochUpTo(log []entry, e model.Epoch) epochEnd {
	end := len(log)
	for end > 0 && log[end-1].epoch > e {
		end--
	}
	if end == 0 {
		return epochEnd{model.NoEpoch, 0}
	}
	return epochEnd{log[end-1].epoch, end}
}

type simulation struct {
	rng          *rand.Rand
	disabled     safetyRule
	settings     Settings
	log          func(string, ...any)
	now          time.Time
	nodes        []*node
	isolated     *node // The node that the others cannot reach.
	net          []any
	values       int
	crashPercent int           // The probability of a crash, in percent.
	maxStep      time.Duration // The longest duration of one step.
	failure      error

	committed []int // The committed values, indexed by offset.

	// The controller's state.

	assignments []Assignment // The last one is current.
	elr         []model.NodeID
	fenced      map[model.NodeID]bool
	damaged     map[model.NodeID]bool // Replicas that lost records and have not rejoined the ISR since.
}

func newSimulation(seed uint64, without safetyRule) *simulation {
	w := &simulation{
		rng: rand.New(rand.NewPCG(seed, 1)), disabled: without, now: start,
		fenced: map[model.NodeID]bool{}, damaged: map[model.NodeID]bool{},
	}
	w.crashPercent, w.maxStep = w.rng.IntN(100), time.Duration(1+w.rng.IntN(50))*time.Millisecond
	w.settings = Settings{Fsync: w.rng.IntN(2) == 0, MinInSync: 1 + w.rng.IntN(3), MaxLag: time.Duration(10+w.rng.IntN(50)) * w.maxStep}
	w.bootstrap(2 + w.rng.IntN(3))
	return w
}

// bootstrap creates n nodes, all in the ISR.
func (w *simulation) bootstrap(n int) {
	a := Assignment{Epoch: 1, Leader: 1}
	for id := model.NodeID(1); id <= model.NodeID(n); id++ {
		w.nodes = append(w.nodes, &node{id: id, up: true, brokerEpoch: int64(id)})
		a.Replicas = append(a.Replicas, id)
	}
	a.ISR = a.Replicas
	w.assignments = []Assignment{a}
	for _, n := range w.nodes {
		w.resetReplica(n)
	}
}

func (w *simulation) logf(format string, args ...any) {
	if w.log != nil {
		w.log(format, args...)
	}
}

func (w *simulation) fail(format string, args ...any) {
	if w.failure == nil {
		w.failure = fmt.Errorf(format, args...)
	}
}

// resetReplica creates the state machine of a node that has started.
func (w *simulation) resetReplica(n *node) {
	s := w.settings
	if w.disabled == ruleMinISR {
		s.MinInSync = 1
	}
	if w.disabled == ruleSyncedOffset {
		s.Fsync = false
	}
	n.r, n.checked, n.lastFollowers = New(n.id, s, 0), 0, nil
}

func (w *simulation) run() {
	for range 200 + w.rng.IntN(400) {
		w.randomStep()
		if w.failure != nil {
			return
		}
	}
}

func (w *simulation) randomStep() {
	w.now = w.now.Add(time.Duration(w.rng.Int64N(int64(w.maxStep))))
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch k := w.rng.IntN(100); {
	case k < 10:
		w.produce(n)
	case k < 20:
		w.sync(n)
	case k < 40:
		w.sendFetch(n)
	case k < 75:
		w.deliver()
	case k < 80:
		w.proposeChange(n)
	case k < 90:
		w.applyNextAssignment(n)
	case k < 91:
		w.fence(n.id)
	case k < 92:
		w.isolated = w.nodes[w.rng.IntN(len(w.nodes))]
	case k < 96:
		w.unfence(n)
	case k < 97:
		w.moveLeader(n.id)
	case !n.up:
		w.start(n)
	case w.rng.IntN(100) < w.crashPercent:
		w.crash(n)
	}
}

func (w *simulation) produce(n *node) {
	for range w.nodes { // Find a node that considers itself the leader.
		if n.up && n.r.IsLeader() {
			break
		}
		n = w.nodes[int(n.id)%len(w.nodes)]
	}
	if !n.up || !n.r.IsLeader() {
		return
	}
	w.values++
	n.log = append(n.log, entry{n.r.Epoch(), w.values})
	w.handle(n, Appended{n.end(), w.now})
}

// sync ends a sync, and begins the next.
func (w *simulation) sync(n *node) {
	if n.up {
		n.synced, n.syncing = max(n.synced, n.syncing), len(n.log)
		w.handle(n, Synced{model.Offset(n.synced)})
	}
}

// handle applies an input to a node, and checks that the node agrees with all others on the committed records.
func (w *simulation) handle(n *node, in Input) {
	n.r.Handle(in)
	w.check(n)
}

func (w *simulation) check(n *node) {
	for ; n.checked < int(n.r.HighWatermark()); n.checked++ {
		at := n.checked
		switch {
		case at >= len(n.log):
			w.fail("node %d has high watermark %d and only %d records", n.id, n.r.HighWatermark(), len(n.log))
			return
		case at == len(w.committed):
			w.committed = append(w.committed, n.log[at].value)
			w.logf("%d committed by %d", at, n.id)
		case n.log[at].value != w.committed[at]:
			w.fail("offset %d: node %d has %d, committed was %d", at, n.id, n.log[at].value, w.committed[at])
			return
		}
	}
}

func (w *simulation) node(id model.NodeID) *node {
	if id == model.NoNode {
		return nil
	}
	return w.nodes[id-1]
}

// sendFetch sends a follower's fetch.
func (w *simulation) sendFetch(n *node) {
	to := w.node(n.r.Leader())
	if !n.up || to == nil || to == n || n.assignmentsSeen == 0 {
		return
	}
	q := fetchRequest{from: n, to: to, brokerEpoch: n.brokerEpoch, epoch: n.r.Epoch(), end: len(n.log), synced: n.synced, lastEpoch: model.NoEpoch}
	if q.end > 0 {
		q.lastEpoch = n.log[q.end-1].epoch
	}
	w.net = append(w.net, q)
}

// deliver delivers a random message, drops it, or leaves a duplicate in the network.
func (w *simulation) deliver() {
	if len(w.net) == 0 {
		return
	}
	i := w.rng.IntN(len(w.net))
	m := w.net[i]
	if _, once := m.(alterRequest); once || w.rng.IntN(10) > 0 { // AlterPartition requests are numbered and never duplicated.
		w.net = slices.Delete(w.net, i, i+1)
	}
	if w.rng.IntN(10) > 0 {
		w.receive(m)
	}
}

func (w *simulation) receive(m any) {
	switch m := m.(type) {
	case fetchRequest:
		w.handleFetch(m)
	case fetchResponse:
		w.handleFetchResponse(m)
	case alterRequest:
		w.handleAlterPartition(m)
	case alterRejection:
		// A rejection is not final while a retry of the request may still be accepted.
		if m.from.up && m.from.brokerEpoch == m.brokerEpoch && m.sent == m.from.sent && !w.isInFlight(m.alterRequest) {
			m.from.r.CompleteChange(m.change, true)
			w.check(m.from)
		}
	}
}

func (w *simulation) handleFetch(q fetchRequest) {
	n := q.to
	if !n.up || w.isolated == n || w.isolated == q.from || !n.r.IsLeader() || q.epoch != n.r.Epoch() && w.disabled != ruleLeaderEpoch {
		return
	}
	a := fetchResponse{fetchRequest: q}
	if q.end > 0 {
		a.at = lastEpochUpTo(n.log, q.lastEpoch)
		a.diverged = a.at.epoch < q.lastEpoch || a.at.end < q.end
	}
	if !a.diverged || w.disabled == ruleDivergenceCheck {
		brokerEpoch := q.brokerEpoch
		if w.disabled == ruleBrokerEpoch {
			brokerEpoch = -1
		}
		w.logf("%d learns in epoch %d that %d has %d, synced %d", n.id, n.r.Epoch(), q.from.id, q.end, q.synced)
		w.handle(n, FollowerFetched{Follower{q.from.id, brokerEpoch}, model.Offset(q.end), model.Offset(q.synced), w.now, false})
	}
	if !a.diverged && q.end < len(n.log) {
		to := q.end + 1 + w.rng.IntN(len(n.log)-q.end)
		a.entries = slices.Clone(n.log[q.end:to])
	}
	a.committed = n.r.HighWatermark()
	w.net = append(w.net, a)
}

func (w *simulation) handleFetchResponse(a fetchResponse) {
	n := a.from
	if !n.up || n.brokerEpoch != a.brokerEpoch || n.r.IsLeader() || n.r.Epoch() != a.epoch {
		return
	}
	if a.diverged {
		if a.end != len(n.log) || a.lastEpoch != n.log[a.end-1].epoch {
			return
		}
		if to := min(a.at.end, lastEpochUpTo(n.log, a.at.epoch).end); to < len(n.log) {
			w.truncate(n, to)
		}
		return
	}
	if a.end == len(n.log) && len(a.entries) > 0 {
		n.log = append(n.log, a.entries...)
		w.handle(n, Appended{n.end(), w.now})
	}
	w.handle(n, LeaderHighWatermark{a.committed})
}

func (w *simulation) truncate(n *node, to int) {
	if to < int(n.r.HighWatermark()) {
		w.fail("node %d truncates its log to %d, %d are committed", n.id, to, n.r.HighWatermark())
	}
	w.logf("%d truncates its log to %d", n.id, to)
	n.log = n.log[:to:to]
	n.synced, n.syncing, n.checked = to, to, min(n.checked, to)
	w.handle(n, Truncated{0, n.end()})
}

func (w *simulation) proposeChange(n *node) {
	if !n.up {
		return
	}
	w.handle(n, Tick{w.now})
	if change, ok := n.r.ProposeChange(); ok {
		w.logf("%d wants %v", n.id, change)
	}
	if n.r.changePending { // Retry while there is no response.
		n.sent++
		w.net = append(w.net, alterRequest{n, n.brokerEpoch, n.r.pendingChange, n.sent})
	}
	if w.disabled == ruleMaximalISR {
		for i := range n.r.followers {
			n.r.followers[i].joining = false
		}
	}
}

// isInFlight reports whether a retry of a request is still in the network.
func (w *simulation) isInFlight(q alterRequest) bool {
	return slices.ContainsFunc(w.net, func(m any) bool {
		r, ok := m.(alterRequest)
		return ok && r.from == q.from && r.brokerEpoch == q.brokerEpoch
	})
}

// applyNextAssignment gives a node the next assignment.
func (w *simulation) applyNextAssignment(n *node) {
	if !n.up || n.assignmentsSeen == len(w.assignments) {
		return
	}
	a := w.assignments[n.assignmentsSeen]
	n.assignmentsSeen++
	if n.r.IsLeader() {
		n.lastFollowers = n.r.followers
	}
	w.handle(n, Assigned{a, n.end(), model.Offset(n.synced)})
	for i := range n.r.followers {
		p := &n.r.followers[i]
		if w.disabled == ruleEpochStart {
			n.r.epochStartOffset, p.lastCaughtUp = 0, w.now
		}
		if w.disabled == ruleResetFollowers && len(n.lastFollowers) > 0 {
			p.end, p.synced = n.lastFollowers[i].end, n.lastFollowers[i].synced
		}
	}
}

// The remaining methods model Kafka's controller, with eligible leader replicas (KIP-966).

// publishAssignment puts the next assignment in force.
func (w *simulation) publishAssignment(members []model.NodeID, leader model.NodeID) {
	was := w.assignments[len(w.assignments)-1]
	a := Assignment{Epoch: was.Epoch, PartitionEpoch: was.PartitionEpoch + 1, Leader: leader, ISR: members, Replicas: was.Replicas}
	if leader != was.Leader {
		a.Epoch++
	}
	if len(members) >= w.minISR() {
		w.elr = nil
	} else {
		for _, id := range was.ISR {
			if !slices.Contains(members, id) && !slices.Contains(w.elr, id) {
				w.elr = append(w.elr, id)
			}
		}
		w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return slices.Contains(members, id) })
	}
	w.logf("decided: %+v, eligible %v", a, w.elr)
	w.assignments = append(w.assignments, a)
}

func (w *simulation) minISR() int { return min(w.settings.MinInSync, len(w.nodes)) }

// handleAlterPartition handles an AlterPartition request.
func (w *simulation) handleAlterPartition(q alterRequest) {
	a := w.assignments[len(w.assignments)-1]
	if q.change.LeaderEpoch != a.Epoch || q.change.PartitionEpoch != a.PartitionEpoch || a.Leader != q.from.id {
		return // The leader learns the outcome from the next assignment.
	}
	members := []model.NodeID{}
	for _, f := range q.change.ISR {
		if w.fenced[f.ID] || f.ID != q.from.id && f.Epoch >= 0 && f.Epoch != w.nodes[f.ID-1].brokerEpoch {
			w.net = append(w.net, alterRejection{q})
			return
		}
		members = append(members, f.ID)
	}
	for _, id := range members {
		if !slices.Contains(a.ISR, id) && !w.node(id).lost {
			delete(w.damaged, id)
		}
	}
	w.publishAssignment(members, a.Leader)
}

// fence takes a node out of service, whether it is dead or not.
func (w *simulation) fence(id model.NodeID) {
	if w.fenced[id] {
		return
	}
	w.fenced[id] = true
	a := w.assignments[len(w.assignments)-1]
	members := slices.DeleteFunc(slices.Clone(a.ISR), func(m model.NodeID) bool { return m == id })
	if len(members) < len(a.ISR) || a.Leader == id {
		w.elect(members)
	}
}

// elect chooses a leader, keeping the current one if possible.
func (w *simulation) elect(members []model.NodeID) {
	a := w.assignments[len(w.assignments)-1]
	leader := a.Leader
	if leader == model.NoNode || w.fenced[leader] || !slices.Contains(members, leader) {
		leader = model.NoNode
		for _, id := range slices.Concat(members, w.elr) {
			if !w.fenced[id] {
				leader = id
				break
			}
		}
	}
	if leader != model.NoNode && !slices.Contains(members, leader) {
		members = []model.NodeID{leader}
	}
	if leader != a.Leader || !slices.Equal(members, a.ISR) {
		w.publishAssignment(members, leader)
	}
}

// moveLeader moves leadership to another ISR member.
func (w *simulation) moveLeader(id model.NodeID) {
	if a := w.assignments[len(w.assignments)-1]; a.Leader != id && !w.fenced[id] && slices.Contains(a.ISR, id) {
		w.publishAssignment(a.ISR, id)
	}
}

func (w *simulation) unfence(n *node) {
	if !n.up || !w.fenced[n.id] {
		return
	}
	delete(w.fenced, n.id)
	if a := w.assignments[len(w.assignments)-1]; a.Leader == model.NoNode {
		w.elect(a.ISR)
	}
}

// crash kills a node. It keeps its log, loses the unsynced part, or loses its disk.
func (w *simulation) crash(n *node) {
	keep := len(n.log)
	switch w.rng.IntN(4) {
	case 0:
		keep = n.synced + w.rng.IntN(keep-n.synced+1)
	case 1:
		if w.rng.IntN(3) == 0 {
			keep = 0
		}
	}
	w.stop(n, keep)
}

// stop stops a node, which keeps at least keep records. The node keeps all its records if losing some would exceed
// what min.insync.replicas tolerates.
func (w *simulation) stop(n *node, keep int) {
	n.up = false
	covered := w.settings.Fsync && keep >= n.synced
	if !covered && keep < len(n.log) {
		was := w.damaged[n.id]
		if w.damaged[n.id], n.lost = true, true; len(w.damaged) >= w.minISR() {
			if !was {
				delete(w.damaged, n.id)
			}
			keep, n.lost = len(n.log), false
		}
	}
	w.logf("%d dies with %d of %d, synced %d", n.id, keep, len(n.log), n.synced)
	n.log = n.log[:keep:keep]
	n.synced = min(n.synced, keep)
}

// start restarts a node with a new broker epoch. If it lost records, the controller removes it from the ISR and the
// ELR.
func (w *simulation) start(n *node) {
	n.up, n.synced, n.syncing = true, len(n.log), len(n.log)
	n.brokerEpoch += int64(len(w.nodes))
	w.fenced[n.id] = true
	a := w.assignments[len(w.assignments)-1]
	members := a.ISR
	if n.lost {
		w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return id == n.id })
		members = slices.DeleteFunc(slices.Clone(members), func(id model.NodeID) bool { return id == n.id })
	}
	if a.Leader == n.id || len(members) < len(a.ISR) {
		w.elect(members)
		if n.lost {
			w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return id == n.id })
		}
	}
	n.lost = false
	w.resetReplica(n)
	n.assignmentsSeen = len(w.assignments) - 1
	w.applyNextAssignment(n)
}

// round has each node perform every action once, in order.
func (w *simulation) round(nodes ...*node) {
	w.now = w.now.Add(w.maxStep)
	for _, n := range nodes {
		for n.assignmentsSeen < len(w.assignments) {
			w.applyNextAssignment(n)
		}
		w.sync(n)
		w.sync(n)
		w.sendFetch(n)
		w.proposeChange(n)
	}
	w.drain()
}

// drain delivers all messages in the network.
func (w *simulation) drain() {
	for len(w.net) > 0 && w.failure == nil {
		m := w.net[0]
		w.net = w.net[1:]
		w.receive(m)
	}
}

// heal ends all faults, and checks that every replica rejoins the ISR and has all committed records.
func (w *simulation) heal() {
	w.net, w.isolated = nil, nil
	for _, n := range w.nodes {
		if !n.up {
			w.start(n)
		}
		w.unfence(n)
	}
	for range 100 {
		w.round(w.nodes...)
	}
	a := w.assignments[len(w.assignments)-1]
	if len(a.ISR) != len(w.nodes) {
		w.fail("at the end only %v are in sync", a.ISR)
	}
	for _, n := range w.nodes {
		if !slices.Equal(n.log, w.nodes[0].log) || len(n.log) != len(w.committed) || int(n.r.HighWatermark()) != len(n.log) {
			w.fail("at the end node %d has %d records, %d committed, %d were", n.id, len(n.log), n.r.HighWatermark(), len(w.committed))
		}
	}
}
