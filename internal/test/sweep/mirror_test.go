package sweep

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

var mirrorKinds = regexp.MustCompile(`^(mirrored.*-0/|barnabas-(journal|marks))`)

// mirrorTopics starts a second cluster, whose files stay intact, and mirrors two of its topics. One starts above offset 0.
func (c *cluster) mirrorTopics() error {
	c.startSource([]*vfs.Mem{vfs.NewMem(), vfs.NewMem(), vfs.NewMem()}, &history{})
	source, def := c.source, &metadata.Mirror{Source: c.source.machines.Addresses(), Topics: ".*", Settings: map[string]string{}}
	key, value, _ := strings.Cut(smallSegments, "=")
	def.Settings[key] = value
	return inOrder(
		func() error { return retry(source.checkHealthy) },
		func() error { return source.create(replicated("mirrored", true, 1)) },
		func() error {
			return source.create(replicated("mirroredledger", true, 2, compact, "min.cleanable.dirty.ratio=0.01"))
		},
		func() error { return source.write(8) }, source.trim,
		func() error {
			_, err := mirror.Send(context.Background(), c.conns[0], mirror.Command{Op: mirror.Create, Name: "m", Definition: def})
			return err
		},
		c.addMirrorTopics,
	)
}

func (c *cluster) startSource(disks []*vfs.Mem, h *history) {
	c.source = &cluster{history: h, rng: c.rng, bucket: faultystore.New(0)}
	c.source.connect(c.machines.Neighbors(disks, c.source.bucket, slog.DiscardHandler, settings...))
	c.source.start(allNodes...)
}

func (c *cluster) addMirrorTopics() error {
	q := wire.NewMetadataRequest()
	q.Topics = nil
	r, err := askAny[*wire.MetadataResponse](c, q)
	if err != nil {
		return err
	}
	for _, t := range c.source.history.clone().topics {
		i := slices.IndexFunc(r.Topics, func(x wire.MetadataResponseTopic) bool { return *x.Name == t.name })
		if i < 0 {
			return fmt.Errorf("%s is not mirrored", t.name)
		}
		t.id, t.replicas = r.Topics[i].TopicID, r.Topics[i].Partitions[0].ReplicaNodes
		c.topics = append(c.topics, t)
	}
	return nil
}

func (c *cluster) isMirrored(t *topic) bool { return c.source != nil && c.source.topic(t.name) != nil }

// produceAtSource writes to a mirror topic's source. The records count as acknowledged once the mirror serves them.
func (c *cluster) produceAtSource(t *topic, rng *rand.Rand, batches int) error {
	original := c.source.topic(t.name)
	if err := c.source.produce(original, rng, batches); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	err := retry(func() error {
		return askLeader(c, t, (&consumer{topic: t, position: t.start}).request(), func(r *wire.FetchResponse) error {
			p := r.Responses[0].Partitions[0]
			if model.Offset(p.LastStableOffset) < original.stableEnd() || model.Offset(p.HighWatermark) < original.end() {
				return cmp.Or(errorOf(p.ErrorCode), fmt.Errorf("the mirror is at offset %d of %d", p.HighWatermark, original.end()))
			}
			return nil
		})
	})
	t.records = slices.Clone(original.records)
	return err
}
