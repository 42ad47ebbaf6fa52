package sweep

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"

	"github.com/barnabas-log/barnabas/internal/coordinator/share"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// history is everything that a cluster has acknowledged.
type history struct {
	topics        []*topic
	deletedTopics []string
	// version is the number of the last round of writes. Each round stores it in the internal topics and the metadata:
	// as a group's offset, as a share partition's start offset, and in a setting. All refer to the first topic.
	version int
}

const (
	group = "group"
	// versionSetting holds versionBase plus history.version.
	versionSetting = "max.message.bytes"
	versionBase    = 1_000_000
)

func (h *history) clone() *history {
	c := &history{deletedTopics: slices.Clone(h.deletedTopics), version: h.version}
	for _, t := range h.topics {
		copied := *t
		copied.records, copied.leader = slices.Clone(t.records), unknownNode
		c.topics = append(c.topics, &copied)
	}
	return c
}

func (h *history) topic(name string) *topic {
	if i := slices.IndexFunc(h.topics, func(t *topic) bool { return t.name == name }); i >= 0 {
		return h.topics[i]
	}
	return nil
}

// eachTopic calls f for all topics at once, so that their appends share syncs and use the journal.
func (c *cluster) eachTopic(f func(*topic, *rand.Rand) error) error {
	var running sync.WaitGroup
	errs := make([]error, len(c.topics))
	for i, t := range c.topics {
		rng := rand.New(rand.NewPCG(c.rng.Uint64(), 2))
		running.Go(func() {
			if err := f(t, rng); err != nil {
				errs[i] = fmt.Errorf("%s: %w", t.name, err)
			}
		})
	}
	running.Wait()
	return cmp.Or(errs...)
}

// write appends batches to every topic, and stores the next version.
func (c *cluster) write(batches int) error {
	c.version++
	return inOrder(
		func() error {
			return c.eachTopic(func(t *topic, rng *rand.Rand) error {
				if c.isMirrored(t) {
					return c.produceAtSource(t, rng, batches)
				}
				return c.produce(t, rng, batches)
			})
		},
		c.commitOffset, c.storeShareState,
		func() error {
			return c.configure(c.topics[0].name, versionSetting, strconv.Itoa(versionBase+c.version))
		},
	)
}

// check compares what the current leaders serve with the history.
func (c *cluster) check() error {
	return inOrder(
		func() error { return c.eachTopic(func(t *topic, _ *rand.Rand) error { return c.consume(t) }) },
		c.checkOffset, c.checkShareState, c.checkMetadata,
	)
}

func (c *cluster) commitOffset() error {
	q := wire.NewOffsetCommitRequest()
	q.GroupID = group
	t := wire.Extend(&q.Topics)
	t.Name, t.TopicID = c.topics[0].name, c.topics[0].id
	p := wire.Extend(&t.Partitions)
	p.CommittedOffset, p.CommittedMetadata = int64(c.version), new("")
	return askCoordinator(c, groupCoordinator, group, q, func(r *wire.OffsetCommitResponse) error {
		return errorOf(r.Topics[0].Partitions[0].ErrorCode)
	})
}

func (c *cluster) checkOffset() error {
	q := wire.NewOffsetFetchRequest()
	g := wire.Extend(&q.Groups)
	g.GroupID = group
	t := wire.Extend(&g.Topics)
	t.Name, t.TopicID, t.PartitionIndexes = c.topics[0].name, c.topics[0].id, []int32{0}
	return askCoordinator(c, groupCoordinator, group, q, func(r *wire.OffsetFetchResponse) error {
		if err := errorOf(r.Groups[0].ErrorCode); err != nil {
			return err
		}
		p := r.Groups[0].Topics[0].Partitions[0]
		if p.ErrorCode == 0 && p.CommittedOffset != int64(c.version) {
			return violationf("the group's offset is %d, but %d was committed", p.CommittedOffset, c.version)
		}
		return errorOf(p.ErrorCode)
	})
}

func (c *cluster) askShareCoordinator(api wire.Key, s share.State, check func(share.Result) error) error {
	o := share.Operation{API: api, Key: share.Key{Group: "queue", Topic: c.topics[0].id}, State: s}
	return askCoordinator(c, shareCoordinator, o.Key.String(), share.Request([]share.Operation{o}), func(r wire.Response) error {
		result := share.Results(o.Key.Group, r)[o.Key]
		if err := errorOf(int16(result.Code)); err != nil {
			return err
		}
		return check(result)
	})
}

func (c *cluster) storeShareState() error {
	s := share.State{StateEpoch: int32(c.version), Start: model.Offset(c.version)}
	return c.askShareCoordinator(wire.InitializeShareGroupStateKey, s, func(share.Result) error { return nil })
}

func (c *cluster) checkShareState() error {
	return c.askShareCoordinator(wire.ReadShareGroupStateSummaryKey, share.State{}, func(r share.Result) error {
		if int(r.Start) != c.version {
			return violationf("the share partition starts at %d, but %d was stored", r.Start, c.version)
		}
		return nil
	})
}

// checkMetadata retries, because a node may lag behind the controller.
func (c *cluster) checkMetadata() error {
	q := wire.NewDescribeConfigsRequest()
	resource := wire.Extend(&q.Resources)
	resource.ResourceType, resource.ResourceName, resource.ConfigurationKeys = int8(metadata.ResourceTopic), c.topics[0].name, []string{versionSetting}
	return retry(func() error {
		all, err := c.partitions()
		if err != nil {
			return err
		}
		for _, name := range c.deletedTopics {
			if _, ok := all[name]; ok {
				return fmt.Errorf("the deleted topic %s is back", name)
			}
		}
		r, err := askAny[*wire.DescribeConfigsResponse](c, q)
		if err != nil {
			return err
		}
		if err := errorOf(r.Results[0].ErrorCode); err != nil {
			return err
		}
		if got, want := *r.Results[0].Configs[0].Value, strconv.Itoa(versionBase+c.version); got != want {
			return fmt.Errorf("%s is %s, but %s was set", versionSetting, got, want)
		}
		return nil
	})
}
