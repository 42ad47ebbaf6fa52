package reassign

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// metadataLagLimit is how long a run waits for the metadata to show how a move has ended. After that, the move counts as complete.
const metadataLagLimit = 5 * time.Second

// cancelWatch finds out whether another client has canceled a run. The controller lists neither a completed move nor a canceled one,
// so it tells them apart by the partition's replicas. That also works with Kafka and its tools.
type cancelWatch struct {
	admin *admin.Client
	drain *drainWatch // Nil unless the run belongs to a drain.
	// moves has the moves in flight that add a replica, until their outcome is known.
	moves map[model.Partition]*watchedMove
}

type watchedMove struct {
	adding, removing []model.NodeID
	// isOwn is false for a move that was started earlier. It may be the balancer's, which cancels its moves if their target fails.
	isOwn bool
	// topic tells a canceled move from one whose topic has been deleted and created again. It is zero if it is unknown.
	topic model.TopicID
	// endedAt is when the controller first did not list the move, or zero.
	endedAt time.Time
}

type outcome int

const (
	inDoubt outcome = iota
	completed
	reverted
)

func (w *cancelWatch) started(ctx context.Context, m *planner.Move) {
	if adding := m.New(); len(adding) > 0 {
		removing := slices.DeleteFunc(slices.Clone(m.From), func(id model.NodeID) bool { return slices.Contains(m.Replicas, id) })
		w.moves[m.Partition] = &watchedMove{adding: adding, removing: removing, isOwn: true, topic: w.topicOf(ctx, m.Partition)}
	}
}

// topicOf returns the id that the client has cached since the run was planned.
func (w *cancelWatch) topicOf(ctx context.Context, id model.Partition) model.TopicID {
	t, _ := w.admin.Cluster().Topic(ctx, id.Topic) // After an error its id is zero.
	return t.ID
}

// endsRun reports whether the cancellation of a move is that of the run. A drain may have only redirected the move of another
// operation away from its node, and that operation may end first.
func (w *cancelWatch) endsRun(m *watchedMove, haveAllEnded bool) bool {
	if w.drain != nil && !slices.Contains(m.removing, w.drain.node) {
		return false
	}
	return m.isOwn || haveAllEnded
}

func (w *cancelWatch) has(id model.Partition) bool { return w.moves[id] != nil }

// check returns [ErrCanceled] if the run has been canceled. While the outcome of a move is in doubt, the run must not start others.
func (w *cancelWatch) check(ctx context.Context, moving reassignments, inFlight map[model.Partition]planner.Move) (isInDoubt bool, _ error) {
	if w.drain != nil {
		if err := w.drain.check(ctx, w.admin); err != nil {
			return false, err
		}
	}
	ended := w.update(ctx, moving, inFlight)
	if len(ended) == 0 {
		return false, nil
	}
	view := &metadataView{admin: w.admin, topics: lookup.TopicsOf(ended)}
	if err := view.read(ctx); err != nil {
		return false, err
	}

	haveAllEnded := len(ended) == len(w.moves)
	for _, id := range ended {
		m := w.moves[id]
		switch result := view.outcomeOf(ctx, id, m); {
		case result == reverted && w.endsRun(m, haveAllEnded):
			return false, ErrCanceled
		case result == inDoubt && time.Since(m.endedAt) < metadataLagLimit:
			isInDoubt = true
		default:
			delete(w.moves, id)
		}
	}
	return isInDoubt, nil
}

// update follows the moves that are in progress, whose targets another client may have changed, and returns those that have ended.
func (w *cancelWatch) update(ctx context.Context, moving reassignments, inFlight map[model.Partition]planner.Move) (ended []model.Partition) {
	for id := range inFlight {
		m := w.moves[id]
		now, isMoving := moving[id]
		switch {
		case isMoving && len(now.Adding) > 0 && m == nil:
			w.moves[id] = &watchedMove{adding: now.Adding, removing: now.Removing, topic: w.topicOf(ctx, id)}
		case isMoving && len(now.Adding) > 0:
			m.adding, m.removing, m.endedAt = now.Adding, now.Removing, time.Time{}
		case isMoving:
			delete(w.moves, id)
		case m != nil:
			if m.endedAt.IsZero() {
				m.endedAt = time.Now()
			}
			ended = append(ended, id)
		}
	}
	return ended
}

