package election

import "github.com/barnabas-log/barnabas/model"

// Stray describes a log that its node no longer uses as a replica of its partition.
type Stray struct {
	// HighWatermark may be outdated, because it comes from a checkpoint.
	HighWatermark, End model.Offset
	// LastEpoch is the leader epoch of the last record, or model.NoEpoch if the log has no records.
	LastEpoch model.Epoch
	// Confirmed is the offset up to which the partition's leader has this log's records, or has deleted them by retention
	// or compaction. The leader must have said so in the partition's current leader epoch. It is model.NoOffset if the
	// leader has not.
	Confirmed model.Offset
}

// Fate says whether a stray log may be deleted, or why not.
type Fate int8

const (
	// Redundant means that the remaining replicas have every committed record of the log.
	Redundant Fate = iota
	// AwaitsReplicas means that the partition has no writable leader, or too few replicas in sync.
	AwaitsReplicas
	// AwaitsConfirmation means that the leader has yet to say which of the log's records it has.
	AwaitsConfirmation
	// HasUniqueRecords means that the leader lacks records of the log that may have been committed.
	HasUniqueRecords
)

// Fate decides whether a stray log of partition p may be deleted. It is the only rule by which a node deletes the log of
// a partition that still exists. uncleanEpoch is the leader epoch of p's latest unclean election, or 0.
//
// What the leader confirms is also synced, whatever the topic's durability, because a replica that is being added counts
// only its synced records.
func (s Stray) Fate(p *Partition, uncleanEpoch model.Epoch, policy Policy) Fate {
	// After clean elections, the records that the leader lacks were never committed. After an unclean one, or if the
	// metadata is older than the log, any of them may have been.
	committed := s.HighWatermark
	if uncleanEpoch > s.LastEpoch || s.LastEpoch > p.Epoch {
		committed = s.End
	}
	switch {
	case s.LastEpoch == model.NoEpoch:
		return Redundant
	case p.Leader == model.NoNode || p.IsReadOnly() || len(p.ISR) < policy.MinISR:
		return AwaitsReplicas
	case s.Confirmed == model.NoOffset:
		return AwaitsConfirmation
	case s.Confirmed < committed:
		return HasUniqueRecords
	}
	return Redundant
}
