package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// repairBytes is how much one repair fetch asks for.
const repairBytes = 1 << 20

var errEndsEarlier = errors.New("that replica has no records from this offset on")

// compaction is how far a replica has compacted its log.
type compaction struct {
	// removedEnd is [commitlog.Log.RemovedEnd]. cleanedEnd is the offset up to which the log is fully compacted: the
	// records below it include at most one for each key. cleanedEnd is never below removedEnd.
	removedEnd, cleanedEnd model.Offset
}

// repairSource fetches the replacement for damaged records from the other replicas.
//
// Replicas compact independently, so a range from one log does not always fit another. The fetched range must not
// lack a tombstone for a record that this replica still has. Nor may it bring back a record whose tombstone this
// replica has removed. Either can happen only if one replica's cleaner is delete.retention.ms ahead of the other's.
// If every other replica is that far apart, resync replaces a larger part of the log.
type repairSource struct {
	peers     Peers
	replica   *Replica
	replicas  []model.NodeID
	compacted bool
	// diverged is set if another replica has the needed range, but its compaction state differs too much to use it.
	diverged *divergence
}

// divergence describes a range that another replica has intact but that cannot be used, and how far that replica has compacted.
type divergence struct {
	compaction
	node     model.NodeID
	from, to model.Offset
}

func (s *Scrubber) newRepairSource(x *Replica) *repairSource {
	return &repairSource{
		peers: s.opts.Peers, replica: x, replicas: s.otherReplicas(x),
		compacted: x.Config().Compact || x.Log().RemovedEnd() > 0 || x.Host.CleanedOffset() > 0,
	}
}

// otherReplicas returns the other replicas of a partition, those in the ISR first.
func (s *Scrubber) otherReplicas(x *Replica) []model.NodeID {
	t := s.opts.Image().TopicByID(x.Topic)
	if t == nil || s.opts.Peers.Send == nil || int(x.ID.Index) >= len(t.Partitions) {
		return nil
	}
	p := t.Partitions[x.ID.Index]
	others := slices.DeleteFunc(slices.Clone(p.Replicas), func(id model.NodeID) bool { return slices.Contains(p.ISR, id) })
	return slices.DeleteFunc(slices.Concat(p.ISR, others), func(id model.NodeID) bool { return id == s.opts.Self })
}

func (s *repairSource) own() compaction {
	removedEnd := s.replica.Log().RemovedEnd()
	return compaction{removedEnd, max(removedEnd, s.replica.Host.CleanedOffset())}
}

// fetch implements [commitlog.RepairOptions.Fetch] with the first replica that has the records.
func (s *repairSource) fetch(ctx context.Context, from, to model.Offset) (commitlog.Replacement, error) {
	own := s.own()
	var errs []error
	deletedBelow, hasWitness := to, false
	for i, node := range s.replicas {
		got, theirs, err := s.fetchFrom(ctx, node, from)
		if !errors.Is(err, errEndsEarlier) { // Such a replica may be new, and waiting for this very repair.
			deleted, _ := errors.AsType[DeletedError](err)
			deletedBelow, hasWitness = min(deletedBelow, deleted.LogStart), true
		}
		incompatible := lacksTombstones(theirs, own, from, to) || lacksTombstones(own, theirs, from, own.removedEnd)
		if err == nil && incompatible {
			s.diverged = cmp.Or(s.diverged, &divergence{theirs, node, from, to})
			err = errors.New("the replicas are compacted to different offsets")
		}
		if err == nil {
			// Ask this node first next time, so that each fetch does not wait for a node that is down.
			s.replicas[0], s.replicas[i] = node, s.replicas[0]
			return got, s.adopt(theirs, from, to)
		}
		errs = append(errs, fmt.Errorf("node %d: offset %d: %w", node, from, err))
	}
	s.replica.Host.ScheduleRetention() // Retention evicts damaged records that are in remote storage.
	if log := s.replica.Log(); hasWitness && deletedBelow > from && from <= log.Start() && !s.replica.Config().Tiering.IsOn() {
		// Retention has deleted these records on every other replica that had them, so delete them here too. In a tiered topic
		// the others may only have evicted them, and this replica evicts its own.
		s.replica.Host.MarkChanged()
		return commitlog.Replacement{End: deletedBelow}, log.SetStart(deletedBelow)
	}
	return commitlog.Replacement{}, errors.Join(errs...)
}

