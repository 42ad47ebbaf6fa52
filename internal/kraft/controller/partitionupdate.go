package controller

import (
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// partitionUpdate is a partition change in progress. The caller modifies the embedded copy, and build derives the rest:
// reassignment completion, the ELR (KIP-966) and the leader.
type partitionUpdate struct {
	metadata.Partition
	original *metadata.Partition
	topic    *metadata.Topic
	index    int32
	image    *metadata.Image

	electionPolicy
	// canLead reports whether a replica may lead: its broker is live and its directory is online.
	canLead func(model.NodeID) bool
	// lost lists the brokers that may have lost records of this partition.
	lost []model.NodeID
	// logs are the replicas' current reports, in the order of Replicas.
	logs []replicaLog
	// requested is set if an administrator asked for this election, which then does not wait for log reports.
	requested bool
	// preferred elects the preferred replica if it is in sync.
	preferred bool
}

// electionPolicy holds the topic settings that affect leader election.
type electionPolicy struct {
	minISR           int
	unclean          bool // Unclean leader election is enabled.
	elr              bool // The feature of eligible leader replicas is on.
	followerFetching bool // Clients may fetch from followers.
	synced           bool // Records are committed only after they are synced (durability=fsync).
	reports          *LogReports
	onDecision       func(LeaderDecision)
}

// policies returns a function that resolves a topic's policy. Resolving the broker defaults is the expensive part,
// so it is done once per command.
func (r Rules) policies(image *metadata.Image) func(t *metadata.Topic) electionPolicy {
	b, elr := r.effective(image), isELREnabled(image)
	base, nearest := b.Topic, b.Cluster.Nearest
	return func(t *metadata.Topic) electionPolicy {
		own := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name})
		of := electionPolicy{minISR: base.MinISR, unclean: base.UncleanElection, elr: elr, followerFetching: base.Chain, synced: base.FsyncAcks, reports: r.Logs, onDecision: r.OnLeaderDecision}
		if mode, set := own["durability"]; set {
			of.synced = mode != "os"
		}
		if mode, set := own[replicationMode]; set {
			of.followerFetching = mode == "chain"
		}
		of.followerFetching = (of.followerFetching || nearest) && !strings.HasPrefix(t.Name, "__") // Internal topics are read from the leader.
		if n, err := strconv.Atoi(strings.TrimSpace(own[minISR])); err == nil {
			of.minISR = n
		}
		if text, set := own["unclean.leader.election.enable"]; set {
			of.unclean = strings.EqualFold(strings.TrimSpace(text), "true")
		}
		return of
	}
}

// newPartitionUpdate starts a change to a partition.
func newPartitionUpdate(image *metadata.Image, of electionPolicy, t *metadata.Topic, index int32) *partitionUpdate {
	p := t.Partitions[index]
	v := &partitionUpdate{Partition: *p, original: p, topic: t, index: index, image: image, electionPolicy: of}
	v.canLead = func(n model.NodeID) bool { return hasOnlineReplica(image.Broker(n), &v.Partition) }
	return v
}

// hasOnlineReplica reports whether a broker is live and has its replica of a partition
// online. One whose directory is not known yet counts as online.
func hasOnlineReplica(b *metadata.Broker, p *metadata.Partition) bool {
	return b != nil && !b.Fenced && !b.Stopping && isOnline(p, b.ID, b.Directories)
}

// directoryOf returns the directory for a broker's new replica, if the broker has only one. Otherwise the broker
// chooses and reports it (KIP-858).
func directoryOf(b *metadata.Broker) (d model.UUID) {
	if b != nil && len(b.Directories) == 1 {
		return b.Directories[0]
	}
	return d
}

// build derives the remaining changes and returns the change record, or nil if nothing changes.
func (v *partitionUpdate) build() []metadata.Record {
	v.completeReassignment()
	v.realignDirectories()
	v.readLogReports()
	v.updateELR()
	v.updateLeader()
	m, changed := v.record()
	if !changed {
		return nil
	}
	v.PartitionEpoch++
	return []metadata.Record{{Message: m, Version: partitionChangeVersion}}
}

// completeReassignment completes a reassignment once all adding replicas are in sync. If the replication factor
// shrinks, it waits for all remaining replicas, so that the ISR shrinks no more than necessary.
func (v *partitionUpdate) completeReassignment() {
	if len(v.Removing)+len(v.Adding) == 0 {
		return
	}
	isr, stay := without(v.ISR, v.Removing), without(v.Replicas, v.Removing)
	awaited := v.Adding
	if len(v.Adding) < len(v.Removing) {
		awaited = stay
	}
	if len(isr) > 0 && len(without(awaited, isr)) == 0 {
		v.ISR, v.Replicas, v.Removing, v.Adding = isr, stay, nil, nil
	}
}

