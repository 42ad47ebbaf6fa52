package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
)

// A rolling restart may move on to the next node only when this node is as useful to the cluster as it was before
// its own restart. The check covers only the startup: once the node is in sync, it is never reported as out of sync
// again. If a replica that falls behind under load made its node unready, a load spike could take all nodes out of
// service at once.

// inSyncCheckInterval is how often a node that has started checks whether it is back in sync.
const inSyncCheckInterval = 250 * time.Millisecond

// NotInSyncReason returns what this node has yet to catch up on since its startup, or "" once it has caught up.
func (m *Member) NotInSyncReason() string {
	if reason := m.notInSync.Load(); reason != nil {
		return *reason
	}
	return "the metadata log has not caught up with the active controller"
}

// OfflineEverywhere counts this node's offline replicas of replicated partitions that no other node leads or could lead.
// Stopping another node cannot harm those. If they made every node unready, new clients would reach no topic at all.
func (m *Member) OfflineEverywhere() (count int) {
	isOther := func(n model.NodeID) bool { return n != m.self }
	m.Quorum.Image().Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			isServedElsewhere := p.Leader != model.NoNode && slices.ContainsFunc(p.ISR, isOther)
			if len(p.Replicas) < 2 || !slices.Contains(p.Replicas, m.self) || isServedElsewhere {
				continue
			}
			if local, err := m.Replicas().Partition(model.Partition{Topic: t.Name, Index: int32(i)}); err != nil || local.Stats().Offline {
				count++
			}
		}
		return true
	})
	return count
}

// trackInSync updates NotInSyncReason until the node is in sync or ctx ends.
func (m *Member) trackInSync(ctx context.Context) {
	for m.catchUpUnfenced(ctx) != nil {
		if backoff.Sleep(ctx, inSyncCheckInterval); ctx.Err() != nil {
			return
		}
	}
	pending := replicasOf(m.Quorum.Image(), m.self)
	var reached reachability
	for ; ctx.Err() == nil; backoff.Sleep(ctx, inSyncCheckInterval) {
		reason := ""
		if behind := pending.update(m.Quorum.Image(), m.self, m.hasCaughtUp); behind > 0 {
			reason = fmt.Sprintf("replicas of this node that are not back in their ISR: %d", behind)
		} else if m.hasStaleVoter() {
			reason = "the metadata quorum still lists this node's previous disk as a voter"
		} else if m.mayFillVacancy() {
			reason = "the metadata quorum is one voter short, and has not added this node yet"
		} else if others := m.unreachableFrom(ctx, &reached); len(others) > 0 {
			reason = fmt.Sprintf("brokers that cannot connect to this node: %v", others)
		}
		if m.notInSync.Store(&reason); reason == "" {
			return
		}
	}
}

func (m *Member) hasCaughtUp(id model.Partition) bool {
	replicas := m.Replicas()
	if replicas == nil {
		return false
	}
	p, err := replicas.Partition(id)
	return err == nil && p.HasCaughtUp()
}

// catchUpUnfenced catches up with the metadata log, and fails if the resulting image shows this broker as fenced. An
// older image may still have the ISRs from before the restart.
func (m *Member) catchUpUnfenced(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if err := m.Client.CatchUp(ctx); err != nil || m.Config.Cluster.ControllerOnly {
		return err
	}
	if self := m.Quorum.Image().Broker(m.self); self == nil || self.Fenced {
		err := errors.New("the controller has not unfenced this broker")
		m.notInSync.Store(new(err.Error()))
		return err
	}
	return nil
}

// hasStaleVoter reports whether this node's vote is still assigned to a disk that the node no longer has. While it
// is, the quorum is one voter short, although all nodes are up.
func (m *Member) hasStaleVoter() bool {
	return !m.Config.Cluster.Observer && slices.ContainsFunc(m.Quorum.Voters(), func(v raft.Voter) bool {
		return v.ID == m.self && !v.Directory.IsZero() && v.Directory != m.Dirs.Metadata.Meta().Directory
	})
}

// mayFillVacancy reports whether the quorum waits for another voter, and this node could be it. A stale voter is removed
// before its replacement is added, which leaves an even number of voters in between. A static quorum has no directory
// IDs, and never changes.
func (m *Member) mayFillVacancy() bool {
	voters := m.Quorum.Voters()
	return !m.Config.Cluster.Observer && len(voters) > 0 && len(voters)%2 == 0 &&
		!slices.ContainsFunc(voters, func(v raft.Voter) bool { return v.ID == m.self || v.Directory.IsZero() })
}

// replicaKey identifies a partition by topic ID, so a re-created topic has different keys.
type replicaKey struct {
	topic model.TopicID
	index int
}

// pendingReplicas are the replicas that have not been in their ISR since startup. Each replica has to join its ISR
// once. They need not all be in sync at the same moment, which might never happen on a node with thousands of busy
// partitions.
type pendingReplicas map[replicaKey]struct{}

// replicasOf returns a node's replicas, except those that a reassignment is adding: they were not in the ISR before the
// restart either, and a throttled reassignment may take days.
func replicasOf(image *metadata.Image, node model.NodeID) pendingReplicas {
	all := pendingReplicas{}
	image.Topics("", func(t *metadata.Topic) bool {
		for i, p := range t.Partitions {
			if slices.Contains(p.Replicas, node) && !slices.Contains(p.Adding, node) {
				all[replicaKey{t.ID, i}] = struct{}{}
			}
		}
		return true
	})
	return all
}

// update drops the replicas that are in their ISR, would be but for a demotion, or are no longer assigned.
// It returns how many of the rest can catch up. Replicas of offline partitions are not counted: they cannot catch
// up, and they would block a rolling update that may be the fix.
func (pending pendingReplicas) update(image *metadata.Image, node model.NodeID, hasCaughtUp func(model.Partition) bool) (behind int) {
	for key := range pending {
		t := image.TopicByID(key.topic)
		if t == nil {
			delete(pending, key)
			continue
		}
		switch p := t.Partitions[key.index]; {
		case slices.Contains(p.ISR, node) || !slices.Contains(p.Replicas, node),
			p.KeepsDemotedOut && slices.Contains(p.Demoted, node) && hasCaughtUp(model.Partition{Topic: t.Name, Index: int32(key.index)}):
			delete(pending, key)
		case p.Leader != model.NoNode:
			behind++
		}
	}
	return behind
}
