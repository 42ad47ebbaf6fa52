package produce

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// unknownTopicTimeout is how long UNKNOWN_TOPIC_OR_PARTITION is retried. A broker returns it briefly while it
	// creates a topic, and forever if it does not.
	unknownTopicTimeout = 5 * time.Second
	// partitionRefreshInterval is how often an active topic is checked for new partitions.
	partitionRefreshInterval = time.Minute
)

// topic is a topic that the producer has written to.
type topic struct {
	p    *Producer
	name string
	id   model.TopicID
	// partitions are the partitions, by their index.
	partitions []*partitionQueue
	countedID  model.TopicID // The id of the topic whose partitions they are.
	checked    time.Time
	// sticky is the current partition for AnyPartition, or nil if one has to be picked.
	sticky *partitionQueue
	// retries schedules the queues that have failed.
	retries backoff.Schedule
}

// topicCreator is a cluster that can request automatic topic creation, as cluster.Map can.
type topicCreator interface {
	CreateTopic(ctx context.Context, name string) (cluster.Topic, error)
}

// topicLocked returns a topic's state. It releases the lock while it fetches metadata.
func (p *Producer) topicLocked(ctx context.Context, name string, now time.Time) (*topic, error) {
	if err := p.usableLocked(); err != nil {
		return nil, err
	}
	if t := p.mu.topics[name]; t != nil {
		if age := now.Sub(t.checked); age > partitionRefreshInterval || age > noAckRefresh && p.opts.Acks == NoAck {
			t.checked = now
			p.mu.resolver.staleTopics = append(p.mu.resolver.staleTopics, t)
			p.wakeResolverLocked()
		}
		return t, nil
	}
	p.mu.Unlock()
	found, err := p.lookUp(ctx, name)
	p.mu.Lock()
	if err != nil {
		return nil, fmt.Errorf("produce: %w", err)
	}
	if p.mu.topics[name] == nil { // Another goroutine may have added it meanwhile.
		t := &topic{p: p, name: name, id: found.ID, countedID: found.ID}
		t.addNewPartitions(found)
		p.mu.topics[name] = t
	}
	return p.mu.topics[name], nil
}

// lookUp fetches a topic's metadata, retrying until the topic exists or the time is up.
func (p *Producer) lookUp(ctx context.Context, name string) (cluster.Topic, error) {
	send := p.cluster.Topic
	if c, ok := p.cluster.(topicCreator); ok && !p.opts.MustExist {
		send = c.CreateTopic
	}
	ctx, cancel := context.WithTimeout(ctx, p.opts.Timeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	for began, failures := time.Now(), 0; ; failures++ {
		t, err := send(ctx, name)
		if err == nil && len(t.Partitions) == 0 {
			err = fmt.Errorf("topic %s has no partitions: %w", name, wire.LeaderNotAvailable)
		}
		if err == nil || !cluster.Retriable(err) || errors.Is(err, wire.UnknownTopicOrPartition) && time.Since(began) > unknownTopicTimeout {
			return t, err
		}
		select {
		case <-ctx.Done():
			return t, fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(backoff.Delay(failures)):
		}
	}
}

// addNewPartitions adds queues for new partitions.
func (t *topic) addNewPartitions(found cluster.Topic) {
	t.checked = time.Now()
	for i := len(t.partitions); i < len(found.Partitions); i++ {
		t.partitions = append(t.partitions, &partitionQueue{topic: t, index: found.Partitions[i].Index, id: noIdentity})
	}
}

// partitionFor returns the queue of the partition that the record is for.
func (t *topic) partitionFor(r *cluster.Record) (*partitionQueue, error) {
	i := t.p.opts.Partitioner(r, len(t.partitions))
	switch {
	case i == AnyPartition:
		if t.sticky == nil {
			t.sticky = t.pickSticky()
		}
		return t.sticky, nil
	case i < 0 || i >= len(t.partitions):
		return nil, fmt.Errorf("produce: topic %s has no partition %d, there are %d", t.name, i, len(t.partitions))
	}
	return t.partitions[i], nil
}

// pickSticky chooses a random partition, preferring one that is not backing off.
func (t *topic) pickSticky() *partitionQueue {
	l := t.partitions[rand.IntN(len(t.partitions))]
	for range 3 {
		if !l.isRetrying() {
			break
		}
		l = t.partitions[rand.IntN(len(t.partitions))]
	}
	return l
}
