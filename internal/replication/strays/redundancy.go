package strays

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Contents describes the records of a log that the node would like to delete.
type Contents struct {
	highWatermark, end model.Offset
	lastEpoch          model.Epoch
	epochs             []commitlog.EpochStart
	asideUntil         time.Time
}

// ContentsOf describes an open log.
func ContentsOf(l *commitlog.Log, highWatermark model.Offset) (c *Contents, err error) {
	c = &Contents{highWatermark: min(highWatermark, l.End()), end: l.End(), lastEpoch: model.NoEpoch, asideUntil: l.AsideUntil()}
	if c.epochs, err = l.Epochs(); err != nil {
		return nil, err
	}
	if l.LogStart() == c.end {
		if highWatermark > c.end && !c.asideUntil.IsZero() {
			return nil, errors.New("recovery has set aside all its records")
		}
		return c, nil
	}
	for _, e := range c.epochs {
		if e.Start < c.end {
			c.lastEpoch = e.Epoch
		}
	}
	if c.lastEpoch == model.NoEpoch {
		return nil, errors.New("its records have no leader epoch")
	}
	return c, nil
}

// presumedBy returns [election.Stray.Presumed], given the leader's end offset for the log's last epoch. If
// retention has deleted that epoch, it ends at the log start offset.
func (c *Contents) presumedBy(leader partition.EpochEnd, isCompacted bool) model.Offset {
	shared := min(leader.End, c.end)
	switch {
	case leader.Epoch == model.NoEpoch || leader.End < 0:
		return 0
	case isCompacted:
		// A leader that got its log from a compacted replica lacks the epochs whose records were all removed, and its other
		// epochs may seem to start later than they did.
		return shared
	}
	for _, e := range c.epochs {
		if e.Epoch > leader.Epoch {
			shared = min(shared, e.Start)
		}
	}
	return shared
}

// Proof collects the evidence that a partition can do without a stray log, or without the target of a move.
type Proof struct {
	strayKey
	*Contents
	// confirmed and presumed come from the leader of the epoch confirmedIn.
	confirmed, presumed model.Offset
	confirmedIn         model.Epoch
}

// NewProof begins the proof for a log of a partition.
func NewProof(topic model.TopicID, index int32, c *Contents) *Proof {
	return &Proof{strayKey: strayKey{topic, index}, Contents: c, confirmedIn: model.NoEpoch}
}

// fate applies [election.Stray.Fate] to the log.
func (c *Proof) fate(p *metadata.Partition) election.Fate {
	log := election.Stray{HighWatermark: c.highWatermark, End: c.end, LastEpoch: c.lastEpoch, Confirmed: model.NoOffset}
	if c.confirmedIn == p.LeaderEpoch {
		log.Confirmed, log.Presumed = c.confirmed, c.presumed
	}
	return log.Fate(controller.ElectionView(p), max(p.UncleanEpoch, p.RestartEpoch), election.Policy{})
}

// RedundantAt returns the position at which the log is proven redundant, or nil.
func (c *Proof) RedundantAt(p *metadata.Partition) *partition.Position {
	if c.fate(p) != election.Redundant {
		return nil
	}
	return &partition.Position{Epoch: p.LeaderEpoch, End: c.end, LastEpoch: c.lastEpoch}
}
