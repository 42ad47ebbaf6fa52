package broker

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

const ensureTopicTimeout = 10 * time.Second

// EnsureTopic creates a topic unless it exists. It uses the node's own identity, so it needs no client credentials.
func (b *Broker) EnsureTopic(ctx context.Context, topic config.ImageTopic) error {
	if b.Image().Topic(topic.Name) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ensureTopicTimeout)
	defer cancel()
	spec := controller.TopicSpec{Name: topic.Name, Partitions: topic.Partitions, Replication: topic.Replicas}
	if topic.CleanupPolicy != "" {
		spec.Configs = []config.Override{{Name: "cleanup.policy", Value: &topic.CleanupPolicy}}
	}
	if !b.client.IsController() {
		return b.requestTopic(ctx, spec)
	}
	return b.quorum.Propose(ctx, func(image *metadata.Image) ([]metadata.Record, error) {
		if image.Topic(spec.Name) != nil {
			return nil, nil
		}
		rules := b.rules()
		records, created, err := rules.CreateTopics(image, []controller.TopicSpec{spec})
		if err != nil {
			return nil, err
		}
		return records, created[0].Err
	})
}

func (b *Broker) requestTopic(ctx context.Context, spec controller.TopicSpec) error {
	q := wire.NewCreateTopicsRequest()
	q.TimeoutMs = int32(ensureTopicTimeout.Milliseconds())
	t := wire.Extend(&q.Topics)
	t.Name, t.NumPartitions, t.ReplicationFactor = spec.Name, spec.Partitions, spec.Replication
	for _, o := range spec.Configs {
		c := wire.Extend(&t.Configs)
		c.Name, c.Value = o.Name, o.Value
	}
	r, err := peers.As[*wire.CreateTopicsResponse](b.client.SendToController(ctx, q))
	if err != nil || len(r.Topics) != 1 || r.Topics[0].ErrorCode == int16(wire.TopicAlreadyExists) {
		return err
	}
	return cluster.ResponseError(r.Topics[0].ErrorCode, r.Topics[0].ErrorMessage)
}
