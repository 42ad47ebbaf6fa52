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
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

var simulationSeeds = flag.Int("controller.seeds", 1500, "number of seeds for TestSimulation, multiplied by $BARNABAS_WORLDS")

// Brokers crash and return, lose unsynced data or whole disks, keep leading while partitioned, and have their
// requests delayed. Meanwhile min.insync.replicas changes and replicas are reassigned. Every cleanly elected leader
// must have all committed records, and the partition must recover once all brokers are back.
func TestSimulation(t *testing.T) {
	n := seeds.Count(*simulationSeeds)
	c := newCluster(t)
	total := eventCounts{}
	for seed := range seeds.Each(t, *simulationSeeds) {
		w := newSimulation(c.rules.Config, seed, allRules)
		w.run()
		if total.add(w.eventCounts); w.violation != nil {
			t.Fatalf("seed %d: %v", seed, w.violation)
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
func TestSimulationFailsWithoutEachSafetyRule(t *testing.T) {
	c := newCluster(t)
	for disabledRule := allRules + 1; disabledRule < ruleCount; disabledRule++ {
		name, first := knownCounterexample(disabledRule)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := first; seed < first+20_000; seed++ {
				w := newSimulation(c.rules.Config, seed, disabledRule)
				if w.run(); w.violation != nil {
					t.Logf("seed %d: %v", seed, w.violation)
					return
				}
			}
			t.Error("no simulation fails without the rule")
		})
	}
}

// safetyRule is a rule that a simulation can disable.
type safetyRule int

const (
	allRules safetyRule = iota
	// ruleCrashClearsELR: a replica that may have lost records is no longer eligible.
	ruleCrashClearsELR
	// ruleLostDiskClearsELR: a replica whose directory is gone is no longer eligible.
	ruleLostDiskClearsELR
	// ruleBrokerEpochsInISR: a restarted broker does not join the ISR with the progress of its last incarnation
	// (KIP-903).
	ruleBrokerEpochsInISR
	// rulePartitionEpochChecked: only a leader that knows the current ISR may change it.
	rulePartitionEpochChecked
	// ruleCommitClearsELR: the ELR is cleared once records can be committed again.
	ruleCommitClearsELR
	// ruleMinISRChangeClearsELR: the ELR is cleared when min.insync.replicas is lowered.
	ruleMinISRChangeClearsELR
	// ruleELRKeptWhileOffline: the ELR is kept as long as the partition has no leader.
	ruleELRKeptWhileOffline
	// ruleShrinkAwaitsMetadata: after an ISR shrink, a leader stops waiting for the removed members only once its own
	// metadata shows the removal. Otherwise it might not know yet that min.insync.replicas was raised.
	ruleShrinkAwaitsMetadata
	// ruleStartAwaitsRegistration: a starting broker ignores all partitions until its metadata has its registration.
	// Otherwise it would continue to lead with a truncated log.
	ruleStartAwaitsRegistration
	ruleCount
)

// knownCounterexample returns a rule's name and a seed that fails without the rule. If the simulation changes, the
// search for such a seed starts there and takes longer.
func knownCounterexample(r safetyRule) (name string, seed uint64) {
	switch r {
	case ruleCrashClearsELR:
		return "crash clears ELR", 74
	case ruleLostDiskClearsELR:
		return "lost disk clears ELR", 38
	case ruleBrokerEpochsInISR:
		return "broker epochs in ISR", 7978
	case rulePartitionEpochChecked:
		return "partition epoch checked", 242
	case ruleCommitClearsELR:
		return "commit clears ELR", 38
	case ruleMinISRChangeClearsELR:
		return "min ISR change clears ELR", 711
	case ruleELRKeptWhileOffline:
		return "ELR kept while offline", 7
	case ruleShrinkAwaitsMetadata:
		return "shrink awaits metadata", 2776
	case ruleStartAwaitsRegistration:
		return "start awaits registration", 392
	}
	return "none", 0
}

// eventCounts counts what happened, so that a simulation in which nothing happens cannot pass.
type eventCounts struct {
	Committed, Elections, FromELR, Unclean, Leaderless, Crashes, Wiped, Shutdowns, Rejected, Moves, MinISRChanges int
}

func (a *eventCounts) add(b eventCounts) {
	to, from := reflect.ValueOf(a).Elem(), reflect.ValueOf(b)
	for i := range from.NumField() {
		to.Field(i).SetInt(to.Field(i).Int() + from.Field(i).Int())
	}
}

// simulation models one partition, its brokers and their controller.
type simulation struct {
	eventCounts
	rng           *rand.Rand
	now           time.Time
	rules         Rules
	tracker       *metadata.Tracker
	liveness      *controllerTerm
	images        []*metadata.Image // Every image so far, because brokers see them late.
	nodes         []*simBroker
	inFlight      []func() // Requests in flight.
	disabledRule  safetyRule
	synced        bool // The topic has durability=fsync, and the brokers honour it.
	faultsStopped bool // No more faults are injected.

	value     int
	committed []int // The committed values.
	// joining holds the replicas that the current AlterPartition request adds to the ISR.
	joining []model.NodeID
	// uncleanEpoch is the epoch of the last unclean election. The first leader in that epoch or a later one determines
	// which records survive.
	uncleanEpoch model.Epoch
	left         bool
	violation    error
}

type entry struct {
	epoch model.Epoch
	value int
}

// simBroker is a broker's disk contents and in-memory state.
type simBroker struct {
	id      model.NodeID
	dir     model.UUID
	log     []entry
	synced  int
	stopped int64 // The broker epoch of its last clean shutdown, or -1.

	up       bool
	isolated bool // Partitioned from the controller.
	epoch    int64
	seen     int // The number of images that it has seen.
	leading  *leaderState
}

// leaderState is the in-memory state of a partition leader.
type leaderState struct {
	epoch            model.Epoch
	epochStart       int // The log end offset at the start of its epoch.
	partitionEpoch   int32
	isr, proposedISR []model.NodeID
	alterInFlight    bool
	ends             map[model.NodeID]followerProgress
	committed        int
}

type followerProgress struct {
	broker int64
	end    int
}

func newSimulation(b *config.Broker, seed uint64, disabledRule safetyRule) *simulation {
	w := &simulation{rng: rand.New(rand.NewPCG(seed, 11)), now: time.Unix(1e9, 0), disabledRule: disabledRule}
	w.synced = w.rng.IntN(2) == 0
	for i := range 3 + w.rng.IntN(3) {
		w.nodes = append(w.nodes, &simBroker{id: model.NodeID(i + 1), dir: model.UUID{byte(i + 1)}, stopped: -1})
	}
	w.rules = Rules{
		Config: b, Effective: func(*metadata.Image) *config.Broker { return b }, Random: rand.NewChaCha8([32]byte{byte(seed)}),
		Place: func(model.Partition) model.UUID { return w.nodes[0].dir },
	}
	w.tracker = metadata.NewTracker(metadata.Empty())
	w.apply(Bootstrap(1))
	w.liveness = newTerm(w.rules, w.image(), 0, w.now)
	for _, n := range w.nodes {
		w.start(n)
		w.showMetadata(n, len(w.images))
		w.heartbeatIfConnected(n)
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

func (w *simulation) fail(format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf(format, args...)
	}
}

func (w *simulation) image() *metadata.Image { return w.tracker.Image() }

func partitionOf(image *metadata.Image) *metadata.Partition {
	if t := image.Topic("t"); t != nil {
		return t.Partitions[0]
	}
	return nil
}

// apply commits records and checks the partition's transition.
func (w *simulation) apply(records []metadata.Record) {
	if len(records) == 0 {
		return
	}
	before := partitionOf(w.image())
	if _, err := w.tracker.Apply(w.image().End(), w.dropDisabledRecords(records)); err != nil {
		w.fail("%v", err)
		return
	}
	w.images = append(w.images, w.image())
	if now := partitionOf(w.image()); before != nil && now != before {
		if len(without(now.ISR, now.Replicas)) > 0 {
			w.fail("an ISR member is not a replica: %+v", now)
		}
		w.checkTransition(before, now)
	}
}

// dropDisabledRecords omits what the disabled rule would have written.
func (w *simulation) dropDisabledRecords(records []metadata.Record) []metadata.Record {
	var out []metadata.Record
	for _, r := range records {
		switch m := r.Message.(type) {
		case *wire.PartitionChangeRecord:
			if w.disabledRule == ruleCommitClearsELR && m.EligibleLeaderReplicas != nil && len(m.EligibleLeaderReplicas) == 0 {
				m.EligibleLeaderReplicas = nil
			}
			if w.disabledRule == ruleELRKeptWhileOffline && len(m.EligibleLeaderReplicas) > 0 {
				m.EligibleLeaderReplicas = []int32{}
			}
		case *wire.ClearElrRecord:
			if w.disabledRule == ruleMinISRChangeClearsELR {
				continue
			}
		}
		out = append(out, r)
	}
	return out
}

func (w *simulation) checkTransition(before, now *metadata.Partition) {
	complete := slices.Concat(before.ISR, before.ELR, w.joining)
	elected := now.Leader != model.NoNode && now.LeaderEpoch > before.LeaderEpoch
	unclean := elected && !slices.Contains(complete, now.Leader)
	canLead := func(n model.NodeID) bool { return hasOnlineReplica(w.image().Broker(n), now) }
	switch {
	case now.PartitionEpoch <= before.PartitionEpoch || now.LeaderEpoch < before.LeaderEpoch || now.Leader != before.Leader && now.LeaderEpoch == before.LeaderEpoch:
		w.fail("epochs went from %+v to %+v", before, now)
	case now.Leader != model.NoNode && !slices.Contains(now.ISR, now.Leader):
		w.fail("the leader is not in sync: %+v", now)
	case w.disabledRule == allRules && slices.ContainsFunc(now.ELR, func(n model.NodeID) bool { return slices.Contains(now.ISR, n) }):
		w.fail("a replica is in both the ISR and the ELR: %+v", now)
	case now.Leader == model.NoNode && slices.ContainsFunc(slices.Concat(now.ISR, now.ELR), canLead):
		w.fail("no leader although a replica is electable: %+v", now)
	case unclean && (len(before.LastKnownELR) != 1 || before.LastKnownELR[0] != now.Leader || now.Recovery != recovering):
		w.fail("elected uncleanly: from %+v to %+v", before, now)
	}
	if elected {
		w.Elections++
	}
	if elected && len(before.ISR) == 0 && !unclean {
		w.FromELR++
	}
	if unclean {
		w.Unclean++
		w.uncleanEpoch, w.left = now.LeaderEpoch, false
		if w.synced && w.Wiped == 0 {
			w.fail("unclean election although no replica lost records: from %+v to %+v", before, now)
		}
	}
	if now.Leader == model.NoNode {
		w.Leaderless++
	}
}

func (w *simulation) run() {
	for range 600 {
		if w.violation != nil {
			return
		}
		w.step()
	}
	w.heal()
}

// step performs one random action.
func (w *simulation) step() {
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch p := w.rng.IntN(1000); {
	case p < 200:
		w.produce(n)
	case p < 500:
		w.fetch(n, w.nodes[w.rng.IntN(len(w.nodes))])
	case p < 620:
		if n.up && !n.isolated && n.seen < len(w.images) {
			w.showMetadata(n, n.seen+1+w.rng.IntN(len(w.images)-n.seen))
		}
	case p < 660:
		n.synced = len(n.log)
	case p < 760:
		w.heartbeatIfConnected(n)
	case p < 860:
		w.proposeISR(n)
	case p < 930:
		w.deliver()
	case p < 950:
		w.advance(time.Duration(w.rng.Int64N(int64(sessionTimeout / 6))))
	case p < 980:
		if !n.up {
			w.start(n)
		}
	case !w.faultsStopped:
		w.injectFault(n)
	}
}

func (w *simulation) injectFault(n *simBroker) {
	switch p := w.rng.IntN(20); {
	case p < 5 && n.up:
		w.crash(n)
		if w.rng.IntN(2) == 0 { // The broker is restarted immediately.
			w.start(n)
			w.showMetadata(n, len(w.images))
			w.heartbeatIfConnected(n)
		}
	case p < 6 && !n.up:
		w.Wiped++
		n.log, n.synced, n.stopped, n.dir = nil, 0, -1, model.UUID{byte(n.id), byte(w.rng.Uint32()), 1}
	case p < 10:
		n.isolated = !n.isolated
	case p < 11:
		w.stop(n)
	case p < 12 && n.up: // The broker is in fact alive.
		b := *w.image().Broker(n.id)
		b.Fenced = true
		w.apply(w.rules.changeBrokers(w.image(), &b))
	case p < 13:
		w.liveness = newTerm(w.rules, w.image(), 0, w.now)
	case p < 15:
		w.apply(w.rules.PreferLeaders(w.image()))
	case p < 17:
		w.reassign()
	default:
		w.changeMinISR()
	}
}

func (w *simulation) advance(d time.Duration) {
	w.now = w.now.Add(d)
	w.apply(w.liveness.Expire(w.image(), w.now))
}

// start registers a broker, which knows no partition until it has seen its registration.
func (w *simulation) start(n *simBroker) {
	q := registrationRequest(byte(n.id))
	q.IncarnationID, q.LogDirs, q.PreviousBrokerEpoch = model.UUID{byte(n.id), byte(len(w.images)), byte(len(w.images) >> 8)}, []model.UUID{n.dir}, n.stopped
	if w.synced {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: SyncedVersion, MaxSupportedVersion: 1})
	}
	old := w.image().Broker(n.id)
	if w.disabledRule == ruleCrashClearsELR && old != nil && slices.Contains(old.Directories, n.dir) {
		q.PreviousBrokerEpoch = old.Epoch
	}
	if w.disabledRule == ruleLostDiskClearsELR && old != nil {
		n.dir = old.Directories[0]
		q.LogDirs, q.PreviousBrokerEpoch = old.Directories, old.Epoch
	}
	records, resp := w.rules.BrokerRegistration(w.image(), clusterID, q, func(id model.NodeID) bool { return w.liveness.HasSession(id, w.now) })
	if resp.ErrorCode != 0 {
		w.Rejected++
		return
	}
	w.apply(records)
	n.up, n.isolated, n.epoch, n.stopped, n.leading = true, false, resp.BrokerEpoch, -1, nil
	w.showMetadata(n, n.seen) // The state of its local metadata log.
}

