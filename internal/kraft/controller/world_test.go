package controller

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

var usual = flag.Int("controller.worlds", 1500, "worlds of TestWorlds, times $BARNABAS_WORLDS")

// Brokers that die, return, lose what they had not synced or all they had, that
// are cut off and lead on, whose requests come late; min.insync.replicas changes,
// replicas move. What was committed is there whenever a leader is elected by the
// rules, and once all are back, everything heals.
func TestWorlds(t *testing.T) {
	n := seeds.Count(*usual)
	c := newCluster(t)
	total := tally{}
	for seed := range seeds.Each(t, *usual) {
		w := newWorld(c.rules.Config, seed, none)
		w.run()
		if total.add(w.tally); w.wrong != nil {
			t.Fatalf("seed %d: %v", seed, w.wrong)
		}
		if seeds.Single() {
			return
		}
	}
	t.Logf("%+v", total)
	if v := reflect.ValueOf(total); n >= 50 {
		for i := range v.NumField() {
			if v.Field(i).Int() == 0 {
				t.Errorf("never happened: %s", v.Type().Field(i).Name)
			}
		}
	}
}

// Each rule is needed: without it some world loses records, or never heals.
func TestWorldsNeedTheirRules(t *testing.T) {
	c := newCluster(t)
	for without := none + 1; without < rules; without++ {
		name, first := shownBy(without)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := first; seed < first+20_000; seed++ {
				w := newWorld(c.rules.Config, seed, without)
				if w.run(); w.wrong != nil {
					t.Logf("seed %d: %v", seed, w.wrong)
					return
				}
			}
			t.Error("no world misses it")
		})
	}
}

// rule is a rule that a world goes without.
type rule int

const (
	none rule = iota
	// crashesCount: a replica that may have lost records is no longer eligible.
	crashesCount
	// disksCount: neither is one whose directory is gone.
	disksCount
	// membersHaveEpochs: who restarted does not join by what it had before (KIP-903).
	membersHaveEpochs
	// stateIsCompared: an in-sync set is changed by who knows the one there is.
	stateIsCompared
	// eligibleEnds: who was eligible is not once records are committed again.
	eligibleEnds
	// minimumClears: nor when fewer replicas are needed.
	minimumClears
	// eligibleAreKept: who has all records is known as long as nobody leads.
	eligibleAreKept
	// metadataIsAwaited: a leader counts without those who left only once its own
	// metadata says so. Else it may not know yet that more replicas are needed.
	metadataIsAwaited
	// registrationIsAwaited: a broker that starts looks at no partition before its
	// metadata has its registration. Else it goes on leading, with what is left.
	registrationIsAwaited
	rules
)

// shownBy is a rule's name, and a world that shows what each is for. After a
// change of the worlds it may be another one: then the search takes longer.
func shownBy(r rule) (name string, seed uint64) {
	switch r {
	case crashesCount:
		return "crashes count", 74
	case disksCount:
		return "disks count", 38
	case membersHaveEpochs:
		return "members have epochs", 7978
	case stateIsCompared:
		return "state is compared", 242
	case eligibleEnds:
		return "eligible ends", 38
	case minimumClears:
		return "minimum clears", 711
	case eligibleAreKept:
		return "eligible are kept", 7
	case metadataIsAwaited:
		return "metadata is awaited", 2776
	case registrationIsAwaited:
		return "registration is awaited", 392
	}
	return "none", 0
}

// tally counts what happened, lest a world in which nothing happens passes.
type tally struct {
	Committed, Elections, FromELR, Unclean, Leaderless, Crashes, Wiped, Shutdowns, Refused, Moves, Minimums int
}

func (a *tally) add(b tally) {
	to, from := reflect.ValueOf(a).Elem(), reflect.ValueOf(b)
	for i := range from.NumField() {
		to.Field(i).SetInt(to.Field(i).Int() + from.Field(i).Int())
	}
}

// world is one partition on some brokers, and their controller.
type world struct {
	tally
	rng     *rand.Rand
	now     time.Time
	rules   Rules
	track   *metadata.Tracker
	live    *Liveness
	images  []*metadata.Image // All there were: brokers see them late.
	nodes   []*member
	mail    []func() // Requests on their way.
	without rule
	synced  bool // The topic has durability=fsync, and the brokers keep to it.
	quiet   bool // No more disasters.

	value int
	truth []int // What is committed.
	// joining are those that a leader vouches for just now.
	joining []model.NodeID
	// lossy is the epoch of the last unclean election. Who leads from then on says
	// what is left, if he has not yet.
	lossy model.Epoch
	left  bool
	wrong error
}

