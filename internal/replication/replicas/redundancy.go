package replicas

import (
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// logContents describes the records of a log that the node would like to delete.
type logContents struct {
	highWatermark, end model.Offset
	lastEpoch          model.Epoch
	epochs             []commitlog.EpochStart
	asideUntil         time.Time
}

func contentsOf(l *commitlog.Log, highWatermark model.Offset) (c *logContents, err error) {
	c = &logContents{highWatermark: min(highWatermark, l.End()), end: l.End(), lastEpoch: model.NoEpoch, asideUntil: l.AsideUntil()}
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
func (c *logContents) presumedBy(leader partition.EpochEnd, isCompacted bool) model.Offset {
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

// redundancyProof collects the evidence that a partition can do without a stray log, or without the target of a move.
type redundancyProof struct {
	strayKey
	*logContents
	// confirmed and presumed come from the leader of the epoch confirmedIn.
	confirmed, presumed model.Offset
	confirmedIn         model.Epoch
}

func newRedundancyProof(key strayKey, c *logContents) *redundancyProof {
	return &redundancyProof{strayKey: key, logContents: c, confirmedIn: model.NoEpoch}
}

// fate applies [election.Stray.Fate] to the log.
func (c *redundancyProof) fate(p *metadata.Partition) election.Fate {
	log := election.Stray{HighWatermark: c.highWatermark, End: c.end, LastEpoch: c.lastEpoch, Confirmed: model.NoOffset}
	if c.confirmedIn == p.LeaderEpoch {
		log.Confirmed, log.Presumed = c.confirmed, c.presumed
	}
	return log.Fate(electionView(p), max(p.UncleanEpoch, p.RestartEpoch), election.Policy{})
}
