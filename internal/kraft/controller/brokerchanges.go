package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// changeBrokers returns the records that move registered brokers to the states in next, with the resulting partition
// changes.
func (r Rules) changeBrokers(image *metadata.Image, next ...*metadata.Broker) []metadata.Record {
	var records []metadata.Record
	for _, n := range next {
		b := image.Broker(n.ID)
		m := wire.NewBrokerRegistrationChangeRecord()
		m.BrokerID, m.BrokerEpoch = int32(b.ID), b.Epoch
		switch {
		case n.Fenced && (!b.Fenced || n.FencedEarly != b.FencedEarly):
			m.Fenced, m.FencedEarly = 1, n.FencedEarly
		case b.Fenced && !n.Fenced:
			m.Fenced = -1
		}
		if n.Stopping && !b.Stopping {
			m.InControlledShutdown = 1
		}
		if !slices.Equal(n.Directories, b.Directories) {
			m.LogDirs = n.Directories
		}
		if m.Fenced != 0 || m.InControlledShutdown != 0 || m.LogDirs != nil {
			records = append(records, metadata.Record{Message: m, Version: brokerChangeVersion})
		}
	}
	if len(records) == 0 {
		return nil
	}
	return append(records, r.partitionChanges(image, nil, next...)...)
}

// partitionChanges returns the partition changes for broker states that are not in the image yet. An unavailable broker
// leaves its ISRs and loses leadership; a returning one is elected for offline partitions where possible. loss, if
// not nil, returns what the only broker in next may have lost of a partition.
func (r Rules) partitionChanges(image *metadata.Image, loss func(*metadata.Topic, *metadata.Partition) election.Loss, next ...*metadata.Broker) []metadata.Record {
	var records []metadata.Record
	policies := r.policies(image)
	image.Topics("", func(t *metadata.Topic) bool {
		var of *electionPolicy
		for i, p := range t.Partitions {
			if !slices.ContainsFunc(next, func(b *metadata.Broker) bool { return slices.Contains(p.Replicas, b.ID) }) {
				continue
			}
			if of == nil {
				of = new(policies(t))
			}
			v := newPartitionUpdate(image, *of, t, int32(i))
			v.changed = next
			for _, b := range next {
				if !v.canLead(b.ID) && !isStoppingLeader(b, p) { // The election removes a stopping leader once it has handed over.
					v.ISR = without(v.ISR, []model.NodeID{b.ID})
				}
				if loss != nil {
					v.losses = map[model.NodeID]election.Loss{b.ID: loss(t, p)}
				}
			}
			records = append(records, v.build()...)
		}
		return true
	})
	return records
}