// crash kills a broker, with or without the loss of its unsynced records.
func (w *simulation) crash(n *simBroker) {
	w.Crashes++
	n.up, n.leading = false, nil
	if w.rng.IntN(2) == 0 {
		n.log = n.log[:n.synced+w.rng.IntN(len(n.log)-n.synced+1)]
	}
	n.synced = len(n.log) // Log recovery reads and syncs the log.
}

// stop shuts a broker down cleanly, once the controller permits it or the wait has timed out.
func (w *simulation) stop(n *simBroker) {
	if !n.up || n.isolated {
		return
	}
	for tries := 0; tries < 5 && !w.heartbeat(n, true).ShouldShutDown; tries++ {
		for _, other := range w.nodes {
			if other.up && !other.isolated {
				w.showMetadata(other, len(w.images))
				w.heartbeatIfConnected(other)
			}
		}
	}
	w.Shutdowns++
	n.up, n.leading, n.synced, n.stopped = false, nil, len(n.log), n.epoch
}

func (w *simulation) heartbeatIfConnected(n *simBroker) {
	if n.up && !n.isolated {
		w.heartbeat(n, false)
	}
}

func (w *simulation) heartbeat(n *simBroker, stop bool) *wire.BrokerHeartbeatResponse {
	q := wire.NewBrokerHeartbeatRequest()
	q.BrokerID, q.BrokerEpoch, q.WantShutDown = int32(n.id), n.epoch, stop
	if n.seen > 0 {
		q.CurrentMetadataOffset = int64(w.images[n.seen-1].End()) - 1
	}
	records, resp := w.liveness.Heartbeat(w.image(), q, w.now)
	if resp.ErrorCode != 0 {
		w.fail("heartbeat of %d: %v", n.id, wire.ErrorCode(resp.ErrorCode))
	}
	w.apply(records)
	return resp
}

