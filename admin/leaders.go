package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// led asks the leaders of partitions, each once for all that it leads. The request is made for
// a list of partitions, sorted; read looks at the answer and calls refuse for each that was
// refused. Those whose leader has moved are asked for again while there is time.
func led[R wire.Response](ctx context.Context, c *Client, wanted []model.Partition, request func([]model.Partition) wire.Request,
	read func(resp R, refuse func(p model.Partition, code int16, message *string)),
) error {
	wanted = inOrder(slices.Values(wanted))
	var failed Errors
	for failures := 0; ; failures++ {
		var again []model.Partition
		refused := map[model.Partition]*Error{}
		byNode := c.leaders(ctx, wanted, refused)
		gone := map[model.NodeID]bool{}
		var mu sync.Mutex
		var all sync.WaitGroup
		for id, parts := range byNode {
			all.Go(func() {
				resp, err := askNode[R](ctx, c, id, request(parts))
				left := err != nil && c.hasLeft(ctx, id, err)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					gone[id] = left
					for _, p := range parts {
						refused[p] = &Error{id, p.String(), err}
					}
					return
				}
				read(resp, func(p model.Partition, code int16, message *string) {
					if err := cluster.Refusal(code, message); err != nil {
						refused[p] = &Error{id, p.String(), err}
					}
				})
			})
		}
		all.Wait()
		late := c.once || ctx.Err() != nil
		for _, p := range wanted {
			e := refused[p]
			if e == nil {
				continue
			}
			c.c.Forget(p.Topic) // Also for the next call.
			if !late && (cluster.Retriable(e.Err) || gone[e.Node]) {
				again = append(again, p)
			} else {
				failed = append(failed, e)
			}
		}
		if len(again) == 0 {
			return failed.orNil()
		}
		wanted = again
		select {
		case <-ctx.Done(): // Another round would say only that.
			for _, p := range again {
				e := refused[p]
				failed = append(failed, &Error{e.Node, e.Of, fmt.Errorf("%w: %w", context.Cause(ctx), e.Err)})
			}
			return failed
		case <-time.After(backoff.Delay(failures)):
		}
	}
}

func askNode[R wire.Response](ctx context.Context, c *Client, id model.NodeID, req wire.Request) (R, error) {
	return send[R](ctx, c, func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, id) }, req)
}

// leaders deals partitions out to their leaders, and notes those that have none.
func (c *Client) leaders(ctx context.Context, wanted []model.Partition, refused map[model.Partition]*Error) map[model.NodeID][]model.Partition {
	byNode := map[model.NodeID][]model.Partition{}
	for _, p := range wanted {
		t, err := c.c.Topic(ctx, p.Topic)
		if err == nil && int(p.Index) >= len(t.Partitions) { // It may have grown.
			c.c.Forget(p.Topic)
			t, err = c.c.Topic(ctx, p.Topic)
		}
		if err == nil {
			i, ok := slices.BinarySearchFunc(t.Partitions, p.Index, func(x cluster.Partition, i int32) int { return cmp.Compare(x.Index, i) })
			switch {
			case !ok:
				err = fmt.Errorf("the topic has %d partitions: %w", len(t.Partitions), wire.InvalidPartitions)
			case t.Partitions[i].Leader == model.NoNode:
				err = cmp.Or(t.Partitions[i].Err, wire.LeaderNotAvailable)
			default:
				byNode[t.Partitions[i].Leader] = append(byNode[t.Partitions[i].Leader], p)
			}
		}
		if err != nil {
			refused[p] = &Error{model.NoNode, p.String(), err}
		}
	}
	return byNode
}

// byTopic calls each for the partitions of every topic.
func byTopic(parts []model.Partition, each func(topic string, indexes []int32)) {
	parts = inOrder(slices.Values(parts))
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].Topic == parts[0].Topic {
			n++
		}
		indexes := make([]int32, n)
		for i := range indexes {
			indexes[i] = parts[i].Index
		}
		each(parts[0].Topic, indexes)
		parts = parts[n:]
	}
}

// learner is a cluster that finds out about many topics with one request, as a *cluster.Map does.
type learner interface {
	Metadata(ctx context.Context, names []string, create bool) (*wire.MetadataResponse, error)
}

// refresh has topics looked at anew: no error would show that one has grown.
func (c *Client) refresh(ctx context.Context, topics []string) {
	for _, name := range topics {
		c.c.Forget(name)
	}
	if l, ok := c.c.(learner); ok && len(topics) > 1 {
		_, _ = l.Metadata(ctx, topics, false) // Else each is asked for by itself.
	}
}

// partitionsOf are all partitions of topics.
func (c *Client) partitionsOf(ctx context.Context, topics []string) ([]model.Partition, error) {
	c.refresh(ctx, topics)
	var parts []model.Partition
	for _, name := range topics {
		t, err := c.lookUpTopic(ctx, name)
		if err != nil {
			return nil, &Error{model.NoNode, "topic " + name, err}
		}
		for i := range t.Partitions {
			parts = append(parts, model.Partition{Topic: name, Index: t.Partitions[i].Index})
		}
	}
	return parts, nil
}

// Eligible are copies of a partition that are not in sync and may lead it, because they have all that
// was acknowledged (KIP-966), and those of which that was known last.
type Eligible struct{ Leaders, LastKnown []model.NodeID }

// EligibleLeaders finds out who may lead when nobody is in sync, for all topics if none is named.
func (c *Client) EligibleLeaders(ctx context.Context, topics ...string) (map[model.Partition]Eligible, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	req := wire.NewDescribeTopicPartitionsRequest()
	for _, name := range topics {
		wire.Extend(&req.Topics).Name = name
	}
	found := map[model.Partition]Eligible{}
	var failed Errors
	for {
		resp, err := anyOne[*wire.DescribeTopicPartitionsResponse](ctx, c, "topics", req)
		if err != nil {
			return nil, err
		}
		for i := range resp.Topics {
			t := &resp.Topics[i]
			if t.Name == nil {
				continue
			}
			failed.add(model.NoNode, "topic "+*t.Name, t.ErrorCode, nil)
			for _, p := range t.Partitions {
				found[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}] = Eligible{nodes(p.EligibleLeaderReplicas), nodes(p.LastKnownElr)}
			}
		}
		if resp.NextCursor == nil {
			return found, failed.orNil()
		}
		req.Cursor = &wire.DescribeTopicPartitionsRequestCursor{TopicName: resp.NextCursor.TopicName, PartitionIndex: resp.NextCursor.PartitionIndex}
	}
}
