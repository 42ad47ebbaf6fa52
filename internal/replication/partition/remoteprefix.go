package partition

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
)

// RemotePrefix describes the records in remote storage, with all that a replica needs to continue its log after them.
type RemotePrefix struct {
	StorageID  model.UUID
	Start, End model.Offset
	Epochs     []commitlog.EpochStart
	// Producers is the producer snapshot at End, or nil.
	Producers []byte
}

// ErrInvalidPrefix means that a RemotePrefix does not fit the partition.
var ErrInvalidPrefix = errors.New("partition: cannot continue from the records in remote storage")

// RemotePrefix describes the records that a new follower need not fetch: those that this leader no longer has locally
// or, with lastTiered, all uploaded segments (KIP-1023).
func (p *Partition) RemotePrefix(currentEpoch model.Epoch, lastTiered bool) (RemotePrefix, error) {
	log := p.Log()
	prefix, err := remotePrefixOf(log, lastTiered)
	if _, notLeader := p.State(currentEpoch); notLeader != nil {
		// Check leadership after reading the prefix. Only a follower truncates, so the prefix is consistent if the
		// replica still leads.
		return prefix, notLeader
	}
	return prefix, err
}

func remotePrefixOf(log *commitlog.Log, lastTiered bool) (_ RemotePrefix, err error) {
	end := log.Start()
	r := log.Remote()
	if err = log.Err(); lastTiered {
		end = max(end, log.BaseOf(r.End))
	}
	prefix := RemotePrefix{StorageID: r.StorageID, Start: r.Start, End: max(r.Start, end), Epochs: r.Epochs}
	if err == nil && prefix.Start < prefix.End {
		prefix.Producers, err = producersAt(log, end)
	}
	return prefix, err
}

// restart empties a log and continues it after the prefix. It returns the producer state at the end of the prefix.
func (r *RemotePrefix) restart(log *commitlog.Log, checked model.Epoch, why commitlog.Reason) (*producerstate.State, error) {
	state, snapshot := producerstate.New(producerstate.Options{}), r.Producers
	if snapshot == nil {
		snapshot = state.Snapshot(nil) // Once the log has aborted transactions, a missing snapshot counts as lost.
	} else if err := state.Load(snapshot); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalidPrefix, err)
	}
	remote := commitlog.Remote{StorageID: r.StorageID, Start: r.Start, End: r.End, Epochs: r.Epochs, CheckedEpoch: checked}
	return state, log.RestartAboveRemote(remote, snapshot, why)
}

// check returns an error unless a replica in the given leader epoch can continue from the prefix.
func (r *RemotePrefix) check(storageID model.UUID, epoch model.Epoch) error {
	switch {
	case r.StorageID != storageID || storageID.IsZero():
		return fmt.Errorf("%w: tiering was disabled or enabled meanwhile", ErrInvalidPrefix)
	case r.Start < 0 || r.Start > r.End:
		return fmt.Errorf("%w: they start at offset %d and end at %d", ErrInvalidPrefix, r.Start, r.End)
	case slices.ContainsFunc(r.Epochs, func(e commitlog.EpochStart) bool { return e.Epoch > epoch }):
		return fmt.Errorf("%w: they have a leader epoch above %d", ErrInvalidPrefix, epoch)
	}
	return nil
}

// isIn reports whether a log has all records of the prefix, or has deleted them.
func (r *RemotePrefix) isIn(log *commitlog.Log) (bool, error) {
	if r.End > log.End() || r.End <= log.LogStart() || len(r.Epochs) == 0 {
		return r.End <= log.End(), nil
	}
	epoch, err := log.EpochAt(r.End - 1)
	return epoch == r.Epochs[len(r.Epochs)-1].Epoch, err
}

// RestartAboveRemote empties the log and continues it after the leader's prefix, because the leader no longer has the
// records that follow position at. Like RestartAt, it may take several calls.
//
// It fails with ErrInvalidPrefix, or as RestartAt does.
func (p *Partition) RestartAboveRemote(at Position, prefix RemotePrefix) error {
	if err := prefix.check(p.Config().Tiering.StorageID, at.Epoch); err != nil || prefix.End <= at.End {
		return err
	}
	if p.shrinkBeforeRestart(at, prefix) {
		return nil
	}
	return p.truncate(at, func(log *commitlog.Log) error {
		state, err := prefix.restart(log, log.Remote().CheckedEpoch, commitlog.ReasonUploaded)
		if err == nil {
			p.mu.producers = state
		}
		return err
	})
}

// AbortOrphanedTransactions aborts the open transactions that have uploaded records, and returns their number. Only
// decided transactions are uploaded, so their markers were lost with the end of the log, and no coordinator will send
// them again.
func (p *Partition) AbortOrphanedTransactions(epoch model.Epoch, now time.Time) (n int, err error) {
	for ; ; n++ {
		m, ok := p.orphanedTransaction()
		if !ok || p.Config().Mirror.IsReadOnly() { // A mirror topic gets the missing markers from its source.
			return n, nil
		}
		if _, err := p.append(m.batch(p.clock.Or(now).Now), appendConditions{epoch: epoch, check: m.check()}, now); err != nil {
			return n, err
		}
	}
}

func (p *Partition) orphanedTransaction() (m Marker, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.Log().Remote()
	if open := p.mu.producers.InTransactions(); len(open) > 0 && open[0].TxnFirst < r.End && r.Start < r.End {
		return Marker{ProducerID: open[0].ID, ProducerEpoch: open[0].Epoch, CoordinatorEpoch: max(0, open[0].CoordinatorEpoch)}, true
	}
	return m, false
}

// restartAboveRemote empties a future replica and continues it where the local segments of its source begin. It reports
// false if the source has no earlier records in remote storage.
func (f *Future) restartAboveRemote(at model.Offset) (bool, error) {
	from := f.partition.Log()
	if from.LogStart() >= at {
		return false, nil
	}
	prefix, err := remotePrefixOf(from, false)
	if errors.Is(err, commitlog.ErrOutOfRange) { // The source has evicted a segment meanwhile.
		return true, nil
	}
	if err == nil {
		f.producers, err = prefix.restart(f.log, 0, commitlog.ReasonUploaded)
	}
	return true, err
}