// updateELR maintains the ELR. A replica enters the ELR if it leaves the ISR and the remaining ISR is below
// min.insync.replicas. Nothing is committed in that state, so the replica has every committed record.
func (v *partitionUpdate) updateELR() {
	switch {
	case !v.elr:
		v.ELR, v.LastKnownELR = nil, nil
		if len(v.ISR) == 0 {
			v.ISR = v.original.ISR // Without ELR, keep the last ISR, which lists the replicas that have every committed record.
		}
	case len(v.ISR) >= min(v.minISR, v.ReplicationFactor()):
		v.ELR = nil
	default:
		had := slices.Concat(v.original.ELR, without(v.original.ISR, v.original.ELR))
		v.ELR = slices.DeleteFunc(had, func(n model.NodeID) bool {
			return slices.Contains(v.lost, n) || slices.Contains(v.ISR, n) || !slices.Contains(v.Replicas, n)
		})
	}
}

// updateLeader elects the leader and updates the ISR, ELR and leader epoch.
func (v *partitionUpdate) updateLeader() {
	c := v.elect()
	leader, clean := c.leader, c.clean
	switch {
	case leader == model.NoNode:
		if v.elr && v.original.Leader != model.NoNode {
			v.LastKnownELR = []model.NodeID{v.original.Leader}
		}
	case !clean:
		v.ISR, v.ELR, v.LastKnownELR, v.Recovery = []model.NodeID{leader}, nil, nil, recovering
	case !slices.Contains(v.ISR, leader):
		v.ISR, v.ELR, v.LastKnownELR = []model.NodeID{leader}, without(v.ELR, []model.NodeID{leader}), nil
		if min(v.minISR, v.ReplicationFactor()) <= 1 {
			v.ELR = nil // The leader can commit alone, so the other replicas will miss committed records.
		}
	default:
		v.LastKnownELR = nil
	}
	// A new epoch fences a removed replica that may not know of its removal. It also sends clients that keep
	// fetching from a failed follower back to the leader.
	if v.Leader = leader; leader != v.original.Leader || len(without(v.original.Replicas, v.Replicas)) > 0 || v.followerFetching && len(without(v.original.ISR, v.ISR)) > 0 {
		v.LeaderEpoch++
	}
	if v.onDecision != nil && (leader != v.original.Leader || leader == model.NoNode) {
		v.onDecision(LeaderDecision{v.topic.ID, v.index, v.LeaderEpoch, leader, !clean, c.reason})
	}
}

// elect chooses the leader. In order, it tries the current leader, the first replica with every committed record,
// the last known leader if the ISR and ELR are empty (KIP-966), and any replica if unclean election is enabled.
func (v *partitionUpdate) elect() choice {
	if v.comparesLogs() {
		return v.electByLogs()
	}
	complete := v.ISR
	if len(complete) == 0 {
		complete = v.ELR
	}
	electable := func(n model.NodeID) bool { return slices.Contains(complete, n) && v.canLead(n) && !v.reportsLoss(n) }
	if !(v.preferred && electable(v.Replicas[0])) && electable(v.original.Leader) {
		return choice{v.original.Leader, true, "it is the leader"}
	}
	if i := slices.IndexFunc(v.Replicas, electable); i >= 0 {
		return choice{v.Replicas[i], true, "it is the first live replica that has every committed record"}
	}
	if last := v.LastKnownELR; len(complete) == 0 && len(last) == 1 && slices.Contains(v.Replicas, last[0]) && v.canLead(last[0]) {
		return choice{last[0], false, "no replica is known to be complete, and it was the last leader"}
	}
	if i := slices.IndexFunc(v.Replicas, v.canLead); v.unclean && i >= 0 {
		return choice{v.Replicas[i], false, "it is the first live replica, and an unclean election was allowed"}
	}
	return wait("no replica that has every committed record is live")
}

// realignDirectories keeps Directories parallel to Replicas.
func (v *partitionUpdate) realignDirectories() {
	if len(v.original.Directories) == 0 || slices.Equal(v.Replicas, v.original.Replicas) {
		return
	}
	v.Directories = make([]model.UUID, len(v.Replicas))
	for i, n := range v.Replicas {
		if before := slices.Index(v.original.Replicas, n); before >= 0 && before < len(v.original.Directories) {
			v.Directories[i] = v.original.Directories[before]
		} else {
			v.Directories[i] = directoryOf(v.image.Broker(n))
		}
	}
}

// record returns the change record for the update.
func (v *partitionUpdate) record() (m *wire.PartitionChangeRecord, changed bool) {
	m = newPartitionChange(v.topic, v.index)
	differ := func(to *[]int32, now, before []model.NodeID) {
		if !slices.Equal(now, before) {
			*to, changed = toInt32s(now), true
		}
	}
	differ(&m.Replicas, v.Replicas, v.original.Replicas)
	differ(&m.Isr, v.ISR, v.original.ISR)
	differ(&m.RemovingReplicas, v.Removing, v.original.Removing)
	differ(&m.AddingReplicas, v.Adding, v.original.Adding)
	differ(&m.EligibleLeaderReplicas, v.ELR, v.original.ELR)
	differ(&m.LastKnownElr, v.LastKnownELR, v.original.LastKnownELR)
	if v.LeaderEpoch != v.original.LeaderEpoch {
		m.Leader, changed = int32(v.Leader), true
	}
	if v.Recovery != v.original.Recovery {
		m.LeaderRecoveryState, changed = v.Recovery, true
	}
	if !slices.Equal(v.Directories, v.original.Directories) {
		m.Directories, changed = v.Directories, true
	}
	return m, changed
}
