package partition

import (
	"errors"
	"math"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
)

// In a tiered partition, each replica applies local retention by itself, and only to records that it has seen in
// remote storage. The leader applies the topic's retention by raising the log start offset. Package tiering does
// everything that needs the remote storage.

// Results of a read between the log start offset and the first local record.
var (
	// ErrRemote means that a consumer must read from remote storage.
	ErrRemote = errors.New("partition: the records are in remote storage")
	// ErrMovedToRemote means that a follower must continue from a [RemotePrefix].
	ErrMovedToRemote = errors.New("partition: the records have moved to remote storage")
)

// belowLocalStart returns the error for a read that the local log has rejected. start is the log start offset.
func belowLocalStart(w *ReadRequest, start, localStart model.Offset) error {
	switch {
	case w.From < start || w.From >= localStart:
		return ErrOutOfRange
	case w.Isolation == ReadToLogEnd:
		return ErrMovedToRemote
	}
	return ErrRemote
}

// TieringState is what package tiering must know of a replica.
type TieringState struct {
	State
	Leads bool
	// AwaitsRemote is set if the replica is elected but does not lead before [Partition.AdoptRemote].
	AwaitsRemote bool
	// FullISR is set if this replica leads and all replicas are in the ISR.
	FullISR bool
	// InSync is set if the partition has a leader and this replica is in the ISR.
	InSync bool
}

// TieringState returns the replica's state. It fails with ErrNotLeader if the replica is closed, or ErrOffline.
func (p *Partition) TieringState() (TieringState, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.mu.replica
	return TieringState{
		State: p.stateLocked(), Leads: r.IsLeader(), AwaitsRemote: p.mu.awaitsRemote, FullISR: r.HasFullISR(), InSync: r.InSync() && r.Leader() != model.NoNode,
	}, p.checkOpenLocked()
}

// Epochs returns the leader epochs of the records in [start, end), which is the whole log in both tiers. It returns
// ErrFencedEpoch unless the partition is still in the given leader epoch.
func (p *Partition) Epochs(current model.Epoch) (epochs []commitlog.EpochStart, start, end model.Offset, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkEpochLocked(current); err != nil {
		return nil, 0, 0, err
	}
	log := p.Log()
	epochs, err = log.Epochs()
	return epochs, log.LogStart(), log.End(), err
}

// AdvanceStart raises the log start offset for retention, at most to the high watermark. As with DeleteRecords, the
// caller has it made durable.
func (p *Partition) AdvanceStart(epoch model.Epoch, to model.Offset) error {
	var w wakeList
	defer w.wake()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := errors.Join(p.checkLeaderLocked(), p.checkEpochLocked(epoch)); err != nil {
		return err
	}
	return p.advanceLogStartLocked(min(to, p.mu.replica.HighWatermark()), &w)
}

// ProducersAt returns the producer snapshot at the base offset of a local segment, or nil if there were no producers.
func (p *Partition) ProducersAt(base model.Offset) ([]byte, error) { return producersAt(p.Log(), base) }

func producersAt(log *commitlog.Log, base model.Offset) ([]byte, error) {
	var state *producerstate.State
	snapshot, err := log.DurableSnapshot(base, func() (snapshot []byte, err error) {
		state = producerstate.New(producerstate.Options{})
		if at, snapshot, ok, err := log.LatestSnapshot(base); err != nil || ok && at == base && state.Load(snapshot) == nil {
			return snapshot, err
		}
		if state, err = producersBelow(log, base); err != nil {
			return nil, err
		}
		return state.Snapshot(nil), nil
	})
	if err != nil || state.Len() == 0 {
		return nil, err
	}
	return snapshot, nil
}

// eviction makes local retention wait until package tiering has confirmed that the uploaded objects still exist.
// [Partition.DeleteOldestSegment] does not wait, because a full disk must be relieved while remote storage is down.
type eviction struct {
	confirmed atomic.Int64 // The offset below which local retention may evict.
	onDue     atomic.Pointer[func()]
}