type entry struct {
	epoch model.Epoch
	value int
}

// member is a broker: what is on its disk, and what it knows while it runs.
type member struct {
	id      model.NodeID
	dir     model.UUID
	log     []entry
	synced  int
	stopped int64 // The epoch in which it last stopped in order, or -1.

	up      bool
	cut     bool // From the controller.
	epoch   int64
	seen    int // How many images.
	leading *office
}

// office is what a leader knows.
type office struct {
	epoch          model.Epoch
	from           int // Where its log ended when it began.
	partitionEpoch int32
	isr, wish      []model.NodeID
	asking         bool
	ends           map[model.NodeID]reported
	committed      int
}

type reported struct {
	broker int64
	end    int
}

func newWorld(b *config.Broker, seed uint64, without rule) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 11)), now: time.Unix(1e9, 0), without: without}
	w.synced = w.rng.IntN(2) == 0
	for i := range 3 + w.rng.IntN(3) {
		w.nodes = append(w.nodes, &member{id: model.NodeID(i + 1), dir: model.UUID{byte(i + 1)}, stopped: -1})
	}
	w.rules = Rules{
		Config: b, Effective: func(*metadata.Image) *config.Broker { return b }, Random: rand.NewChaCha8([32]byte{byte(seed)}),
		Place: func(model.Partition) model.UUID { return w.nodes[0].dir },
	}
	w.track = metadata.NewTracker(metadata.Empty())
	w.apply(Format())
	w.live = NewLiveness(w.rules, w.image(), 0, sessionTimeout, w.now)
	for _, n := range w.nodes {
		w.start(n)
		w.see(n, len(w.images))
		w.beat(n)
	}
	durability := map[bool]string{true: "fsync", false: "os"}[w.synced]
	records, created, err := w.rules.CreateTopics(w.image(), []TopicSpec{{Name: "t", Partitions: 1, Replication: 3, Configs: []config.Override{
		{Name: minISR, Value: new(strconv.Itoa(1 + w.rng.IntN(2)))}, {Name: "durability", Value: &durability},
	}}})
	if err != nil || created[0].Err != nil {
		w.fail("%v, %v", err, created)
		return w
	}
	w.apply(records)
	return w
}

func (w *world) fail(format string, args ...any) {
	if w.wrong == nil {
		w.wrong = fmt.Errorf(format, args...)
	}
}

func (w *world) image() *metadata.Image { return w.track.Image() }

func partitionOf(image *metadata.Image) *metadata.Partition {
	if t := image.Topic("t"); t != nil {
		return t.Partitions[0]
	}
	return nil
}

// apply commits records, and looks whether the partition may become that.
func (w *world) apply(records []metadata.Record) {
	if len(records) == 0 {
		return
	}
	was := partitionOf(w.image())
	if _, err := w.track.Apply(w.image().End(), w.forget(records)); err != nil {
		w.fail("%v", err)
		return
	}
	w.images = append(w.images, w.image())
	if now := partitionOf(w.image()); was != nil && now != was {
		if len(without(now.ISR, now.Replicas)) > 0 {
			w.fail("in sync, and no replica: %+v", now)
		}
		w.judge(was, now)
	}
}

// forget leaves out what a rule would have written.
func (w *world) forget(records []metadata.Record) []metadata.Record {
	var out []metadata.Record
	for _, r := range records {
		switch m := r.Message.(type) {
		case *wire.PartitionChangeRecord:
			if w.without == eligibleEnds && m.EligibleLeaderReplicas != nil && len(m.EligibleLeaderReplicas) == 0 {
				m.EligibleLeaderReplicas = nil
			}
			if w.without == eligibleAreKept && len(m.EligibleLeaderReplicas) > 0 {
				m.EligibleLeaderReplicas = []int32{}
			}
		case *wire.ClearElrRecord:
			if w.without == minimumClears {
				continue
			}
		}
		out = append(out, r)
	}
	return out
}

