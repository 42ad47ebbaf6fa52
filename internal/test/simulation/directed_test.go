package simulation

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/model"
)

// plainCombination has three replicas, and no feature that a directed run does not ask for.
func plainCombination() combination {
	return combination{
		cleanupPolicy: "delete", durability: "fsync", replicationMode: "isr", replicas: 3, minISR: 1, retention: 6 * time.Hour,
		rebuildDelay: day, dirs: []string{"/data"}, latency: time.Millisecond, faults: true,
		settings: []string{"cluster.balancer=off", "offsets.retention.check.interval.ms=2000"},
	}
}

// directedRun plays fixed steps under the auditor of the combinations. Partition 0 is on the first nodes.
func directedRun(t *testing.T, c combination, steps func(*combinationRun)) {
	synctest.Test(t, func(t *testing.T) {
		s := newCombinationRun(t, 1)
		s.combination, s.ledger.combination, s.clockFaults.node = c, c, -1
		defer s.close()
		s.form()
		s.lead([]int{0, 1, 2}[:c.replicas]...)
		steps(s)
	})
}

// lead puts partition 0 on some nodes, and lets the first one lead it.
func (s *combinationRun) lead(nodes ...int) {
	s.moveTo(model.Partition{Topic: combinationTopic}, nodes...)
}

func (s *combinationRun) moveTo(id model.Partition, nodes ...int) {
	var to []model.NodeID
	for _, i := range nodes {
		to = append(to, model.NodeID(i+1))
	}
	s.eventually("reassigning "+id.String(), func() error {
		return s.try(func(ctx context.Context, a *admin.Client) error {
			return a.Reassign(ctx, map[model.Partition][]model.NodeID{id: to})
		})
	})
	s.eventually("electing the leader of "+id.String(), func() error {
		err := s.try(func(ctx context.Context, a *admin.Client) error { return a.ElectLeaders(ctx, id) })
		if p := s.auditor.image().Topic(id.Topic).Partitions[id.Index]; p.Leader != to[0] || len(p.Replicas) != len(to) || len(p.ISR) != len(to) {
			return fmt.Errorf("%s (%v)", describeAssignment(p), err)
		}
		return nil
	})
}

// write commits batches to partition 0.
func (s *combinationRun) write(batches int) {
	c := s.newClient()
	for range batches {
		if err := c.retry(func() error { return c.produceAcksAll(0) }); err != nil {
			s.t.Errorf("a producer got %v", err)
			return
		}
	}
}