// lacksTombstones reports whether log a may have removed a tombstone in [from, to) while log b still has the record
// that the tombstone deleted.
func lacksTombstones(a, b compaction, from, to model.Offset) bool {
	return a.removedEnd > from && b.cleanedEnd < min(to, a.removedEnd)
}

// adopt durably adjusts this replica's compaction state before it takes records from another replica. It lowers the
// cleaner checkpoint, because those records may not be compacted yet. It raises the removed end, because they may lack
// tombstones.
func (s *repairSource) adopt(theirs compaction, from, to model.Offset) (err error) {
	own := s.own()
	if cleaned := max(from, theirs.cleanedEnd); cleaned < s.replica.Host.CleanedOffset() {
		err = s.replica.Host.SetCleanedOffset(cleaned)
	}
	if removed := min(to, theirs.removedEnd); err == nil && removed > max(from, own.removedEnd) {
		err = s.replica.Log().SetRemovedEnd(removed)
	}
	return err
}

// resync replaces the damaged range, and with it all records that depend on the tombstones that only one of the two
// replicas has removed. The order of the segments keeps the log correct after an interruption. If the other replica has
// removed more tombstones, resync goes upwards, so that deleted records go before their tombstones. Otherwise it goes
// downwards, so that tombstones return before the records that they delete.
func (s *repairSource) resync(ctx context.Context, o commitlog.RepairOptions) error {
	d, log := s.diverged, s.replica.Log()
	own := s.own()
	o.Fetch = func(ctx context.Context, from, to model.Offset) (commitlog.Replacement, error) {
		got, theirs, err := s.fetchFrom(ctx, d.node, from)
		if err == nil && d.removedEnd < own.removedEnd && theirs.removedEnd != d.removedEnd {
			err = commitlog.ErrChanged
		}
		if err != nil {
			return got, fmt.Errorf("node %d: offset %d: %w", d.node, from, err)
		}
		return got, s.adopt(theirs, from, to)
	}
	if d.removedEnd > own.removedEnd {
		return commitlog.NewRepairer(log).Resync(ctx, 0, d.to, false, o)
	}
	if err := commitlog.NewRepairer(log).Resync(ctx, d.from, max(d.to, own.removedEnd), true, o); err != nil {
		return err
	}
	return log.SetRemovedEnd(max(d.from, d.removedEnd))
}

// fetchFrom sends a repair fetch to one replica. Kafka and earlier Barnabas releases treat it as a consumer fetch:
// they neither verify the batches nor report how far they have compacted.
func (s *repairSource) fetchFrom(ctx context.Context, node model.NodeID, from model.Offset) (got commitlog.Replacement, theirs compaction, err error) {
	p, err := s.peers.Fetch(ctx, node, s.replica.Topic, s.replica.ID.Index, from, repairBytes)
	if errors.Is(err, wire.OffsetOutOfRange) || err == nil && p.CleanedEndOffset >= 0 && len(p.Records) == 0 {
		err = errEndsEarlier
	}
	if err != nil {
		return got, theirs, err
	}
	verified := p.CleanedEndOffset >= 0
	if !verified && s.compacted {
		return got, theirs, errors.New("cannot repair a compacted log from this version")
	}
	got.Batches, got.End, err = wholeBatches(p.Records, from, !verified)
	for _, t := range p.AbortedTransactions {
		got.Aborted = append(got.Aborted, commitlog.AbortedTxn{ProducerID: model.ProducerID(t.ProducerID), First: model.Offset(t.FirstOffset)})
	}
	removedEnd := model.Offset(p.RemovedEndOffset)
	return got, compaction{removedEnd, max(removedEnd, model.Offset(p.CleanedEndOffset))}, err
}

// wholeBatches returns the leading batches of a fetch response that are complete and have the right checksum, and their
// end offset. If contiguous is set, it also stops at an offset gap.
func wholeBatches(b []byte, from model.Offset, contiguous bool) ([]byte, model.Offset, error) {
	n, end := 0, from
	for n < len(b) {
		batch, rest, err := record.Next(b[n:])
		isCorrupt := err != nil || batch.CRC() != batch.ComputeCRC()
		if isCorrupt {
			break
		}
		if followsGap := batch.BaseOffset() > end; batch.End() <= end || contiguous && followsGap {
			break
		}
		n, end = len(b)-len(rest), batch.End()
	}
	if n == 0 {
		return nil, from, errors.New("that replica has no intact records in the range")
	}
	return b[:n], end, nil
}