func (w *world) judge(was, now *metadata.Partition) {
	complete := slices.Concat(was.ISR, was.ELR, w.joining)
	elected := now.Leader != model.NoNode && now.LeaderEpoch > was.LeaderEpoch
	unclean := elected && !slices.Contains(complete, now.Leader)
	able := func(n model.NodeID) bool { return serves(w.image().Broker(n), now) }
	switch {
	case now.PartitionEpoch <= was.PartitionEpoch || now.LeaderEpoch < was.LeaderEpoch || now.Leader != was.Leader && now.LeaderEpoch == was.LeaderEpoch:
		w.fail("epochs went from %+v to %+v", was, now)
	case now.Leader != model.NoNode && !slices.Contains(now.ISR, now.Leader):
		w.fail("the leader is not in sync: %+v", now)
	case w.without == none && slices.ContainsFunc(now.ELR, func(n model.NodeID) bool { return slices.Contains(now.ISR, n) }):
		w.fail("in sync, and beside it: %+v", now)
	case now.Leader == model.NoNode && slices.ContainsFunc(slices.Concat(now.ISR, now.ELR), able):
		w.fail("nobody leads, though somebody could: %+v", now)
	case unclean && (len(was.LastKnownELR) != 1 || was.LastKnownELR[0] != now.Leader || now.Recovery != recovering):
		w.fail("elected uncleanly: from %+v to %+v", was, now)
	}
	if elected {
		w.Elections++
	}
	if elected && len(was.ISR) == 0 && !unclean {
		w.FromELR++
	}
	if unclean {
		w.Unclean++
		w.lossy, w.left = now.LeaderEpoch, false
		if w.synced && w.Wiped == 0 {
			w.fail("unclean, though nobody lost anything: from %+v to %+v", was, now)
		}
	}
	if now.Leader == model.NoNode {
		w.Leaderless++
	}
}

func (w *world) run() {
	for range 600 {
		if w.wrong != nil {
			return
		}
		w.step()
	}
	w.heal()
}

// step lets something happen.
func (w *world) step() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch p := w.rng.IntN(1000); {
	case p < 200:
		w.produce(n)
	case p < 500:
		w.fetch(n, w.nodes[w.rng.IntN(len(w.nodes))])
	case p < 620:
		if n.up && !n.cut && n.seen < len(w.images) {
			w.see(n, n.seen+1+w.rng.IntN(len(w.images)-n.seen))
		}
	case p < 660:
		n.synced = len(n.log)
	case p < 760:
		w.beat(n)
	case p < 860:
		w.propose(n)
	case p < 930:
		w.deliver()
	case p < 950:
		w.pass(time.Duration(w.rng.Int64N(int64(sessionTimeout / 6))))
	case p < 980:
		if !n.up {
			w.start(n)
		}
	case !w.quiet:
		w.disaster(n)
	}
}

func (w *world) disaster(n *member) {
	switch p := w.rng.IntN(20); {
	case p < 5 && n.up:
		w.crash(n)
		if w.rng.IntN(2) == 0 { // Somebody starts it at once.
			w.start(n)
			w.see(n, len(w.images))
			w.beat(n)
		}
	case p < 6 && !n.up:
		w.Wiped++
		n.log, n.synced, n.stopped, n.dir = nil, 0, -1, model.UUID{byte(n.id), byte(w.rng.Uint32()), 1}
	case p < 10:
		n.cut = !n.cut
	case p < 11:
		w.stop(n)
	case p < 12 && n.up: // Wrongly.
		b := *w.image().Broker(n.id)
		b.Fenced = true
		w.apply(w.rules.amend(w.image(), &b))
	case p < 13:
		w.live = NewLiveness(w.rules, w.image(), 0, sessionTimeout, w.now)
	case p < 15:
		w.apply(w.rules.PreferLeaders(w.image()))
	case p < 17:
		w.reassign()
	default:
		w.minimum()
	}
}

func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.apply(w.live.Expire(w.image(), w.now))
}

