package simulation

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// commit commits the writer's offset in a partition for its consumer group.
func (w *writer) commit(index int) error {
	offset := w.parts[index].acked
	err := w.withCoordinator(groupCoordinator, func(at string) error {
		q := wire.NewOffsetCommitRequest()
		q.GroupID = w.topic
		t := wire.Extend(&q.Topics)
		t.Name, t.TopicID = w.topic, w.id
		p := wire.Extend(&t.Partitions)
		p.PartitionIndex, p.CommittedOffset, p.CommittedMetadata = int32(index), int64(offset), new("")
		resp, err := w.request(at, q)
		if err != nil {
			return err
		}
		return errorOf(resp.(*wire.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
	if err != nil {
		return fmt.Errorf("commit of %s-%d: %w", w.topic, index, err)
	}
	w.parts[index].committed = offset
	return nil
}

// checkCommitted checks that the group has the last acknowledged offset commit.
func (w *writer) checkCommitted(index int) error {
	if err := w.withCoordinator(groupCoordinator, func(at string) error { return w.checkCommittedAt(at, index) }); err != nil {
		return fmt.Errorf("offset of %s-%d: %w", w.topic, index, err)
	}
	return nil
}

// checkCommittedAt is like checkCommitted, but asks one node and does not retry.
func (w *writer) checkCommittedAt(at string, index int) error {
	want := w.parts[index].committed
	q := wire.NewOffsetFetchRequest()
	g := wire.Extend(&q.Groups)
	g.GroupID = w.topic
	t := wire.Extend(&g.Topics)
	t.Name, t.TopicID, t.PartitionIndexes = w.topic, w.id, []int32{int32(index)}
	resp, err := w.request(at, q)
	if err != nil {
		return err
	}
	r := resp.(*wire.OffsetFetchResponse).Groups[0]
	if r.ErrorCode != 0 {
		return errorOf(r.ErrorCode)
	}
	p := r.Topics[0].Partitions[0]
	if p.ErrorCode == 0 && max(0, p.CommittedOffset) != int64(want) {
		return invalidResponse{fmt.Errorf("committed %d, but the group has %d", want, p.CommittedOffset)}
	}
	return errorOf(p.ErrorCode)
}

// Kinds of coordinators.
const (
	groupCoordinator int8 = iota
	txnCoordinator
)

// withCoordinator finds the writer's group or transaction coordinator and calls ask with its address, with retries.
func (w *writer) withCoordinator(kind int8, ask func(at string) error) error {
	return w.retry(func() error {
		q := wire.NewFindCoordinatorRequest()
		q.KeyType, q.CoordinatorKeys = kind, []string{w.topic}
		resp, err := w.request(w.randomBroker(), q)
		if err != nil {
			return err
		}
		c := resp.(*wire.FindCoordinatorResponse).Coordinators[0]
		if c.ErrorCode != 0 {
			return errorOf(c.ErrorCode)
		}
		return ask(net.JoinHostPort(c.Host, strconv.Itoa(int(c.Port))))
	})
}

// randomAdminOperation creates an extra topic, deletes one, or changes the replication mode.
func (w *writer) randomAdminOperation() error {
	if w.rng.IntN(4) == 0 {
		return w.setReplicationMode([]string{"isr", "chain"}[w.rng.IntN(2)])
	}
	if len(w.removable) > 0 && w.rng.IntN(2) == 0 {
		name := w.removable[0]
		w.removable = w.removable[1:]
		w.extraTopics[name] = false
		return w.deleteTopic(name)
	}
	name := fmt.Sprintf("%s-other-%d", w.topic, len(w.extraTopics))
	w.extraTopics[name] = true
	tries, began := 0, time.Now()
	err := w.retry(func() error {
		tries++
		q := wire.NewCreateTopicsRequest()
		q.TimeoutMs = 3000
		t := wire.Extend(&q.Topics)
		t.Name, t.NumPartitions, t.ReplicationFactor = name, int32(1+w.rng.IntN(3)), 3
		resp, err := w.request(w.randomBroker(), q)
		if err != nil {
			return err
		}
		if e := wire.ErrorCode(resp.(*wire.CreateTopicsResponse).Topics[0].ErrorCode); e != wire.None && e != wire.TopicAlreadyExists {
			return e
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	if tries == 1 && time.Since(began) < time.Second { // Otherwise a delayed request, sent by the writer or forwarded by a node, could recreate the topic.
		w.removable = append(w.removable, name)
	}
	return nil
}

// setReplicationMode sets the topic's replication.mode.
func (w *writer) setReplicationMode(mode string) error {
	err := w.retry(func() error {
		q := wire.NewIncrementalAlterConfigsRequest()
		r := wire.Extend(&q.Resources)
		r.ResourceType, r.ResourceName = int8(metadata.ResourceTopic), w.topic
		c := wire.Extend(&r.Configs)
		c.Name, c.Value = "replication.mode", &mode
		resp, err := w.request(w.randomBroker(), q)
		if err != nil {
			return err
		}
		if e := wire.ErrorCode(resp.(*wire.IncrementalAlterConfigsResponse).Responses[0].ErrorCode); e != wire.None {
			return e
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("replication.mode of %s: %w", w.topic, err)
	}
	return nil
}

func (w *writer) deleteTopic(name string) error {
	err := w.retry(func() error {
		q := wire.NewDeleteTopicsRequest()
		q.TimeoutMs = 3000
		wire.Extend(&q.Topics).Name = &name
		resp, err := w.request(w.randomBroker(), q)
		if err != nil {
			return err
		}
		if e := wire.ErrorCode(resp.(*wire.DeleteTopicsResponse).Responses[0].ErrorCode); e != wire.None && e != wire.UnknownTopicOrPartition {
			return e
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}

// checkExtraTopics checks that a node's metadata has exactly the extra topics that should exist, and that every ISR is
// full.
func (w *writer) checkExtraTopics(at string) error {
	q := wire.NewMetadataRequest()
	q.Topics, q.AllowAutoTopicCreation = nil, false
	resp, err := w.request(at, q)
	if err != nil {
		return err
	}
	names := map[string]bool{}
	for _, t := range resp.(*wire.MetadataResponse).Topics {
		names[*t.Name] = true
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 || len(p.IsrNodes) != len(p.ReplicaNodes) {
				return fmt.Errorf("%s-%d: leader %d, ISR %v of %v, %s", *t.Name, p.PartitionIndex, p.LeaderID, p.IsrNodes, p.ReplicaNodes, wire.ErrorCode(p.ErrorCode))
			}
		}
	}
	for name, want := range w.extraTopics {
		if names[name] != want {
			return fmt.Errorf("%s exists: %v, want %v", name, names[name], want)
		}
	}
	return nil
}
