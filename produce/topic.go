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
	// unknownPatience is how long a topic may be unknown: a broker that makes it says so once
	// or twice before it is there, and one that does not would say so for ever.
	unknownPatience = 5 * time.Second
	// growthCheck is how often a topic that is written to is looked at for new partitions.
	growthCheck = time.Minute
)

// topic is one that records went to.
type topic struct {
	p    *Producer
	name string
	id   model.TopicID
	// lanes are the partitions, by their index.
	lanes   []*lane
	checked time.Time
	// sticky is where records go that may go anywhere, nil if that is to be chosen.
	sticky *lane
	// retries schedules the lanes that have failed.
	retries backoff.Schedule
}

// creator is a cluster that can have a missing topic made, as a cluster.Map can.
type creator interface {
	CreateTopic(ctx context.Context, name string) (cluster.Topic, error)
}

// topicLocked returns the topic, with the lock held as it was called, though not all the time.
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
	if p.mu.topics[name] == nil { // Nobody else looked it up meanwhile.
		t := &topic{p: p, name: name, id: found.ID}
		t.grow(found)
		p.mu.topics[name] = t
	}
	return p.mu.topics[name], nil
}

// lookUp asks for a topic until it is there, or ctx or patience ends.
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

// grow makes lanes for partitions that are new.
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

// pick chooses one partition at random, rather one that can take records now.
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