// start registers a broker. It knows nothing until it has seen that.
func (w *world) start(n *member) {
	q := broker(byte(n.id))
	q.IncarnationID, q.LogDirs, q.PreviousBrokerEpoch = model.UUID{byte(n.id), byte(len(w.images)), byte(len(w.images) >> 8)}, []model.UUID{n.dir}, n.stopped
	if w.synced {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: SyncedVersion, MaxSupportedVersion: 1})
	}
	old := w.image().Broker(n.id)
	if w.without == crashesCount && old != nil && slices.Contains(old.Directories, n.dir) {
		q.PreviousBrokerEpoch = old.Epoch
	}
	if w.without == disksCount && old != nil {
		n.dir = old.Directories[0]
		q.LogDirs, q.PreviousBrokerEpoch = old.Directories, old.Epoch
	}
	records, answer := w.rules.BrokerRegistration(w.image(), clusterID, q, func(id model.NodeID) bool { return w.live.Heard(id, w.now) })
	if answer.ErrorCode != 0 {
		w.Refused++
		return
	}
	w.apply(records)
	n.up, n.cut, n.epoch, n.stopped, n.leading = true, false, answer.BrokerEpoch, -1, nil
	w.see(n, n.seen) // What its own copy of the metadata says.
}

// crash ends a process, with or without what the system had not written.
func (w *world) crash(n *member) {
	w.Crashes++
	n.up, n.leading = false, nil
	if w.rng.IntN(2) == 0 {
		n.log = n.log[:n.synced+w.rng.IntN(len(n.log)-n.synced+1)]
	}
	n.synced = len(n.log) // Recovery reads it, and syncs it.
}

// stop ends a process in order: when it may, or when it has waited long enough.
func (w *world) stop(n *member) {
	if !n.up || n.cut {
		return
	}
	for tries := 0; tries < 5 && !w.heartbeat(n, true).ShouldShutDown; tries++ {
		for _, other := range w.nodes {
			if other.up && !other.cut {
				w.see(other, len(w.images))
				w.beat(other)
			}
		}
	}
	w.Shutdowns++
	n.up, n.leading, n.synced, n.stopped = false, nil, len(n.log), n.epoch
}

func (w *world) beat(n *member) {
	if n.up && !n.cut {
		w.heartbeat(n, false)
	}
}

func (w *world) heartbeat(n *member, stop bool) *wire.BrokerHeartbeatResponse {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.WantShutDown = int32(n.id), n.epoch, stop
	if n.seen > 0 {
		q.CurrentMetadataOffset = int64(w.images[n.seen-1].End()) - 1
	}
	records, answer := w.live.Heartbeat(w.image(), q, w.now)
	if answer.ErrorCode != 0 {
		w.fail("heartbeat of %d: %v", n.id, wire.ErrorCode(answer.ErrorCode))
	}
	w.apply(records)
	return answer
}

// view is the partition as a broker sees it, or nil before it has seen its own
// registration.
func (w *world) view(n *member) *metadata.Partition {
	if !n.up || n.seen == 0 {
		return nil
	}
	if b := w.images[n.seen-1].Broker(n.id); (b == nil || b.Epoch != n.epoch) && w.without != registrationIsAwaited {
		return nil
	}
	return partitionOf(w.images[n.seen-1])
}

// see shows a broker newer metadata.
func (w *world) see(n *member, images int) {
	n.seen = images
	p := w.view(n)
	if p == nil {
		return
	}
	if i := slices.Index(p.Replicas, n.id); i < 0 {
		n.log, n.synced, n.leading = nil, 0, nil
		return
	} else if p.Directories[i] != n.dir && images == len(w.images) {
		w.assign(n)
	}
	if p.Leader != n.id {
		n.leading = nil
		return
	}
	if n.leading == nil || n.leading.epoch != p.LeaderEpoch {
		w.takeOffice(n, p)
	}
	w.adopt(n, p.PartitionEpoch, p.ISR)
}

// assign tells that a replica begins anew in another directory.
func (w *world) assign(n *member) {
	q := wire.NewAssignReplicasToDirsRequest()
	q.BrokerID, q.BrokerEpoch = int32(n.id), n.epoch
	q.Directories = []wire.AssignReplicasToDirsRequestDirectoryData{{ID: n.dir, Topics: []wire.AssignReplicasToDirsRequestTopicData{{
		TopicID: w.image().Topic("t").ID, Partitions: make([]wire.AssignReplicasToDirsRequestPartitionData, 1),
	}}}}
	records, answer := w.rules.AssignReplicasToDirs(w.image(), q)
	if answer.ErrorCode == 0 {
		w.apply(records)
	}
}