// view returns the partition as a broker sees it, or nil if the broker has not seen its own registration yet.
func (w *simulation) view(n *simBroker) *metadata.Partition {
	if !n.up || n.seen == 0 {
		return nil
	}
	if b := w.images[n.seen-1].Broker(n.id); (b == nil || b.Epoch != n.epoch) && w.disabledRule != ruleStartAwaitsRegistration {
		return nil
	}
	return partitionOf(w.images[n.seen-1])
}

// showMetadata advances the metadata that a broker sees.
func (w *simulation) showMetadata(n *simBroker, images int) {
	n.seen = images
	p := w.view(n)
	if p == nil {
		return
	}
	if i := slices.Index(p.Replicas, n.id); i < 0 {
		n.log, n.synced, n.leading = nil, 0, nil
		return
	} else if p.Directories[i] != n.dir && images == len(w.images) {
		w.assignDirectory(n)
	}
	if p.Leader != n.id {
		n.leading = nil
		return
	}
	if n.leading == nil || n.leading.epoch != p.LeaderEpoch {
		w.becomeLeader(n, p)
	}
	w.adoptISR(n, p.PartitionEpoch, p.ISR)
}

// assignDirectory reports that a replica starts empty in another directory.
func (w *simulation) assignDirectory(n *simBroker) {
	q := wire.NewAssignReplicasToDirsRequest()
	q.BrokerID, q.BrokerEpoch = int32(n.id), n.epoch
	q.Directories = []wire.AssignReplicasToDirsRequestDirectoryData{{ID: n.dir, Topics: []wire.AssignReplicasToDirsRequestTopicData{{
		TopicID: w.image().Topic("t").ID, Partitions: make([]wire.AssignReplicasToDirsRequestPartitionData, 1),
	}}}}
	records, resp := w.rules.AssignReplicasToDirs(w.image(), q)
	if resp.ErrorCode == 0 {
		w.apply(records)
	}
}

