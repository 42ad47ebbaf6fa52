package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Reassignment is the target replica list of a partition. Nil Replicas cancels an ongoing reassignment.
type Reassignment struct {
	Partition model.Partition
	Replicas  []model.NodeID
}

// Reassign reassigns several partitions independently. The errors are parallel to reassignments. sameCount rejects a
// change of replication factor.
func (r Rules) Reassign(image *metadata.Image, wishes []Reassignment, sameCount bool) ([]metadata.Record, []error) {
	var records []metadata.Record
	errs := make([]error, len(wishes))
	policies := r.policies(image)
	for i, w := range wishes {
		made, err := reassign(image, policies, w, sameCount)
		records, errs[i] = append(records, made...), err
	}
	return records, errs
}

func reassign(image *metadata.Image, policies func(*metadata.Topic) policy, w Reassignment, sameCount bool) ([]metadata.Record, error) {
	t := image.Topic(w.Partition.Topic)
	switch {
	case t == nil:
		return nil, refuse(ErrUnknownTopic, "Unable to find a topic named %s.", w.Partition.Topic)
	case w.Partition.Index < 0 || int(w.Partition.Index) >= len(t.Partitions):
		return nil, refuse(ErrUnknownTopic, "Unable to find partition %s:%d.", w.Partition.Topic, w.Partition.Index)
	}
	v := revise(image, policies(t), t, w.Partition.Index)
	if w.Replicas == nil {
		return v.cancel(w.Partition)
	}
	if err := checkReplicas(image, w.Replicas, len(w.Replicas)); err != nil {
		return nil, err
	}
	if have := len(without(v.Replicas, v.Removing)); sameCount && have != len(w.Replicas) {
		return nil, refuse(ErrInvalidReplication, "The replication factor is changed from %d to %d", have, len(w.Replicas))
	}
	v.move(w.Replicas)
	return v.conclude(), nil
}

// move starts a reassignment. The old replicas stay until the new ones are in sync.
func (v *revision) move(to []model.NodeID) {
	old := without(v.Replicas, v.Adding)
	v.Adding, v.Removing = sorted(without(to, old)), sorted(without(v.Replicas, to))
	v.Replicas = slices.Concat(to, v.Removing)
}

// cancel reverts an ongoing reassignment.
func (v *revision) cancel(id model.Partition) ([]metadata.Record, error) {
	if len(v.Removing)+len(v.Adding) == 0 {
		return nil, refuse(wire.NoReassignmentInProgress, "")
	}
	v.Replicas, v.ISR = without(v.Replicas, v.Adding), without(v.ISR, v.Adding)
	switch {
	case len(v.Replicas) == 0:
		return nil, refuse(ErrInvalidAssignment, "Invalid replica assignment: addingReplicas contains all replicas.")
	case len(v.ISR) == 0 && !v.unclean:
		return nil, refuse(ErrInvalidAssignment,
			"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", id.Topic, id.Index)
	}
	v.Removing, v.Adding = nil, nil
	return v.conclude(), nil
}

// without returns a list without the elements of another, in its order.
func without(list, those []model.NodeID) []model.NodeID {
	return slices.DeleteFunc(slices.Clone(list), func(n model.NodeID) bool { return slices.Contains(those, n) })
}

func sorted(list []model.NodeID) []model.NodeID {
	slices.Sort(list)
	return list
}

func ints(list []model.NodeID) []int32 {
	out := make([]int32, len(list))
	for i, n := range list {
		out[i] = int32(n)
	}
	return out
}

// Unregister permanently removes a broker from its ISRs and from the cluster. This node cannot unregister itself,
// because it would keep running without leading anything.
func (r Rules) Unregister(image *metadata.Image, id model.NodeID) ([]metadata.Record, error) {
	b := image.Broker(id)
	switch {
	case b == nil:
		return nil, refuse(wire.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
	case id == model.NodeID(r.Config.NodeID):
		return nil, refuse(ErrInvalidRequest, "Broker ID %d is this broker, and it is running: stop it before it is unregistered", id)
	}
	m := wire.NewUnregisterBrokerRecord()
	m.BrokerID, m.BrokerEpoch = int32(id), b.Epoch
	gone := &metadata.Broker{ID: id, Fenced: true}
	return append(r.follow(image, nil, gone), metadata.Record{Message: m}), nil
}