// takeOffice makes a broker the leader, who must have all that is committed.
func (w *world) takeOffice(n *member, p *metadata.Partition) {
	n.leading = &office{epoch: p.LeaderEpoch, from: len(n.log), partitionEpoch: -1, ends: map[model.NodeID]reported{}}
	has := 0
	for has < min(len(w.truth), len(n.log)) && w.truth[has] == n.log[has].value {
		has++
	}
	switch {
	case !w.left && p.LeaderEpoch >= w.lossy:
		w.truth, w.left = w.truth[:has], true
	case has < len(w.truth) && w.left && p.LeaderEpoch == partitionOf(w.image()).LeaderEpoch:
		w.fail("%d leads in epoch %d with %d of %d records", n.id, p.LeaderEpoch, has, len(w.truth))
	}
}

// adopt takes a newer in-sync set.
func (w *world) adopt(n *member, epoch int32, isr []model.NodeID) {
	if o := n.leading; epoch > o.partitionEpoch {
		o.partitionEpoch, o.isr, o.wish = epoch, isr, nil
	}
}

// end is how much of a log counts.
func (w *world) end(n *member) int {
	if w.synced {
		return n.synced
	}
	return len(n.log)
}

func (w *world) produce(n *member) {
	if o := n.leading; o != nil && !w.quiet {
		w.value++
		n.log = append(n.log, entry{o.epoch, w.value})
		w.commit(n)
	}
}

// fetch copies from a leader. The two must agree who he is.
func (w *world) fetch(n, leader *member) {
	o, p := leader.leading, w.view(n)
	if o == nil || p == nil || n == leader || p.Leader != leader.id || p.LeaderEpoch != o.epoch {
		return
	}
	if !slices.Contains(p.Replicas, n.id) || !slices.Contains(w.view(leader).Replicas, n.id) {
		return
	}
	same := 0
	for same < min(len(n.log), len(leader.log)) && n.log[same] == leader.log[same] {
		same++
	}
	n.log, n.synced = n.log[:same], min(n.synced, same)
	o.ends[n.id] = reported{n.epoch, w.end(n)}
	w.commit(leader)
	n.log = append(n.log, leader.log[same:min(len(leader.log), same+1+w.rng.IntN(8))]...)
}

// commit counts what all have that are in sync, or are about to be.
func (w *world) commit(n *member) {
	o, p := n.leading, w.view(n)
	needed, _ := strconv.Atoi(w.images[n.seen-1].Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "t"})[minISR])
	if len(o.isr) < min(needed, p.Copies()) {
		return
	}
	end := w.end(n)
	for _, m := range slices.Concat(o.isr, o.wish) {
		if m != n.id {
			end = min(end, o.ends[m].end)
		}
	}
	o.committed = max(o.committed, end)
	if w.lossy > o.epoch {
		return // Somebody else says what counts.
	}
	for i, e := range n.log[:o.committed] {
		switch {
		case i == len(w.truth):
			w.truth = append(w.truth, e.value)
			w.Committed++
		case w.truth[i] != e.value:
			w.fail("%d commits another record at %d in epoch %d", n.id, i, o.epoch)
			return
		}
	}
}

// propose asks for another in-sync set: one more who has caught up, or one less.
func (w *world) propose(n *member) {
	o := n.leading
	if o == nil || n.cut || o.asking {
		return
	}
	p, m := w.view(n), w.nodes[w.rng.IntN(len(w.nodes))].id
	wish := without(o.isr, []model.NodeID{m})
	if len(wish) == len(o.isr) {
		if end, ok := o.ends[m]; !ok || !slices.Contains(p.Replicas, m) || end.end < max(o.committed, o.from) {
			return
		}
		wish = append(wish, m)
	} else if m == n.id || w.quiet {
		return
	}
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(n.id), n.epoch
	x := wire.AlterPartitionRequestPartitionData{LeaderEpoch: int32(o.epoch), PartitionEpoch: o.partitionEpoch}
	for _, m := range wish {
		s := wire.AlterPartitionRequestBrokerState{BrokerID: int32(m), BrokerEpoch: o.ends[m].broker}
		if m == n.id {
			s.BrokerEpoch = n.epoch
		} else if _, known := o.ends[m]; !known || w.without == membersHaveEpochs {
			s.BrokerEpoch = anyEpoch
		}
		x.NewIsrWithEpochs = append(x.NewIsrWithEpochs, s)
	}
	q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: w.image().Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{x}}}
	o.wish, o.asking = append(o.wish, wish...), true
	w.mail = append(w.mail, func() { w.alter(n, o, q) })
}