// becomeLeader makes a broker the leader and checks that it has all committed records.
func (w *simulation) becomeLeader(n *simBroker, p *metadata.Partition) {
	n.leading = &leaderState{epoch: p.LeaderEpoch, epochStart: len(n.log), partitionEpoch: -1, ends: map[model.NodeID]followerProgress{}}
	has := 0
	for has < min(len(w.committed), len(n.log)) && w.committed[has] == n.log[has].value {
		has++
	}
	switch {
	case !w.left && p.LeaderEpoch >= w.uncleanEpoch:
		w.committed, w.left = w.committed[:has], true
	case has < len(w.committed) && w.left && p.LeaderEpoch == partitionOf(w.image()).LeaderEpoch:
		w.fail("%d leads in epoch %d with %d of %d records", n.id, p.LeaderEpoch, has, len(w.committed))
	}
}

// adoptISR updates the leader's ISR if the partition epoch is newer.
func (w *simulation) adoptISR(n *simBroker, epoch int32, isr []model.NodeID) {
	if o := n.leading; epoch > o.partitionEpoch {
		o.partitionEpoch, o.isr, o.proposedISR = epoch, isr, nil
	}
}

// ackableEnd returns the offset up to which a broker may acknowledge its log.
func (w *simulation) ackableEnd(n *simBroker) int {
	if w.synced {
		return n.synced
	}
	return len(n.log)
}

