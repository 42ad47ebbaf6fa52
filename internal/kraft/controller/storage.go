package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
)

// impairment ranks how badly a replica's disk is impaired; lower is healthier.
type impairment int

const (
	writable impairment = iota
	readOnly            // The disk is full.
	stalled
)

func (r Rules) condition(id model.NodeID) nodehealth.Condition {
	if r.Condition == nil {
		return nodehealth.Condition{}
	}
	return r.Condition(id)
}

// impairmentIn returns the impairment of a replica in one of a broker's directories. A zero dir means that the
// broker has not chosen a directory yet. It will choose one with free space if it has any.
func (r Rules) impairmentIn(b *metadata.Broker, dir model.UUID) impairment {
	if b == nil {
		return writable
	}
	s := r.condition(b.ID)
	hasSpace := func(d model.UUID) bool { return !slices.Contains(s.Full, d) }
	switch {
	case s.Stalled:
		return stalled
	case len(s.Full) == 0:
		return writable
	case !hasSpace(dir), dir.IsZero() && !slices.ContainsFunc(b.Directories, hasSpace):
		return readOnly
	}
	return writable
}

// isUnwritable reports whether a broker could not write a new replica.
func (r Rules) isUnwritable(b *metadata.Broker) bool {
	return r.impairmentIn(b, model.UUID{}) != writable
}

// impairmentOf ranks a broker's replica of a partition.
func (r Rules) impairmentOf(image *metadata.Image, p *metadata.Partition, id model.NodeID) impairment {
	var dir model.UUID
	if i := slices.Index(p.Replicas, id); i >= 0 && i < len(p.Directories) {
		dir = p.Directories[i]
	}
	return r.impairmentIn(image.Broker(id), dir)
}

// hasHealthierISRMember reports whether a live ISR member has a healthier disk than the given broker's replica. An
// impaired replica is kept out of the ISR only in that case. So if every disk is full, or there is no other replica,
// the partition keeps its leader and consumers can still read.
func (r Rules) hasHealthierISRMember(image *metadata.Image, p *metadata.Partition, id model.NodeID) bool {
	own := r.impairmentOf(image, p, id)
	return own != writable && slices.ContainsFunc(p.ISR, func(other model.NodeID) bool {
		return hasOnlineReplica(image.Broker(other), p) && r.impairmentOf(image, p, other) < own
	})
}

// initialISR is the ISR of a new partition: the live replicas with the healthiest disks.
func (r Rules) initialISR(image *metadata.Image, replicas []model.NodeID) []int32 {
	p := &metadata.Partition{Replicas: replicas, ISR: replicas}
	return toInt32s(slices.DeleteFunc(slices.Clone(replicas), func(id model.NodeID) bool {
		return !isLive(image, id) || r.hasHealthierISRMember(image, p, id)
	}))
}
