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
	// unknownPatience is how long UNKNOWN_TOPIC_OR_PARTITION is retried. A broker returns it briefly while it
	// creates a topic, and forever if it does not.
	unknownPatience = 5 * time.Second
	// growthCheck is how often an active topic is checked for new partitions.
	growthCheck = time.Minute
)

// topic is a topic that the producer has written to.
type topic struct {
	p    *Producer
	name string
	id   model.TopicID
	// lanes are the partitions, by their index.
	lanes   []*lane
	checked time.Time
	// sticky is the current partition for AnyPartition, or nil if one has to be picked.
	sticky *lane
	// retries schedules the lanes that have failed.
	retries backoff.Schedule
}

// creator is a cluster that can request automatic topic creation, as cluster.Map can.
type creator interface {
	CreateTopic(ctx context.Context, name string) (cluster.Topic, error)
}

// topicLocked returns a topic's state. It releases the lock while it fetches metadata.
func (p *Producer) topicLocked(ctx context.Context, name string, now time.Time) (*topic, error) {
	if err := p.usableLocked(); err != nil {
		return nil, err
	}
	if t := p.mu.topics[name]; t != nil {
		if age := now.Sub(t.checked); age > growthCheck || age > noAckRefresh && p.opts.Acks == NoAck {
			t.checked = now
			p.mu.finder.grown = append(p.mu.finder.grown, t)
			p.findLocked()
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
		t := &topic{p: p, name: name, id: found.ID}
		t.grow(found)
		p.mu.topics[name] = t
	}
	return p.mu.topics[name], nil
}

// lookUp fetches a topic's metadata, retrying until the topic exists or the time is up.
func (p *Producer) lookUp(ctx context.Context, name string) (cluster.Topic, error) {
	ask := p.cluster.Topic
	if c, ok := p.cluster.(creator); ok && !p.opts.MustExist {
		ask = c.CreateTopic
	}
	ctx, cancel := context.WithTimeout(ctx, p.opts.Timeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	for began, failures := time.Now(), 0; ; failures++ {
		t, err := ask(ctx, name)
		if err == nil && len(t.Partitions) == 0 {
			err = fmt.Errorf("topic %s has no partitions: %w", name, wire.LeaderNotAvailable)
		}
		if err == nil || !cluster.Retriable(err) || errors.Is(err, wire.UnknownTopicOrPartition) && time.Since(began) > unknownPatience {
			return t, err
		}
		select {
		case <-ctx.Done():
			return t, fmt.Errorf("%w: %w", context.Cause(ctx), err)
		case <-time.After(backoff.Delay(failures)):
		}
	}
}

// grow adds lanes for new partitions.
func (t *topic) grow(found cluster.Topic) {
	t.checked = time.Now()
	for i := len(t.lanes); i < len(found.Partitions); i++ {
		t.lanes = append(t.lanes, &lane{t: t, index: found.Partitions[i].Index, id: noIdentity})
	}
}

// choose returns the lane of the partition that the record is for.
func (t *topic) choose(r *cluster.Record) (*lane, error) {
	i := t.p.opts.Partitioner(r, len(t.lanes))
	switch {
	case i == AnyPartition:
		if t.sticky == nil {
			t.sticky = t.pick()
		}
		return t.sticky, nil
	case i < 0 || i >= len(t.lanes):
		return nil, fmt.Errorf("produce: topic %s has no partition %d, there are %d", t.name, i, len(t.lanes))
	}
	return t.lanes[i], nil
}

// pick chooses a random partition, preferring one that is not backing off.
func (t *topic) pick() *lane {
	l := t.lanes[rand.IntN(len(t.lanes))]
	for range 3 {
		if !l.stuck() {
			break
		}
		l = t.lanes[rand.IntN(len(t.lanes))]
	}
	return l
}