func (w *simulation) produce(n *simBroker) {
	if o := n.leading; o != nil && !w.faultsStopped {
		w.value++
		n.log = append(n.log, entry{o.epoch, w.value})
		w.commit(n)
	}
}

// fetch replicates from a leader, if both brokers agree that it is the leader.
func (w *simulation) fetch(n, leader *simBroker) {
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
	o.ends[n.id] = followerProgress{n.epoch, w.ackableEnd(n)}
	w.commit(leader)
	n.log = append(n.log, leader.log[same:min(len(leader.log), same+1+w.rng.IntN(8))]...)
}

// commit advances the high watermark to the minimum over the ISR and the proposed ISR.
func (w *simulation) commit(n *simBroker) {
	o, p := n.leading, w.view(n)
	needed, _ := strconv.Atoi(w.images[n.seen-1].Config(metadata.Resource{Type: metadata.ResourceTopic, Name: "t"})[minISR])
	if len(o.isr) < min(needed, p.ReplicationFactor()) {
		return
	}
	end := w.ackableEnd(n)
	for _, m := range slices.Concat(o.isr, o.proposedISR) {
		if m != n.id {
			end = min(end, o.ends[m].end)
		}
	}
	o.committed = max(o.committed, end)
	if w.uncleanEpoch > o.epoch {
		return // A later leader determines what is committed.
	}
	for i, e := range n.log[:o.committed] {
		switch {
		case i == len(w.committed):
			w.committed = append(w.committed, e.value)
			w.Committed++
		case w.committed[i] != e.value:
			w.fail("%d commits another record at %d in epoch %d", n.id, i, o.epoch)
			return
		}
	}
}