// deliver brings a request to the controller, not in the order of their sending.
func (w *world) deliver() {
	if len(w.mail) > 0 {
		i := w.rng.IntN(len(w.mail))
		f := w.mail[i]
		w.mail = slices.Delete(w.mail, i, i+1)
		f()
	}
}

func (w *world) alter(n *member, o *office, q *wire.AlterPartitionRequest) {
	if w.without == stateIsCompared {
		x, p := &q.Topics[0].Partitions[0], partitionOf(w.image())
		x.PartitionEpoch = p.PartitionEpoch
	}
	records, answer := w.rules.AlterPartition(w.image(), q)
	w.joining = o.wish
	w.apply(records)
	o.asking, w.joining = false, nil
	if n.leading != o || !w.quiet && w.rng.IntN(4) == 0 {
		return // Nobody hears the answer.
	}
	if answer.ErrorCode != 0 {
		w.Refused++
		return
	}
	switch x := answer.Topics[0].Partitions[0]; wire.ErrorCode(x.ErrorCode) {
	case wire.None:
		if isr := nodesOf(x.Isr); len(without(o.isr, isr)) == 0 || w.without == metadataIsAwaited {
			w.adopt(n, x.PartitionEpoch, isr)
		}
	case wire.IneligibleReplica:
		w.Refused++
		o.wish = nil
	default:
		w.Refused++
	}
}

func nodesOf(list []int32) []model.NodeID {
	out := make([]model.NodeID, len(list))
	for i, n := range list {
		out[i] = model.NodeID(n)
	}
	return out
}

func (w *world) reassign() {
	to := make([]model.NodeID, 0, 3)
	for _, i := range w.rng.Perm(len(w.nodes))[:1+w.rng.IntN(3)] {
		to = append(to, w.nodes[i].id)
	}
	if w.rng.IntN(4) == 0 {
		to = nil
	}
	if w.rng.IntN(4) == 0 {
		w.apply(w.rules.Replace(w.image(), w.nodes[w.rng.IntN(len(w.nodes))].id, time.Time{}))
		return
	}
	if records, _ := w.rules.Reassign(w.image(), []Reassignment{{model.Partition{Topic: "t"}, to}}, false); len(records) > 0 {
		w.Moves++
		w.apply(records)
	}
}

func (w *world) minimum() {
	value := strconv.Itoa(1 + w.rng.IntN(2))
	records, _, err := w.rules.AlterConfigs(w.image(), []ConfigChange{{
		Resource: metadata.Resource{Type: metadata.ResourceTopic, Name: "t"}, Keys: []KeyChange{{Name: minISR, Value: value}},
	}})
	if err != nil {
		w.fail("%v", err)
	}
	if len(records) > 0 {
		w.Minimums++
		w.apply(records)
	}
}

// heal ends all disasters. Then all replicas have the same, and are in sync.
func (w *world) heal() {
	w.quiet = true
	for range 40 {
		for _, n := range w.nodes {
			if n.cut = false; !n.up {
				w.start(n)
			}
			if n.up {
				w.see(n, len(w.images))
				w.beat(n)
			}
		}
		for range 100 {
			w.step()
		}
		if w.wrong != nil || w.healed() {
			return
		}
	}
	w.fail("does not heal: %+v", partitionOf(w.image()))
}

func (w *world) healed() bool {
	p := partitionOf(w.image())
	if p.Leader == model.NoNode && len(p.ISR)+len(p.ELR) == 0 {
		records, errs := w.rules.ElectLeaders(w.image(), Unclean, []model.Partition{{Topic: "t"}}, func(model.Partition) bool { return false })
		if errs[0] == nil {
			w.lossy, w.left = p.LeaderEpoch+1, false
		}
		w.track.Apply(w.image().End(), records)
		w.images = append(w.images, w.image())
		return false
	}
	return p.Leader != model.NoNode && len(p.ISR) == len(p.Replicas) && len(p.Adding)+len(p.Removing) == 0
}
