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

var usual = flag.Int("isr.seeds", 8500, "worlds of TestSimulation, times $BARNABAS_WORLDS")

// rule is a rule that safety depends on. A simulation can disable one.
type rule int

const (
	none        rule = iota
	maximal          // A replica counts as an ISR member as soon as its addition is proposed.
	epochs           // A fetch is valid only in the leader epoch in which it was sent.
	begins           // To join, a replica must reach the leader's log end offset at the start of the epoch.
	enough           // Nothing is committed below min.insync.replicas.
	synced           // With durability=fsync only synced records are replicated.
	compared         // A fetch offset is valid only if the follower's log has not diverged.
	lives            // A replica joins only with the broker epoch in which it fetched (KIP-903).
	forgotten        // Follower offsets from an earlier leader epoch are discarded.
	rulesOfThem      // One past the last rule.
)

// Replicas crash, lose unsynced data or their whole log, and are fenced whether or not they are down, while the
// network drops, delays, duplicates and reorders messages. Committed records must survive as long as fewer than
// min.insync.replicas replicas lose data, and all replicas must rejoin the ISR once the faults end.
func TestSimulation(t *testing.T) {
	n := seeds.Count(*usual)
	committed, leaders := 0, 0
	for seed := range seeds.Each(t, *usual) {
		w := newWorld(seed, none)
		if seeds.Single() {
			w.log = t.Logf
		}
		if w.run(); w.wrong == nil {
			w.heal()
		}
		committed, leaders = committed+len(w.committed), leaders+int(w.truth[len(w.truth)-1].Epoch)
		if w.wrong != nil {
			t.Fatalf("seed %d: %v", seed, w.wrong)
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
	stories := map[rule]func(*world){begins: joinsTooEarly, lives: joinsInAnotherLife}
	from := map[rule]uint64{epochs: 46_000, forgotten: 22_000} // Rare failures were found shortly after these seeds.
	for without := none + 1; without < rulesOfThem; without++ {
		if tell := stories[without]; tell != nil {
			w, sound := newStory(without), newStory(none)
			tell(w)
			tell(sound)
			if w.wrong == nil || sound.wrong != nil {
				t.Errorf("rule %d: without it %v, with it %v", without, w.wrong, sound.wrong)
			}
			continue
		}
		seed, wrong := from[without], error(nil)
		for ; wrong == nil && seed < 1_000_000; seed++ {
			w := newWorld(seed, without)
			w.run()
			wrong = w.wrong
		}
		if t.Logf("rule %d: seed %d: %v", without, seed-1, wrong); wrong == nil {
			t.Errorf("nothing is lost without rule %d", without)
		}
	}
}

// newStory returns three replicas with min.insync.replicas=2. The third is out of the ISR.
func newStory(without rule) *world {
	w := newWorld(0, without)
	w.settings = Settings{MinInSync: 2, MaxLag: 10 * w.step}
	w.nodes, w.truth = nil, nil
	w.found(3)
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
func joinsTooEarly(w *world) {
	two, three := w.nodes[1], w.nodes[2]
	two.r.committed = 0 // The old leader had not sent it a higher one.
	w.fence(1)
	w.learn(two)
	w.learn(three)
	w.learn(three)
	w.ask(three)
	w.asked(w.net[0].(question))
	w.net = nil
	w.wish(two)
	w.drain()
	w.fence(2)
	w.heal()
}

// joinsInAnotherLife has a follower catch up and then lose its log before the controller adds it to the ISR.
func joinsInAnotherLife(w *world) {
	one, three := w.nodes[0], w.nodes[2]
	for w.net = nil; !one.r.asking; w.receive(w.net[0]) {
		w.net = nil
		w.ask(three)
		w.asked(w.net[0].(question))
		w.net = w.net[1:]
		w.wish(one)
	}
	asked := w.net
	w.die(three, 0)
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
	id      model.NodeID
	up      bool
	life    int64 // Broker epoch.
	log     []entry
	synced  int
	syncing int  // The end offset that the sync in progress will cover.
	knows   int  // The number of assignments that it has received.
	sent    int  // Requests to the controller.
	checked int  // The number of committed records that were verified.
	lost    bool // It lost records in its last crash.
	r       *Replica
	led     []peer // Its follower state from when it was last the leader.
}

func (n *node) end() model.Offset { return model.Offset(len(n.log)) }

// The messages of a Fetch and of an AlterPartition request.
type (
	question struct {
		from, to  *node
		life      int64
		epoch     model.Epoch
		end       int
		synced    int
		lastEpoch model.Epoch
	}
	answer struct {
		question
		entries   []entry
		committed model.Offset
		diverged  bool
		at        epochEnd
	}
	request struct {
		from *node
		life int64
		wish Wish
		sent int // The sender's sequence number.
	}
	reply struct{ request }
)

// epochEnd is where an epoch ends in a log.
type epochEnd struct {
	epoch model.Epoch
	end   int
}

// newest returns the highest epoch of a log that is not above e, and its end offset.
func newest(log []entry, e model.Epoch) epochEnd {
	end := len(log)
	for end > 0 && log[end-1].epoch > e {
		end--
	}
	if end == 0 {
		return epochEnd{model.NoEpoch, 0}
	}
	return epochEnd{log[end-1].epoch, end}
}

type world struct {
	rng      *rand.Rand
	without  rule
	settings Settings
	log      func(string, ...any)
	now      time.Time
	nodes    []*node
	away     *node // The node that the others cannot reach.
	net      []any
	values   int
	wild     int           // The probability of a crash, in percent.
	step     time.Duration // The longest duration of one step.
	wrong    error

	committed []int // Values, by offset.

	// The controller's state.

	truth   []Assignment // The last one is current.
	elr     []model.NodeID
	fenced  map[model.NodeID]bool
	damaged map[model.NodeID]bool // Replicas that lost records and have not rejoined the ISR since.
}

func newWorld(seed uint64, without rule) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 1)), without: without, now: start,
		fenced: map[model.NodeID]bool{}, damaged: map[model.NodeID]bool{},
	}
	w.wild, w.step = w.rng.IntN(100), time.Duration(1+w.rng.IntN(50))*time.Millisecond
	w.settings = Settings{Fsync: w.rng.IntN(2) == 0, MinInSync: 1 + w.rng.IntN(3), MaxLag: time.Duration(10+w.rng.IntN(50)) * w.step}
	w.found(2 + w.rng.IntN(3))
	return w
}