// proposeISR requests an ISR change that adds a caught-up replica or removes a member.
func (w *simulation) proposeISR(n *simBroker) {
	o := n.leading
	if o == nil || n.isolated || o.alterInFlight {
		return
	}
	p, m := w.view(n), w.nodes[w.rng.IntN(len(w.nodes))].id
	isrChange := without(o.isr, []model.NodeID{m})
	if len(isrChange) == len(o.isr) {
		if end, ok := o.ends[m]; !ok || !slices.Contains(p.Replicas, m) || end.end < max(o.committed, o.epochStart) {
			return
		}
		isrChange = append(isrChange, m)
	} else if m == n.id || w.faultsStopped {
		return
	}
	q := wire.NewAlterPartitionRequest()
	q.BrokerID, q.BrokerEpoch = int32(n.id), n.epoch
	x := wire.AlterPartitionRequestPartitionData{LeaderEpoch: int32(o.epoch), PartitionEpoch: o.partitionEpoch}
	for _, m := range isrChange {
		s := wire.AlterPartitionRequestBrokerState{BrokerID: int32(m), BrokerEpoch: o.ends[m].broker}
		if m == n.id {
			s.BrokerEpoch = n.epoch
		} else if _, known := o.ends[m]; !known || w.disabledRule == ruleBrokerEpochsInISR {
			s.BrokerEpoch = anyEpoch
		}
		x.NewIsrWithEpochs = append(x.NewIsrWithEpochs, s)
	}
	q.Topics = []wire.AlterPartitionRequestTopicData{{TopicID: w.image().Topic("t").ID, Partitions: []wire.AlterPartitionRequestPartitionData{x}}}
	o.proposedISR, o.alterInFlight = append(o.proposedISR, isrChange...), true
	w.inFlight = append(w.inFlight, func() { w.alter(n, o, q) })
}

// deliver delivers a random in-flight request to the controller.
func (w *simulation) deliver() {
	if len(w.inFlight) > 0 {
		i := w.rng.IntN(len(w.inFlight))
		f := w.inFlight[i]
		w.inFlight = slices.Delete(w.inFlight, i, i+1)
		f()
	}
}

