package kafkaapi

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator"
	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// stateTopic returns a coordinator's internal topic, creating it on first use.
func (s *session) stateTopic(name string) (*metadata.Topic, error) {
	if t := s.opts.Metadata.Image().Topic(name); t != nil {
		return t, nil
	}
	err := s.createStateTopic(name)
	if err != nil {
		s.opts.Log.Warn("cannot create internal coordinator topic", "topic", name, "err", err)
		return nil, errNoCoordinator
	}
	if t := s.opts.Metadata.Image().Topic(name); t != nil {
		return t, nil
	}
	return nil, errNoCoordinator // The topic exists, but this node has not applied it yet.
}

// createStateTopic creates a coordinator's internal topic. As in Kafka, the settings of the broker that needs the
// topic apply. If that broker sets none, the controller's settings apply: the controller creates the topic when it
// receives FindCoordinator.
func (s *session) createStateTopic(name string) error {
	prefix, keyType, key := "offsets.topic.", int8(groupCoordinator), ""
	switch name {
	case controller.TransactionsTopic:
		prefix, keyType = "transaction.state.log.", txnCoordinator
	case controller.ShareStateTopic:
		prefix, keyType, key = "share.coordinator.state.topic.", shareCoordinator, share.Key{Group: "any"}.String()
	}
	if s.mustForward(&s.call) && s.opts.Config.SetsAny(prefix) {
		return s.requestTopic(s.opts.Rules.StateTopicSpec(s.opts.Metadata.Image(), name))
	}
	if s.mustForward(&s.call) {
		q := wire.NewFindCoordinatorRequest()
		q.KeyType, q.CoordinatorKeys = keyType, []string{key}
		_, err := s.sendToController(q, autoCreateMillis*time.Millisecond)
		return err
	}
	return s.propose(autoCreateMillis, func(image *metadata.Image) ([]metadata.Record, error) {
		return s.opts.Rules.StateTopic(image, name)
	})
}

// requestTopic asks the controller to create a topic that this node needs, with this node's identity.
func (s *session) requestTopic(spec controller.TopicSpec) error {
	q := wire.NewCreateTopicsRequest()
	q.TimeoutMs = autoCreateMillis
	t := wire.Extend(&q.Topics)
	t.Name, t.NumPartitions, t.ReplicationFactor = spec.Name, spec.Partitions, spec.Replication
	for _, o := range spec.Configs {
		x := wire.Extend(&t.Configs)
		x.Name, x.Value = o.Name, o.Value
	}
	r, err := peers.As[*wire.CreateTopicsResponse](s.sendToController(q, autoCreateMillis*time.Millisecond))
	if err != nil || len(r.Topics) != 1 || r.Topics[0].ErrorCode == int16(wire.TopicAlreadyExists) {
		return err
	}
	return remoteError(r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage)
}

// shardOf returns the coordinator partition for a key, or -1 if the internal topic does not exist yet.
func (s *session) shardOf(topic, key string) int32 {
	t := s.opts.Metadata.Image().Topic(topic)
	if t == nil {
		return -1
	}
	return coordinator.Partition(key, int32(len(t.Partitions)))
}

func (s *session) groupShard(group string) int32 { return s.shardOf(controller.OffsetsTopic, group) }

func (s *session) txnShard(id string) int32 { return s.shardOf(controller.TransactionsTopic, id) }
