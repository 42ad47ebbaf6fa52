package replicas

import (
	"fmt"
	"sync"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// Reconfigure gives the node another effective configuration: what it was
// started with under what the metadata log sets for brokers. All partitions
// get what it says about topics that do not say it themselves.
func (r *Replicas) Reconfigure(b *config.Broker) {
	r.changing.Lock()
	defer r.changing.Unlock()
	defer r.tellCopiers()
	r.config.Store(b)
	for _, d := range r.disks {
		d.trimmer.reconfigure(b)
	}
	r.cleaner.reconfigure()
	image := r.image.Load()
	image.Topics("", func(t *metadata.Topic) bool {
		r.configure(image, t.Name)
		return true
	})
}

// effective are the configurations of topics with one image and one broker's. All
// partitions of a topic have the same: thousands are opened together.
type effective struct {
	image  *metadata.Image
	broker *config.Broker
	topics sync.Map // *config.Topic by name.
}

// topicConfig is the effective configuration of a topic.
func (r *Replicas) topicConfig(image *metadata.Image, topic string) (*config.Topic, error) {
	broker := r.config.Load()
	e := r.effective.Load()
	if e == nil || e.image != image || e.broker != broker {
		e = &effective{image: image, broker: broker}
		r.effective.Store(e)
	}
	if c, ok := e.topics.Load(topic); ok {
		return c.(*config.Topic), nil
	}
	c, err := resolve(image, broker, topic)
	if err == nil {
		e.topics.Store(topic, c)
	}
	return c, err
}

// resolve says what a topic's own configuration and the broker's come to. Topics that
// set nothing share one.
func resolve(image *metadata.Image, broker *config.Broker, topic string) (*config.Topic, error) {
	set := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic})
	if len(set) == 0 && broker.Topic.TopicBytes < 0 {
		return &broker.Topic, nil
	}
	c, err := config.ResolveTopic(broker, set)
	if err != nil {
		return nil, fmt.Errorf("config of topic %s: %w", topic, err)
	}
	if t := image.Topic(topic); t != nil {
		c = c.Shared(len(t.Partitions))
	}
	return &c, nil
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
		if x := r.entry(model.Partition{Topic: topic, Index: int32(i)}); x != nil && x.err == nil {
			chained := x.Config().Chain
			x.Configure(cfg)
			if chained != cfg.Chain {
				r.follow(x, t.Partitions[i])
			}
			if !cfg.Compact {
				r.cleaner.stop(x.Partition) // What it would remove is to be kept.
			}
			x.SetProducerExpiry(r.config.Load().ProducerExpiration)
			x.SetUnverified(!r.config.Load().Coordinators.Txn.Verify)
			x.disk.retention.touch(x.Partition)
			r.cleaner.retry(x.Partition)
		}
	}
}