// OnEvictionDue sets the function that local retention calls when it needs [Partition.ConfirmEviction]. It must not block.
func (p *Partition) OnEvictionDue(f func()) { p.eviction.onDue.Store(&f) }

// EvictionDue returns the end of the uploaded segments that exceed local retention, or 0 if there are none, and whether
// their eviction has been confirmed.
func (p *Partition) EvictionDue(now time.Time) (end model.Offset, isConfirmed bool, err error) {
	due, err := p.dueForEviction(now)
	if len(due) > 0 {
		end = due[len(due)-1].End
	}
	return end, int64(end) <= p.eviction.confirmed.Load(), err
}

// ConfirmEviction lets local retention evict the segments below end, and no others.
func (p *Partition) ConfirmEviction(end model.Offset) {
	if before := p.eviction.confirmed.Swap(int64(end)); int64(end) > before {
		p.Disk().LogGrew(p) // This schedules a retention check.
	}
}

// dueForEviction returns the uploaded segments that exceed local retention.
func (p *Partition) dueForEviction(now time.Time) ([]commitlog.Extent, error) {
	t, log := &p.config.Load().Tiering, p.Log()
	sealed, active, err := log.Extents()
	if err != nil {
		return nil, err
	}
	n, uploaded := commitlog.Expired(sealed, active.Bytes, now, t.LocalRetention, t.LocalRetentionBytes), log.Remote().End
	for _, d := range log.Damaged() { // Other replicas may have evicted these records, but remote storage has them intact.
		for n < len(sealed) && sealed[n].Base < d.To && d.To <= uploaded {
			n++
		}
	}
	for n > 0 && sealed[n-1].End > uploaded {
		n--
	}
	return sealed[:n], nil
}

// applyLocalRetention evicts the segments that are due and confirmed, and returns how many segments it deleted.
func (p *Partition) applyLocalRetention(now time.Time) (int, error) {
	t := &p.config.Load().Tiering
	if err := p.rollExpired(now, t.LocalRetention, t.LocalRetentionBytes); err != nil {
		return 0, err
	}
	deleted, err := p.DeleteSegmentsBelowStart(now)
	if err != nil {
		return deleted, err
	}
	due, err := p.dueForEviction(now)
	for _, e := range due {
		if int64(e.End) > p.eviction.confirmed.Load() {
			if onDue := p.eviction.onDue.Load(); onDue != nil {
				(*onDue)()
			}
			break
		}
		n, err := p.evict(now, e.End)
		if deleted += n; n == 0 || err != nil {
			return deleted, err
		}
	}
	return deleted, err
}

// rollExpired rolls the active segment if local retention would evict it, so that it can be uploaded.
func (p *Partition) rollExpired(now time.Time, age time.Duration, bytes int64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.checkOpenLocked() != nil {
		return nil
	}
	if age == 0 {
		age = 1 // An Age of zero would keep everything.
	}
	return p.Log().RollExpired(now, commitlog.Retention{Age: age, All: bytes == 0, Limit: p.mu.replica.HighWatermark()})
}

// evict deletes the local segments below end if they are uploaded. The snapshot at end is then all that is left of
// their producer state, so it is made durable first.
func (p *Partition) evict(now time.Time, end model.Offset) (int, error) {
	if end > p.Log().Remote().End {
		return 0, nil
	}
	if _, err := p.ProducersAt(end); errors.Is(err, commitlog.ErrOutOfRange) { // The log has changed meanwhile.
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return p.deleteSegments(now, commitlog.Retention{Oldest: math.MaxInt, UploadedBelow: end})
}

// evictOldest evicts the oldest local segment if it is uploaded.
func (p *Partition) evictOldest(now time.Time) (int, error) {
	if n, err := p.DeleteSegmentsBelowStart(now); n > 0 || err != nil {
		return n, err
	}
	sealed, _, err := p.Log().Extents()
	if err != nil || len(sealed) == 0 {
		return 0, err
	}
	return p.evict(now, sealed[0].End)
}
