package serving

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The topic's partitions. Only the first gets records.
const (
	busy = iota
	idle
)

// controllerSide connects the controller's real state machines, as package active does.
type controllerSide struct {
	judge    *nodehealth.Judge // Nil during an election.
	liveness *controller.Liveness
	rules    controller.Rules
	tracker  *metadata.Tracker
	without  failoverRule
}

// failoverRule is turned off by withholding the evidence that it needs.
type failoverRule string

const (
	lagsCount          failoverRule = "lags"
	lagsNamePartitions failoverRule = "lags for each partition"
	sessionIsAwaited   failoverRule = "the wait for a broker that is fenced early"
	sessionWaitEnds    failoverRule = "the end of the wait for a fenced broker"
	handoverIsAwaited  failoverRule = "the wait for a hung leader"
	handoverWaitEnds   failoverRule = "the end of the wait for a hung leader"
	hangsCount         failoverRule = "the ability to write"
	cutsCount          failoverRule = "the ability to commit"
	blocksCount        failoverRule = "the blocked disk of the last ISR member"
	shortLagsCount     failoverRule = "the short lags of a leader without a lease"
	silenceCounts      failoverRule = "the silence of successors"
)

func (w *world) topic() *metadata.Topic                  { return w.tracker.Image().Topic("t") }
func (w *world) partition(index int) *metadata.Partition { return w.topic().Partitions[index] }

func (w *world) formCluster() {
	var records []metadata.Record
	add := func(m wire.MetadataRecord) { records = append(records, metadata.Record{Message: m}) }
	if !w.LacksELR {
		add(&wire.FeatureLevelRecord{Name: controller.ELRVersion, FeatureLevel: 1})
	}
	for id := range w.brokers() {
		m := &wire.RegisterBrokerRecord{BrokerID: int32(id)}
		for _, name := range []string{metadata.NodeHealthVersion, controller.HandoverVersion, controller.LogReportsVersion} {
			feature := wire.Extend(&m.Features)
			feature.Name, feature.MaxSupportedVersion = name, 1
		}
		add(m)
	}
	add(&wire.TopicRecord{Name: "t", TopicID: model.UUID{1}})
	for _, index := range []int32{busy, idle} {
		add(&wire.PartitionRecord{TopicID: model.UUID{1}, PartitionID: index, Leader: int32(leader), Replicas: int32s(w.ISR), Isr: int32s(w.ISR)})
	}
	w.tracker = metadata.NewTracker(metadata.Empty())
	w.commit(records)
}

func int32s(ids []model.NodeID) (out []int32) {
	for _, id := range ids {
		out = append(out, int32(id))
	}
	return out
}

func (w *world) beginTerm() {
	c := new(config.Broker)
	c.Topic.MinISR, c.Topic.UncleanElection, c.Topic.FsyncAcks = w.MinISR, w.Unclean, true
	w.judge = nodehealth.NewJudge(nodehealth.Options{SessionTimeout: sessionTimeout, HeartbeatInterval: heartbeatInterval}, w.tracker.Image(), w.clock())
	w.rules = controller.Rules{
		Config: c, Effective: func(*metadata.Image) *config.Broker { return c }, Logs: controller.NewLogReports(sessionTimeout),
		Lags: w.reportedLags, Condition: w.condition,
	}
	w.liveness = controller.NewLiveness(w.rules)
}

func (w *world) reportedLags(of model.NodeID, key int32) nodehealth.Lags {
	switch w.without {
	case lagsCount:
		return nil
	case lagsNamePartitions:
		key = nodehealth.PartitionKey(w.topic().ID, busy)
	}
	return w.judge.Lags(of, key)
}

func (w *world) condition(id model.NodeID) nodehealth.Condition {
	h := w.judge.Condition(id)
	switch w.without {
	case handoverIsAwaited, handoverWaitEnds:
		h.HasLasted = w.without == handoverIsAwaited
	case hangsCount:
		h.IsHung = false
	case blocksCount:
		h.IsBlocked = false
	case cutsCount:
		h.CutFrom = nil
	}
	return h
}

func (w *world) commit(records []metadata.Record) {
	if len(records) == 0 {
		return
	}
	if _, err := w.tracker.Apply(w.tracker.Image().End(), records); err != nil {
		w.t.Fatal(err)
	}
	if w.judge != nil {
		w.judge.Track(w.tracker.Image(), w.clock())
		w.checkElection()
	}
}

func (w *world) receiveHeartbeat(q *wire.BrokerHeartbeatRequest) {
	w.judge.Heartbeat(w.tracker.Image(), q, w.clock())
	records, _ := w.liveness.Heartbeat(w.tracker.Image(), q, w.clock())
	w.commit(records)
	if w.judge.Condition(model.NodeID(q.BrokerID)).Impaired() {
		w.applyHealth()
	}
}

func (w *world) runControllerTasks() {
	if w.judge == nil {
		return
	}
	policy := nodehealth.Policy{Automatic: w.UsesLeases}
	if w.has(demotedByHand) && w.UsesLeases {
		policy.Manual = []int32{int32(leader)}
	}
	w.fence(w.judge.Down(w.tracker.Image(), policy, w.clock()))
	w.commit(controller.Demote(w.tracker.Image(), w.judge.Demotions(policy, w.clock())))
	w.applyHealth()
	w.commit(w.rules.ActOnLogReports(w.tracker.Image(), w.clock()))
}

func (w *world) applyHealth() {
	revokeLease := func(id model.NodeID) bool { return w.judge.RevokeLease(id, w.clock()) }
	w.commit(w.liveness.ApplyHealth(w.tracker.Image(), revokeLease, w.clock()))
}

func (w *world) fence(outages []nodehealth.Outage) {
	rules, isSilent := w.rules, w.judge.IsFailing
	if slices.ContainsFunc(outages, func(o nodehealth.Outage) bool { return o.IsEarly }) {
		isSilent = w.judge.IsSilent
	}
	rules.Silent = func(id model.NodeID) bool { return isSilent(id, w.clock()) && w.without != silenceCounts }
	for i, o := range outages {
		outages[i].IsEarly = o.IsEarly && w.without != sessionIsAwaited || w.without == sessionWaitEnds
	}
	w.commit(rules.Fence(w.tracker.Image(), outages))
}

func (w *world) alterPartition(known metadata.Partition, isr []model.NodeID) {
	q := &wire.AlterPartitionRequest{BrokerID: int32(leader)}
	t := wire.Extend(&q.Topics)
	p := wire.Extend(&t.Partitions)
	t.TopicID, p.LeaderEpoch, p.PartitionEpoch, p.NewIsr = w.topic().ID, int32(known.LeaderEpoch), known.PartitionEpoch, int32s(isr)
	w.call(leader, active, func() func() {
		if w.judge != nil {
			records, _ := w.rules.AlterPartition(w.tracker.Image(), q)
			w.commit(records)
		}
		return func() {}
	})
}
