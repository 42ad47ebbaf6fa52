package consume

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// notCounted is the partition count of a topic that has not been looked up since Subscribe added it.
const notCounted = -1

// Subscribe adds topics to the subscription, at any time. Unlike the Java client's subscribe, it keeps the other
// topics. It returns at once, and a group rebalances in the background. The new partitions start at the group's
// committed offsets, or else at [Options.Start].
//
// Subscribe fails if the consumer has partitions from [Consumer.Assign].
func (c *Consumer) Subscribe(topics ...string) error {
	if slices.Contains(topics, "") {
		return errors.New("consume: cannot subscribe to an empty topic name")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.isClosing():
		return ErrClosed
	case !c.subscribes() && len(c.mu.partitions) > 0:
		return errors.New("consume: cannot subscribe while partitions are assigned manually: call Assign without partitions first")
	case len(topics) == 0:
		return nil
	}
	for _, topic := range topics {
		if c.mu.started && !c.selectsLocked(topic) {
			c.mu.addedTopics[topic] = notCounted
			delete(c.mu.firstIDs, topic)
		}
		if !slices.Contains(c.mu.topics, topic) {
			c.mu.topics = append(c.mu.topics, topic)
		}
	}
	c.hasSubscription.Store(true)
	if c.mu.started && c.isMember() && c.mu.member == nil {
		c.join()
	}
	c.subscriptionChangedLocked()
	return nil
}

// Unsubscribe removes topics from the subscription, at any time, and ignores those that are not in it. After it
// returns, Poll returns no more of their records, unless they match [Options.Pattern].
//
// A group member gives up the partitions during a later Poll, with OnRevoked and the auto-commit as in any
// rebalance. It stays in the group even without topics. Without a group, the positions are forgotten.
func (c *Consumer) Unsubscribe(topics ...string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosing() {
		return ErrClosed
	}
	if !c.subscribes() {
		return nil
	}
	c.mu.topics = slices.DeleteFunc(c.mu.topics, func(topic string) bool { return slices.Contains(topics, topic) })
	for _, topic := range topics {
		delete(c.mu.missingTopics, topic)
		delete(c.mu.topicErrors, topic)
		if !c.selectsLocked(topic) {
			delete(c.mu.addedTopics, topic)
			delete(c.mu.firstIDs, topic)
		}
	}
	c.subscriptionChangedLocked()
	return nil
}

// Subscription returns the subscribed topics in order, without those that only [Options.Pattern] selects.
func (c *Consumer) Subscription() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(c.mu.topics)))
}

func (c *Consumer) isClosing() bool {
	select {
	case <-c.closing:
		return true
	default:
		return false
	}
}

// selectsLocked reports whether the subscription includes a topic, by name or by pattern.
func (c *Consumer) selectsLocked(topic string) bool {
	return slices.Contains(c.mu.topics, topic) || c.pattern != nil && c.pattern.MatchString(topic)
}

// subscriptionChangedLocked stops the delivery from removed topics, and makes the background goroutines apply the new
// subscription. A member keeps the partitions of removed topics until the group revokes them, so that it can commit.
func (c *Consumer) subscriptionChangedLocked() {
	for _, p := range c.sortedPartitions() {
		switch removed := !c.selectsLocked(p.Topic); {
		case removed && !c.isMember():
			c.removePartition(p)
		case removed != p.unsubscribed:
			p.unsubscribed = removed
			p.discardBuffered()
		}
	}
	c.mu.subscriptionChanged = true
	wake(c.wakeResolver)
	wake(c.wakeMembership)
}

// takeSubscriptionChange reports whether Subscribe or Unsubscribe was called since it last returned true.
func (c *Consumer) takeSubscriptionChange() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := c.mu.subscriptionChanged
	c.mu.subscriptionChanged = false
	return changed
}

// namedTopics returns the topics that are subscribed to by name. It first counts the partitions of those that
// Subscribe has added, because only partitions that exist at that time begin at [Options.Start].
func (c *Consumer) namedTopics(ctx context.Context) ([]string, error) {
	c.mu.Lock()
	names := slices.Clone(c.mu.topics)
	added := slices.DeleteFunc(slices.Clone(names), func(topic string) bool { return c.mu.addedTopics[topic] != notCounted })
	c.mu.Unlock()
	found, err := c.lookUpTopics(ctx, added)
	if err != nil {
		return nil, err
	}
	counts := map[string]int32{}
	for _, t := range found {
		counts[t.Name] = int32(len(t.Partitions))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, topic := range added {
		if c.mu.addedTopics[topic] == notCounted {
			c.mu.addedTopics[topic] = counts[topic]
		}
	}
	return names, nil
}

// startLocked returns where a partition starts if it has no committed offset. existedAtStart says whether it existed
// when the consumer started. No record may be skipped in a partition that was created after the subscription.
func (c *Consumer) startLocked(topic string, index int32, existedAtStart bool) Start {
	existed := existedAtStart
	if count, added := c.mu.addedTopics[topic]; added {
		existed = count == notCounted || index < count
	}
	if existed {
		return c.opts.Start
	}
	return Earliest
}

// noteFound remembers the first id of a topic.
func (c *Consumer) noteFound(t cluster.Topic) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.firstIDs[t.Name].IsZero() {
		c.mu.firstIDs[t.Name] = t.ID
	}
}

// noteMissing records whether a subscribed topic is missing from the cluster.
func (c *Consumer) noteMissing(topic string, missing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if missing && slices.Contains(c.mu.topics, topic) {
		c.mu.missingTopics[topic] = true
	} else {
		delete(c.mu.missingTopics, topic)
	}
}

// missingTopicLocked returns an error that names the first subscribed topic that does not exist, or nil.
func (c *Consumer) missingTopicLocked() error {
	for _, topic := range c.mu.topics {
		if c.mu.missingTopics[topic] {
			return fmt.Errorf("consume: topic %s does not exist: %w", topic, wire.UnknownTopicOrPartition)
		}
	}
	return nil
}