// found creates n nodes, all in the ISR.
func (w *world) found(n int) {
	a := Assignment{Epoch: 1, Leader: 1}
	for id := model.NodeID(1); id <= model.NodeID(n); id++ {
		w.nodes = append(w.nodes, &node{id: id, up: true, life: int64(id)})
		a.Replicas = append(a.Replicas, id)
	}
	a.Members = a.Replicas
	w.truth = []Assignment{a}
	for _, n := range w.nodes {
		w.begin(n)
	}
}

func (w *world) logf(format string, args ...any) {
	if w.log != nil {
		w.log(format, args...)
	}
}

func (w *world) fail(format string, args ...any) {
	if w.wrong == nil {
		w.wrong = fmt.Errorf(format, args...)
	}
}

// begin creates the state machine of a node that has started.
func (w *world) begin(n *node) {
	s := w.settings
	if w.without == enough {
		s.MinInSync = 1
	}
	if w.without == synced {
		s.Fsync = false
	}
	n.r, n.checked, n.led = New(n.id, s, 0), 0, nil
}

func (w *world) run() {
	for range 200 + w.rng.IntN(400) {
		w.move()
		if w.wrong != nil {
			return
		}
	}
}

func (w *world) move() {
	w.now = w.now.Add(time.Duration(w.rng.Int64N(int64(w.step))))
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch k := w.rng.IntN(100); {
	case k < 10:
		w.produce(n)
	case k < 20:
		w.sync(n)
	case k < 40:
		w.ask(n)
	case k < 75:
		w.deliver()
	case k < 80:
		w.wish(n)
	case k < 90:
		w.learn(n)
	case k < 91:
		w.fence(n.id)
	case k < 92:
		w.away = w.nodes[w.rng.IntN(len(w.nodes))]
	case k < 96:
		w.unfence(n)
	case k < 97:
		w.prefer(n.id)
	case !n.up:
		w.start(n)
	case w.rng.IntN(100) < w.wild:
		w.crash(n)
	}
}