func (w *simulation) alter(n *simBroker, o *leaderState, q *wire.AlterPartitionRequest) {
	if w.disabledRule == rulePartitionEpochChecked {
		x, p := &q.Topics[0].Partitions[0], partitionOf(w.image())
		x.PartitionEpoch = p.PartitionEpoch
	}
	records, resp := w.rules.AlterPartition(w.image(), q)
	w.joining = o.proposedISR
	w.apply(records)
	o.alterInFlight, w.joining = false, nil
	if n.leading != o || !w.faultsStopped && w.rng.IntN(4) == 0 {
		return // The response is lost.
	}
	if resp.ErrorCode != 0 {
		w.Rejected++
		return
	}
	switch x := resp.Topics[0].Partitions[0]; wire.ErrorCode(x.ErrorCode) {
	case wire.None:
		if isr := nodesOf(x.Isr); len(without(o.isr, isr)) == 0 || w.disabledRule == ruleShrinkAwaitsMetadata {
			w.adoptISR(n, x.PartitionEpoch, isr)
		}
	case wire.IneligibleReplica:
		w.Rejected++
		o.proposedISR = nil
	default:
		w.Rejected++
	}
}

func nodesOf(list []int32) []model.NodeID {
	out := make([]model.NodeID, len(list))
	for i, n := range list {
		out[i] = model.NodeID(n)
	}
	return out
}

func (w *simulation) reassign() {
	to := make([]model.NodeID, 0, 3)
	for _, i := range w.rng.Perm(len(w.nodes))[:1+w.rng.IntN(3)] {
		to = append(to, w.nodes[i].id)
	}
	if w.rng.IntN(4) == 0 {
		to = nil
	}
	if w.rng.IntN(4) == 0 {
		w.rebuild(w.nodes[w.rng.IntN(len(w.nodes))].id)
		return
	}
	if records, _ := w.rules.Reassign(w.image(), []Reassignment{{Partition: model.Partition{Topic: "t"}, Replicas: to}}, false); len(records) > 0 {
		w.Moves++
		w.apply(records)
	}
}

func (w *simulation) changeMinISR() {
	value := strconv.Itoa(1 + w.rng.IntN(2))
	records, _, err := w.rules.AlterConfigs(w.image(), []ConfigChange{{
		Resource: metadata.Resource{Type: metadata.ResourceTopic, Name: "t"}, Keys: []KeyChange{{Name: minISR, Value: value}},
	}})
	if err != nil {
		w.fail("%v", err)
	}
	if len(records) > 0 {
		w.MinISRChanges++
		w.apply(records)
	}
}

// heal stops all faults and checks that the replicas converge and rejoin the ISR.
func (w *simulation) heal() {
	w.faultsStopped = true
	for range 40 {
		for _, n := range w.nodes {
			if n.isolated = false; !n.up {
				w.start(n)
			}
			if n.up {
				w.showMetadata(n, len(w.images))
				w.heartbeatIfConnected(n)
			}
		}
		for range 100 {
			w.step()
		}
		if w.violation != nil || w.healed() {
			return
		}
	}
	w.fail("the partition does not recover: %+v", partitionOf(w.image()))
}

func (w *simulation) healed() bool {
	p := partitionOf(w.image())
	if p.Leader == model.NoNode && len(p.ISR)+len(p.ELR) == 0 {
		records, errs := w.rules.ElectLeaders(w.image(), Unclean, []model.Partition{{Topic: "t"}}, func(model.Partition) bool { return false })
		if errs[0] == nil {
			w.uncleanEpoch, w.left = p.LeaderEpoch+1, false
		}
		w.tracker.Apply(w.image().End(), records)
		w.images = append(w.images, w.image())
		return false
	}
	return p.Leader != model.NoNode && len(p.ISR) == len(p.Replicas) && len(p.Adding)+len(p.Removing) == 0
}

// rebuild starts the balancer's moves for a node that has been down too long, even if the node is up.
func (w *simulation) rebuild(failed model.NodeID) {
	image := w.image()
	c, _ := describePartitions(image)
	for _, b := range image.Brokers() {
		c.Nodes = append(c.Nodes, planner.Node{ID: b.ID, Down: b.ID == failed, Cordoned: !isLive(image, b.ID)})
	}
	records, _ := w.rules.StartMoves(image, image, planner.Plan(c, planner.Policy{Mode: planner.Replace}).Moves)
	w.apply(records)
}
