package replicas

import (
	"maps"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/topicconfig"
	"github.com/barnabas-log/barnabas/model"
)

// Reconfigure sets the node's effective configuration: its static settings overridden by the dynamic broker
// settings in the metadata log. Its topic defaults apply to all partitions whose topics do not override them.
func (r *Replicas) Reconfigure(b *config.Broker) {
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.fetchers.Apply()
	before := r.config.Swap(b)
	for _, d := range r.disks {
		d.trimmer.Reconfigure(b)
	}
	r.cleaner.Reconfigure()
	image := r.image.Load()
	r.configureAll(image)
	if before.Cluster.Fetch.Fetchers != b.Cluster.Fetch.Fetchers {
		for _, x := range r.opened() {
			if t := image.TopicByID(x.id); t != nil {
				r.fetchers.Follow(x.Partition, x.id, t.Partitions[x.ID.Index])
			}
		}
	}
}

func (r *Replicas) topicConfig(image *metadata.Image, topic string) (*config.Topic, error) {
	return r.topicConfigs.Get(image, r.opts.Self, r.config.Load(), topic)
}

// followPeerRetention reconfigures the topics for which [controller.BackedRetention] changes, or begins or ends to apply.
func (r *Replicas) followPeerRetention(delta *metadata.Delta, image *metadata.Image) {
	backedIn := func(i *metadata.Image) map[string]string {
		return controller.BackedRetention(i, r.opts.Self, r.config.Load())
	}
	if (delta.Brokers || len(delta.Configs) > 0) && !maps.Equal(backedIn(delta.From), backedIn(image)) {
		r.configureAll(image)
		return
	}
	for _, id := range delta.Topics {
		from, to := delta.From.TopicByID(id), image.TopicByID(id)
		if from != nil && to != nil && topicconfig.IsReplicated(from) != topicconfig.IsReplicated(to) && len(backedIn(image)) > 0 {
			r.configure(image, to.Name)
		}
	}
}

func (r *Replicas) configureAll(image *metadata.Image) {
	image.Topics("", func(t *metadata.Topic) bool {
		r.configure(image, t.Name)
		return true
	})
}

// divideLimits reconfigures a topic that has got more partitions, if they share a limit.
func (r *Replicas) divideLimits(image *metadata.Image, topic string) {
	if cfg, err := r.topicConfig(image, topic); err == nil && cfg.TopicBytes >= 0 {
		r.configure(image, topic)
	}
}

// configure gives a topic's partitions their configuration.
func (r *Replicas) configure(image *metadata.Image, topic string) {
	t := image.Topic(topic)
	if t == nil {
		return
	}
	cfg, err := r.topicConfig(image, topic)
	if err != nil {
		r.opts.Log.Error("cannot apply topic configuration", "topic", topic, "err", err)
		return
	}
	for i := range t.Partitions {
		if x := r.lookup(model.Partition{Topic: topic, Index: int32(i)}); x != nil && x.err == nil {
			chained, tiered := x.Config().Chain, x.Config().Tiering.IsOn()
			x.Configure(cfg)
			if chained != cfg.Chain {
				r.fetchers.Follow(x.Partition, x.id, t.Partitions[i])
			}
			if tiered || cfg.Tiering.IsOn() {
				r.configureTiering(x, t.Partitions[i])
			}
			if !cfg.Compact {
				r.cleaner.Stop(x.Partition) // The topic is not compacted, so a running pass must not remove any more records.
			}
			x.SetProducerExpiry(r.config.Load().ProducerExpiration)
			x.SetUnverified(!r.config.Load().Coordinators.Txn.Verify)
			x.disk.retention.Schedule(x.Partition)
			r.cleaner.Retry(x.Partition)
		}
	}
}