func (w *world) produce(n *node) {
	for range w.nodes { // Find a node that considers itself the leader.
		if n.up && n.r.Leads() {
			break
		}
		n = w.nodes[int(n.id)%len(w.nodes)]
	}
	if !n.up || !n.r.Leads() {
		return
	}
	w.values++
	n.log = append(n.log, entry{n.r.Epoch(), w.values})
	w.handle(n, Appended{n.end(), w.now})
}

// sync ends a sync, and begins the next.
func (w *world) sync(n *node) {
	if n.up {
		n.synced, n.syncing = max(n.synced, n.syncing), len(n.log)
		w.handle(n, Synced{model.Offset(n.synced)})
	}
}

// handle applies an input to a node, and checks that it agrees with all others on the committed records.
func (w *world) handle(n *node, in Input) {
	n.r.Handle(in)
	w.check(n)
}

func (w *world) check(n *node) {
	for ; n.checked < int(n.r.Committed()); n.checked++ {
		at := n.checked
		switch {
		case at >= len(n.log):
			w.fail("node %d has high watermark %d and only %d records", n.id, n.r.Committed(), len(n.log))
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

func (w *world) node(id model.NodeID) *node {
	if id == model.NoNode {
		return nil
	}
	return w.nodes[id-1]
}

// ask sends a follower's fetch.
func (w *world) ask(n *node) {
	to := w.node(n.r.Leader())
	if !n.up || to == nil || to == n || n.knows == 0 {
		return
	}
	q := question{from: n, to: to, life: n.life, epoch: n.r.Epoch(), end: len(n.log), synced: n.synced, lastEpoch: model.NoEpoch}
	if q.end > 0 {
		q.lastEpoch = n.log[q.end-1].epoch
	}
	w.net = append(w.net, q)
}

// deliver delivers a random message, drops it, or leaves a duplicate in the network.
func (w *world) deliver() {
	if len(w.net) == 0 {
		return
	}
	i := w.rng.IntN(len(w.net))
	m := w.net[i]
	if _, once := m.(request); once || w.rng.IntN(10) > 0 { // AlterPartition requests are numbered and never duplicated.
		w.net = slices.Delete(w.net, i, i+1)
	}
	if w.rng.IntN(10) > 0 {
		w.receive(m)
	}
}

func (w *world) receive(m any) {
	switch m := m.(type) {
	case question:
		w.asked(m)
	case answer:
		w.answered(m)
	case request:
		w.requested(m)
	case reply:
		// A rejection is not final while a retry of the request may still be accepted.
		if m.from.up && m.from.life == m.life && m.sent == m.from.sent && !w.isAsked(m.request) {
			m.from.r.Answered(m.wish, true)
			w.check(m.from)
		}
	}
}

func (w *world) asked(q question) {
	n := q.to
	if !n.up || w.away == n || w.away == q.from || !n.r.Leads() || q.epoch != n.r.Epoch() && w.without != epochs {
		return
	}
	a := answer{question: q}
	if q.end > 0 {
		a.at = newest(n.log, q.lastEpoch)
		a.diverged = a.at.epoch < q.lastEpoch || a.at.end < q.end
	}
	if !a.diverged || w.without == compared {
		life := q.life
		if w.without == lives {
			life = -1
		}
		w.logf("%d learns in epoch %d that %d has %d, synced %d", n.id, n.r.Epoch(), q.from.id, q.end, q.synced)
		w.handle(n, Reported{Follower{q.from.id, life}, model.Offset(q.end), model.Offset(q.synced), w.now})
	}
	if !a.diverged && q.end < len(n.log) {
		to := q.end + 1 + w.rng.IntN(len(n.log)-q.end)
		a.entries = slices.Clone(n.log[q.end:to])
	}
	a.committed = n.r.Committed()
	w.net = append(w.net, a)
}

func (w *world) answered(a answer) {
	n := a.from
	if !n.up || n.life != a.life || n.r.Leads() || n.r.Epoch() != a.epoch {
		return
	}
	if a.diverged {
		if a.end != len(n.log) || a.lastEpoch != n.log[a.end-1].epoch {
			return
		}
		if to := min(a.at.end, newest(n.log, a.at.epoch).end); to < len(n.log) {
			w.cut(n, to)
		}
		return
	}
	if a.end == len(n.log) && len(a.entries) > 0 {
		n.log = append(n.log, a.entries...)
		w.handle(n, Appended{n.end(), w.now})
	}
	w.handle(n, Learned{a.committed})
}

func (w *world) cut(n *node, to int) {
	if to < int(n.r.Committed()) {
		w.fail("node %d truncates its log to %d, %d are committed", n.id, to, n.r.Committed())
	}
	w.logf("%d truncates its log to %d", n.id, to)
	n.log = n.log[:to:to]
	n.synced, n.syncing, n.checked = to, to, min(n.checked, to)
	w.handle(n, Cut{0, n.end()})
}

func (w *world) wish(n *node) {
	if !n.up {
		return
	}
	w.handle(n, Passed{w.now})
	if wish, ok := n.r.Wish(); ok {
		w.logf("%d wants %v", n.id, wish)
	}
	if n.r.asking { // Retry while there is no response.
		n.sent++
		w.net = append(w.net, request{n, n.life, n.r.asked, n.sent})
	}
	if w.without == maximal {
		for i := range n.r.peers {
			n.r.peers[i].joining = false
		}
	}
}

// isAsked reports whether a retry of a request is still in the network.
func (w *world) isAsked(q request) bool {
	return slices.ContainsFunc(w.net, func(m any) bool {
		r, ok := m.(request)
		return ok && r.from == q.from && r.life == q.life
	})
}

// learn gives a node the next assignment.
func (w *world) learn(n *node) {
	if !n.up || n.knows == len(w.truth) {
		return
	}
	a := w.truth[n.knows]
	n.knows++
	if n.r.Leads() {
		n.led = n.r.peers
	}
	w.handle(n, Assigned{a, n.end(), model.Offset(n.synced)})
	for i := range n.r.peers {
		p := &n.r.peers[i]
		if w.without == begins {
			n.r.begun, p.caughtUp = 0, w.now
		}
		if w.without == forgotten && len(n.led) > 0 {
			p.end, p.synced = n.led[i].end, n.led[i].synced
		}
	}
}

// The remaining methods model Kafka's controller, with eligible leader replicas (KIP-966).
//
// decide publishes the next assignment.

// decide puts the next assignment in force.
func (w *world) decide(members []model.NodeID, leader model.NodeID) {
	was := w.truth[len(w.truth)-1]
	a := Assignment{Epoch: was.Epoch, PartitionEpoch: was.PartitionEpoch + 1, Leader: leader, Members: members, Replicas: was.Replicas}
	if leader != was.Leader {
		a.Epoch++
	}
	if len(members) >= w.minimum() {
		w.elr = nil
	} else {
		for _, id := range was.Members {
			if !slices.Contains(members, id) && !slices.Contains(w.elr, id) {
				w.elr = append(w.elr, id)
			}
		}
		w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return slices.Contains(members, id) })
	}
	w.logf("decided: %+v, eligible %v", a, w.elr)
	w.truth = append(w.truth, a)
}

func (w *world) minimum() int { return min(w.settings.MinInSync, len(w.nodes)) }

// requested handles an AlterPartition request.
func (w *world) requested(q request) {
	a := w.truth[len(w.truth)-1]
	if q.wish.LeaderEpoch != a.Epoch || q.wish.PartitionEpoch != a.PartitionEpoch || a.Leader != q.from.id {
		return // The leader learns the outcome from the next assignment.
	}
	members := []model.NodeID{}
	for _, f := range q.wish.InSync {
		if w.fenced[f.ID] || f.ID != q.from.id && f.Epoch >= 0 && f.Epoch != w.nodes[f.ID-1].life {
			w.net = append(w.net, reply{q})
			return
		}
		members = append(members, f.ID)
	}
	for _, id := range members {
		if !slices.Contains(a.Members, id) && !w.node(id).lost {
			delete(w.damaged, id)
		}
	}
	w.decide(members, a.Leader)
}

// fence takes a node out of service, whether it is dead or not.
func (w *world) fence(id model.NodeID) {
	if w.fenced[id] {
		return
	}
	w.fenced[id] = true
	a := w.truth[len(w.truth)-1]
	members := slices.DeleteFunc(slices.Clone(a.Members), func(m model.NodeID) bool { return m == id })
	if len(members) < len(a.Members) || a.Leader == id {
		w.elect(members)
	}
}

// elect chooses a leader, keeping the current one if possible.
func (w *world) elect(members []model.NodeID) {
	a := w.truth[len(w.truth)-1]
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
	if leader != a.Leader || !slices.Equal(members, a.Members) {
		w.decide(members, leader)
	}
}

// prefer moves leadership to another ISR member.
func (w *world) prefer(id model.NodeID) {
	if a := w.truth[len(w.truth)-1]; a.Leader != id && !w.fenced[id] && slices.Contains(a.Members, id) {
		w.decide(a.Members, id)
	}
}

func (w *world) unfence(n *node) {
	if !n.up || !w.fenced[n.id] {
		return
	}
	delete(w.fenced, n.id)
	if a := w.truth[len(w.truth)-1]; a.Leader == model.NoNode {
		w.elect(a.Members)
	}
}

// crash kills a node. It keeps its log, loses the unsynced part, or loses its disk.
func (w *world) crash(n *node) {
	keep := len(n.log)
	switch w.rng.IntN(4) {
	case 0:
		keep = n.synced + w.rng.IntN(keep-n.synced+1)
	case 1:
		if w.rng.IntN(3) == 0 {
			keep = 0
		}
	}
	w.die(n, keep)
}

// die stops a node and keeps at least keep records. It keeps all if a loss would exceed what min.insync.replicas
// tolerates.
func (w *world) die(n *node, keep int) {
	n.up = false
	covered := w.settings.Fsync && keep >= n.synced
	if !covered && keep < len(n.log) {
		was := w.damaged[n.id]
		if w.damaged[n.id], n.lost = true, true; len(w.damaged) >= w.minimum() {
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
func (w *world) start(n *node) {
	n.up, n.synced, n.syncing = true, len(n.log), len(n.log)
	n.life += int64(len(w.nodes))
	w.fenced[n.id] = true
	a := w.truth[len(w.truth)-1]
	members := a.Members
	if n.lost {
		w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return id == n.id })
		members = slices.DeleteFunc(slices.Clone(members), func(id model.NodeID) bool { return id == n.id })
	}
	if a.Leader == n.id || len(members) < len(a.Members) {
		w.elect(members)
		if n.lost {
			w.elr = slices.DeleteFunc(w.elr, func(id model.NodeID) bool { return id == n.id })
		}
	}
	n.lost = false
	w.begin(n)
	n.knows = len(w.truth) - 1
	w.learn(n)
}

// round has each node perform every action once, in order.
func (w *world) round(nodes ...*node) {
	w.now = w.now.Add(w.step)
	for _, n := range nodes {
		for n.knows < len(w.truth) {
			w.learn(n)
		}
		w.sync(n)
		w.sync(n)
		w.ask(n)
		w.wish(n)
	}
	w.drain()
}

// drain delivers all messages in the network.
func (w *world) drain() {
	for len(w.net) > 0 && w.wrong == nil {
		m := w.net[0]
		w.net = w.net[1:]
		w.receive(m)
	}
}

// heal ends all faults, and checks that every replica rejoins the ISR and has all committed records.
func (w *world) heal() {
	w.net, w.away = nil, nil
	for _, n := range w.nodes {
		if !n.up {
			w.start(n)
		}
		w.unfence(n)
	}
	for range 100 {
		w.round(w.nodes...)
	}
	a := w.truth[len(w.truth)-1]
	if len(a.Members) != len(w.nodes) {
		w.fail("at the end only %v are in sync", a.Members)
	}
	for _, n := range w.nodes {
		if !slices.Equal(n.log, w.nodes[0].log) || len(n.log) != len(w.committed) || int(n.r.Committed()) != len(n.log) {
			w.fail("at the end node %d has %d records, %d committed, %d were", n.id, len(n.log), n.r.Committed(), len(w.committed))
		}
	}
}
