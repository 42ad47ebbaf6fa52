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

var usual = flag.Int("controller.worlds", 1500, "number of seeds for TestSimulation, multiplied by $BARNABAS_WORLDS")

// Brokers crash and return, lose unsynced data or whole disks, keep leading while partitioned, and have their
// requests delayed. Meanwhile min.insync.replicas changes and replicas are reassigned. Every cleanly elected leader
// must have all committed records, and the partition must recover once all brokers are back.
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

// Each safety rule is needed: without it, some simulation loses records or never recovers.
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
			t.Error("no simulation fails without the rule")
		})
	}
}

// safetyRule is a rule that a simulation can disable.
type rule int

const (
	none rule = iota
	// ruleCrashClearsELR: a replica that may have lost records is no longer eligible.
	crashesCount
	// ruleLostDiskClearsELR: a replica whose directory is gone is no longer eligible.
	disksCount
	// ruleBrokerEpochsInISR: a restarted broker does not join the ISR with the progress of its last incarnation
	// (KIP-903).
	membersHaveEpochs
	// rulePartitionEpochChecked: only a leader that knows the current ISR may change it.
	stateIsCompared
	// ruleCommitClearsELR: the ELR is cleared once records can be committed again.
	eligibleEnds
	// ruleMinISRChangeClearsELR: the ELR is cleared when min.insync.replicas is lowered.
	minimumClears
	// ruleELRKeptWhileOffline: the ELR is kept as long as the partition has no leader.
	eligibleAreKept
	// ruleShrinkAwaitsMetadata: a leader commits without removed ISR members only once its own metadata shows the
	// removal. Otherwise it might not know yet that min.insync.replicas was raised.
	metadataIsAwaited
	// ruleStartAwaitsRegistration: a starting broker ignores all partitions until its metadata has its registration.
	// Otherwise it would continue to lead with a truncated log.
	registrationIsAwaited
	rules
)

// knownCounterexample returns a rule's name and a seed that fails without the rule. If the simulation changes, the
// search for such a seed starts there and takes longer.
func shownBy(r rule) (name string, seed uint64) {
	switch r {
	case crashesCount:
		return "crash clears ELR", 74
	case disksCount:
		return "lost disk clears ELR", 38
	case membersHaveEpochs:
		return "broker epochs in ISR", 7978
	case stateIsCompared:
		return "partition epoch checked", 242
	case eligibleEnds:
		return "commit clears ELR", 38
	case minimumClears:
		return "min ISR change clears ELR", 711
	case eligibleAreKept:
		return "ELR kept while offline", 7
	case metadataIsAwaited:
		return "shrink awaits metadata", 2776
	case registrationIsAwaited:
		return "start awaits registration", 392
	}
	return "none", 0
}

// eventCounts counts what happened, so that a simulation in which nothing happens cannot pass.
type tally struct {
	Committed, Elections, FromELR, Unclean, Leaderless, Crashes, Wiped, Shutdowns, Refused, Moves, Minimums int
}

func (a *tally) add(b tally) {
	to, from := reflect.ValueOf(a).Elem(), reflect.ValueOf(b)
	for i := range from.NumField() {
		to.Field(i).SetInt(to.Field(i).Int() + from.Field(i).Int())
	}
}

// simulation models one partition, its brokers and their controller.
type world struct {
	tally
	rng     *rand.Rand
	now     time.Time
	rules   Rules
	track   *metadata.Tracker
	live    *Liveness
	images  []*metadata.Image // Every image so far, because brokers see them late.
	nodes   []*member
	mail    []func() // Requests in flight.
	without rule
	synced  bool // The topic has durability=fsync, and the brokers honour it.
	quiet   bool // No more faults are injected.

	value int
	truth []int // The committed values.
	// joining holds the replicas that the current AlterPartition request adds to the ISR.
	joining []model.NodeID
	// uncleanEpoch is the epoch of the last unclean election. The first leader from then on determines which records
	// survive.
	lossy model.Epoch
	left  bool
	wrong error
}

type entry struct {
	epoch model.Epoch
	value int
}

// simBroker is a broker's disk contents and in-memory state.
type member struct {
	id      model.NodeID
	dir     model.UUID
	log     []entry
	synced  int
	stopped int64 // The broker epoch of its last clean shutdown, or -1.

	up      bool
	cut     bool // Partitioned from the controller.
	epoch   int64
	seen    int // The number of images that it has seen.
	leading *office
}

// leaderState is the in-memory state of a partition leader.
type office struct {
	epoch          model.Epoch
	from           int // The log end offset at the start of its epoch.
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

// apply commits records and checks the partition's transition.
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
			w.fail("an ISR member is not a replica: %+v", now)
		}
		w.judge(was, now)
	}
}

// dropDisabledRecords omits what the disabled rule would have written.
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
		w.fail("a replica is in both the ISR and the ELR: %+v", now)
	case now.Leader == model.NoNode && slices.ContainsFunc(slices.Concat(now.ISR, now.ELR), able):
		w.fail("no leader although a replica is electable: %+v", now)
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
			w.fail("unclean election although no replica lost records: from %+v to %+v", was, now)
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

// step performs one random action.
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
		if w.rng.IntN(2) == 0 { // It is restarted immediately.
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
	case p < 12 && n.up: // The broker is in fact alive.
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

// start registers a broker, which knows no partition until it has seen its registration.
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
	w.see(n, n.seen) // The state of its local metadata log.
}

// crash kills a broker, with or without the loss of its unsynced records.
func (w *world) crash(n *member) {
	w.Crashes++
	n.up, n.leading = false, nil
	if w.rng.IntN(2) == 0 {
		n.log = n.log[:n.synced+w.rng.IntN(len(n.log)-n.synced+1)]
	}
	n.synced = len(n.log) // Log recovery reads and syncs the log.
}

// stop shuts a broker down cleanly, once the controller permits it or the wait has timed out.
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

// showMetadata advances the metadata that a broker sees.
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

// assignDirectory reports that a replica starts empty in another directory.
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

// becomeLeader makes a broker the leader and checks that it has all committed records.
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

// adoptISR updates the leader's ISR if the partition epoch is newer.
func (w *world) adopt(n *member, epoch int32, isr []model.NodeID) {
	if o := n.leading; epoch > o.partitionEpoch {
		o.partitionEpoch, o.isr, o.wish = epoch, isr, nil
	}
}

// ackableEnd returns the offset up to which a broker may acknowledge its log.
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

// fetch replicates from a leader, if both brokers agree that it is the leader.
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

// commit advances the high watermark to the minimum over the ISR and the proposed ISR.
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
		return // A later leader determines what is committed.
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

// proposeISR requests an ISR change that adds a caught-up replica or removes a member.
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

// deliver delivers a random in-flight request to the controller.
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
		return // The response is lost.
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

// heal stops all faults and checks that the replicas converge and rejoin the ISR.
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
	w.fail("the partition does not recover: %+v", partitionOf(w.image()))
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