// outcomeIn reads the outcome from one broker's metadata, which may still show the partition before or during the move.
func (m *watchedMove) outcomeIn(p *partitionState) outcome {
	isReplica := func(id model.NodeID) bool { return slices.Contains(p.ReplicaNodes, int32(id)) }
	isInSync := func(id model.NodeID) bool { return slices.Contains(p.IsrNodes, int32(id)) }
	switch {
	case m.topic != model.TopicID{} && m.topic != p.topic:
		return completed
	case !slices.ContainsFunc(m.adding, isReplica):
		return reverted
	case slices.ContainsFunc(m.removing, isReplica):
		return inDoubt
	case len(m.removing) == 0 && !slices.ContainsFunc(m.adding, isInSync):
		return inDoubt
	}
	return completed
}

type partitionState struct {
	*wire.MetadataResponsePartition
	topic model.TopicID
}

type partitionStates map[model.Partition]*partitionState

// metadataView holds the metadata of some topics for one check.
type metadataView struct {
	admin  *admin.Client
	topics []string
	ofAny  partitionStates
	// ofNode is nil for a node that has not responded.
	ofNode map[model.NodeID]partitionStates
}

func (v *metadataView) read(ctx context.Context) (err error) {
	v.ofNode = map[model.NodeID]partitionStates{}
	v.ofAny, err = v.ask(ctx, v.admin.Cluster())
	return err
}

func (v *metadataView) outcomeOf(ctx context.Context, id model.Partition, m *watchedMove) outcome {
	p := v.ofAny[id]
	if p == nil { // The topic has been deleted, so nothing is left to move.
		return completed
	}
	if result := m.outcomeIn(p); result != reverted {
		return result
	}

	// That broker may not have learned of the move yet. The target has, if the move is complete, because it has copied the partition.
	if atTarget := v.askNode(ctx, m.adding[0])[id]; atTarget != nil {
		return m.outcomeIn(atTarget)
	}
	return reverted
}

func (v *metadataView) askNode(ctx context.Context, id model.NodeID) partitionStates {
	if states, wasAsked := v.ofNode[id]; wasAsked {
		return states
	}
	ctx, cancel := context.WithTimeout(ctx, snapshot.ResponseLimit)
	defer cancel()
	v.ofNode[id] = nil
	if b, err := v.admin.Cluster().Node(ctx, id); err == nil {
		v.ofNode[id], _ = v.ask(ctx, b) // A target that is down is a common reason to cancel a move.
	}
	return v.ofNode[id]
}

func (v *metadataView) ask(ctx context.Context, b cluster.Broker) (partitionStates, error) {
	q := wire.NewMetadataRequest()
	q.AllowAutoTopicCreation = false
	for _, name := range v.topics {
		wire.Extend(&q.Topics).Name = &name
	}
	response, err := cluster.Request[*wire.MetadataResponse](ctx, b, q)
	if err != nil {
		return nil, err
	}

	states := partitionStates{}
	for _, t := range response.Topics {
		for i := 0; t.Name != nil && i < len(t.Partitions); i++ {
			p := &t.Partitions[i]
			states[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}] = &partitionState{p, model.TopicID(t.TopicID)}
		}
	}
	return states, nil
}

// drainWatch finds out whether another client has ended a drain, which it can also do while no move is in progress.
type drainWatch struct {
	node model.NodeID
	// wasListed stays false with Kafka, which has no list of drained nodes.
	wasListed bool
}

func (w *drainWatch) check(ctx context.Context, a *admin.Client) error {
	drained, err := drainedNodes(ctx, a.Cluster())
	if err != nil {
		return err
	}
	if isListed := slices.Contains(drained, w.node); isListed || !w.wasListed {
		w.wasListed = isListed
		return nil
	}

	// This response may come from another broker than the last one, which has yet to learn of the drain.
	drained, err = currentlyDrained(ctx, a)
	if err != nil || slices.Contains(drained, w.node) {
		return err
	}
	return ErrCanceled
}
