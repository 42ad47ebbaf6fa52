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
	"github.com/barnabas-log/barnabas/internal/lib/remedy"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// sendToLeaders sends one request to each leader of the given partitions. request builds it from a sorted list of partitions;
// read handles the response and calls reject with each partition's error code. Partitions whose leader has moved
// are retried while there is time.
func sendToLeaders[R wire.Response](ctx context.Context, c *Client, wanted []model.Partition, request func([]model.Partition) wire.Request,
	read func(resp R, reject func(p model.Partition, code int16, message *string)),
) error {
	wanted = sortPartitions(slices.Values(wanted))
	var failed Errors
	var earlier map[model.Partition]*Error
	for failures := 0; ; failures++ {
		began := time.Now()
		rejected, gone := askLeaders(ctx, c, wanted, request, read)
		late := c.once || ctx.Err() != nil
		var retry []model.Partition
		for _, p := range wanted {
			e := rejected[p]
			if e == nil {
				continue
			}
			if earlier != nil && wasCutShort(ctx, began, e.Err) {
				e = timedOut(ctx, earlier[p])
				rejected[p] = earlier[p]
			}
			c.c.Forget(p.Topic) // The next call must not use the stale leader either.
			if !late && (cluster.Retriable(e.Err) || gone[e.Node]) {
				retry = append(retry, p)
			} else {
				failed = append(failed, e)
			}
		}
		if len(retry) == 0 {
			return failed.orNil()
		}

		wanted, earlier = retry, rejected
		remedy.Distrust(c.c)
		if !backoff.Sleep(ctx, backoff.Delay(failures)) { // Another attempt would only hide the real error.
			for _, p := range retry {
				failed = append(failed, timedOut(ctx, rejected[p]))
			}
			return failed
		}
	}
}

// timedOut returns the last failure before a deadline, together with the context's error.
func timedOut(ctx context.Context, last *Error) *Error {
	cause := cmp.Or(context.Cause(ctx), context.DeadlineExceeded) // A socket's deadline can fire a moment before the context's.
	return &Error{last.Node, last.Of, fmt.Errorf("%w: %w", cause, last.Err)}
}

// askLeaders makes one attempt for [sendToLeaders]. It returns the failures, and the leaders that have left the cluster.
func askLeaders[R wire.Response](ctx context.Context, c *Client, wanted []model.Partition, request func([]model.Partition) wire.Request,
	read func(resp R, reject func(p model.Partition, code int16, message *string)),
) (rejected map[model.Partition]*Error, gone map[model.NodeID]bool) {
	rejected, gone = map[model.Partition]*Error{}, map[model.NodeID]bool{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for id, parts := range c.groupByLeader(ctx, wanted, rejected) {
		all.Go(func() {
			resp, err := sendToNodeOnce[R](ctx, c, id, request(parts))
			left := err != nil && c.hasLeft(ctx, id, err)

			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				gone[id] = left
				for _, p := range parts {
					rejected[p] = newError(id, p.String(), err)
				}
				return
			}
			read(resp, func(p model.Partition, code int16, message *string) {
				if err := cluster.ResponseError(code, message); err != nil {
					rejected[p] = &Error{id, p.String(), err}
				}
			})
		})
	}
	all.Wait()
	return rejected, gone
}

func sendToNodeOnce[R wire.Response](ctx context.Context, c *Client, id model.NodeID, req wire.Request) (R, error) {
	return send[R](ctx, c, func(ctx context.Context) (cluster.Broker, error) { return c.c.Node(ctx, id) }, req)
}

// groupByLeader groups partitions by leader, and records an error for those without one.
func (c *Client) groupByLeader(ctx context.Context, wanted []model.Partition, rejected map[model.Partition]*Error) map[model.NodeID][]model.Partition {
	byNode := map[model.NodeID][]model.Partition{}
	unknown := map[string]error{} // The cluster does not cache failures, and would repeat the lookup for each partition.
	for _, p := range wanted {
		var t cluster.Topic
		err := unknown[p.Topic]
		if err == nil {
			t, err = c.c.Topic(ctx, p.Topic)
			unknown[p.Topic] = err
		}
		if err == nil && int(p.Index) >= len(t.Partitions) { // Partitions may have been added.
			c.c.Forget(p.Topic)
			t, err = c.c.Topic(ctx, p.Topic)
		}
		if err == nil {
			i, ok := slices.BinarySearchFunc(t.Partitions, p.Index, func(x cluster.Partition, i int32) int { return cmp.Compare(x.Index, i) })
			switch {
			case !ok:
				err = fmt.Errorf("the topic has %d partitions: %w", len(t.Partitions), wire.InvalidPartitions)
			case t.Partitions[i].Leader == model.NoNode:
				err = Offline(p.Topic, t.Partitions[i])
			default:
				byNode[t.Partitions[i].Leader] = append(byNode[t.Partitions[i].Leader], p)
			}
		}
		if err != nil {
			rejected[p] = &Error{model.NoNode, p.String(), err}
		}
	}
	return byNode
}

// byTopic calls each for the partitions of every topic.
func byTopic(parts []model.Partition, each func(topic string, indexes []int32)) {
	parts = sortPartitions(slices.Values(parts))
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

// metadataCache is a cluster that can fetch metadata for many topics in one request, as *cluster.Map does.
type metadataCache interface {
	Metadata(ctx context.Context, names []string, create bool) (*wire.MetadataResponse, error)
}

// refresh drops the cached metadata of topics, because no error would reveal added partitions.
func (c *Client) refresh(ctx context.Context, topics []string) {
	for _, name := range topics {
		c.c.Forget(name)
	}
	c.prefetch(ctx, topics)
}

// prefetch loads the metadata of several topics into the cluster's cache with one request.
func (c *Client) prefetch(ctx context.Context, topics []string) {
	if l, ok := c.c.(metadataCache); ok && len(topics) > 1 {
		_, _ = l.Metadata(ctx, topics, false) // After an error, each topic is fetched on its own.
	}
}

// partitionsOf returns all partitions of the topics.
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

// Eligible holds a partition's eligible leader replicas, which are outside the ISR but have all committed records
// (KIP-966), and its last known ELR.
type Eligible struct{ Leaders, LastKnown []model.NodeID }

// EligibleLeaders returns the ELR of each partition of the named topics, or of all topics.
func (c *Client) EligibleLeaders(ctx context.Context, topics ...string) (map[model.Partition]Eligible, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeTopicPartitionsRequest()
	for _, name := range topics {
		wire.Extend(&req.Topics).Name = name
	}
	found := map[model.Partition]Eligible{}
	var failed Errors
	for {
		resp, err := sendToAny[*wire.DescribeTopicPartitionsResponse](ctx, c, "topics", req)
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
				found[model.Partition{Topic: *t.Name, Index: p.PartitionIndex}] = Eligible{nodeIDs(p.EligibleLeaderReplicas), nodeIDs(p.LastKnownElr)}
			}
		}
		if resp.NextCursor == nil {
			return found, failed.orNil()
		}
		req.Cursor = &wire.DescribeTopicPartitionsRequestCursor{TopicName: resp.NextCursor.TopicName, PartitionIndex: resp.NextCursor.PartitionIndex}
	}
}
