package partition

import (
	"cmp"
	"errors"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Remote storage is a replica too, and may know more than this one: where the log starts, and records after its end. An
// elected replica that has reason to doubt either compares its log with remote storage before it leads. Otherwise it would
// have the earlier records deleted, or assign the offsets of the later ones again.

// RemoteCheck says whether an elected replica waits for [Partition.AdoptRemote] before it leads.
type RemoteCheck int8

const (
	// NoRemoteCheck means that the replica leads, or is not elected.
	NoRemoteCheck RemoteCheck = iota
	// RemotePrecaution means that the replica could have lost records unnoticed. It leads anyway if remote storage is down.
	RemotePrecaution
	// RemoteRequired means that the replica has lost records or its log start offset, or that its election was unclean.
	RemoteRequired
)

// remoteState is what a replica knows in memory about its relation to remote storage. The partition's lock guards it.
type remoteState struct {
	check RemoteCheck
	// hasLed is set once the replica has led, or has been cleared to, since it was opened.
	hasLed bool
	// deletedBelow is the highest log start offset that this replica has set as the leader, or received from one.
	deletedBelow model.Offset
}

// knowsStartLocked reports whether the log start offset is a recorded fact. If a tiered log has no remote range, its first
// local offset proves nothing, because the earlier segments may have been evicted.
func (p *Partition) knowsStartLocked() bool {
	log, t := p.Log(), &p.Config().Tiering
	// A leader knew it when it was elected, or has led since before tiering was enabled.
	return !t.IsOn() || p.mu.replica.IsLeader() || log.Remote().StorageID == t.StorageID || log.Start() <= p.mu.remote.deletedBelow
}

// KnowsStart is [TieringState.KnowsStart].
func (p *Partition) KnowsStart() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.knowsStartLocked()
}

// remoteCheckLocked returns what this replica must do before it acts on an assignment.
func (p *Partition) remoteCheckLocked(a isr.Assignment) RemoteCheck {
	s, log := &p.mu.remote, p.Log()
	if p.mu.replica.IsLeader() {
		s.hasLed, s.deletedBelow = true, max(s.deletedBelow, log.LogStart())
		return NoRemoteCheck
	}
	if !p.Config().Tiering.IsOn() || a.Leader != p.self {
		return NoRemoteCheck
	}
	if !p.knowsStartLocked() {
		return RemoteRequired
	}
	r := log.Remote()
	if a.Epoch == 0 || a.Epoch == r.CheckedEpoch {
		return NoRemoteCheck
	}
	last, _ := log.LastEpoch() // If the epochs are unreadable, looking does no harm.
	// A replica that has fetched from a leader has everything that the leader had, even if it is still empty. A reassignment
	// may elect it as it joins the ISR, before it has recorded a remote range.
	isUnproven := p.mu.alignedEpoch == model.NoEpoch && !s.hasLed
	mayBeRecreated := log.End() == 0 && r.StorageID.IsZero() && isUnproven
	switch i := &p.mu.integrity; {
	case a.UncleanEpoch > max(r.CheckedEpoch, last, p.mu.alignedEpoch), i.Lost, i.Doubt != "", mayBeRecreated:
		return RemoteRequired
	case isUnproven && (a.OnlyReplica || i.HasCrashed() && !p.Config().FsyncAcks):
		return RemotePrecaution
	}
	return NoRemoteCheck
}

// AwaitsRemote reports whether the replica is elected but does not lead before [Partition.AdoptRemote].
func (p *Partition) AwaitsRemote() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.remote.check != NoRemoteCheck
}

// errStartUnknown means that [Partition.RestoreRemote] must come first.
var errStartUnknown = errors.New("partition: the log start offset is unknown")

// AdoptRemote ends the comparison with remote storage. If the prefix has records that the log lacks, it replaces the log.
// The replica leads once the caller has repeated its assignment.
func (p *Partition) AdoptRemote(epoch model.Epoch, prefix RemotePrefix) error {
	var w wakeList
	defer w.wake()
	p.mu.Lock()
	defer p.mu.Unlock()
	err := cmp.Or(p.checkOpenLocked(), p.checkEpochLocked(epoch), prefix.check(p.Config().Tiering.StorageID, epoch-1))
	if err != nil || p.mu.remote.check == NoRemoteCheck {
		return err
	}
	log := p.Log()
	switch isInLog, err := prefix.isIn(log); {
	case err != nil:
		return err
	case !isInLog:
		return p.restartAsLeaderLocked(epoch, prefix, &w)
	case !p.knowsStartLocked():
		return errStartUnknown
	case p.mu.remote.check == RemotePrecaution: // Recording that would cost a sync for each partition at each start.
		p.mu.remote.hasLed = true
		return nil
	}
	return log.UpdateRemote(func(r *commitlog.Remote) bool {
		r.StorageID, r.CheckedEpoch = prefix.StorageID, epoch
		return true
	})
}

func (p *Partition) restartAsLeaderLocked(epoch model.Epoch, prefix RemotePrefix, w *wakeList) error {
	state, err := prefix.restart(p.Log(), epoch, commitlog.ReasonElection)
	if errors.Is(err, ErrInvalidPrefix) {
		return err
	} else if err != nil {
		return p.appendFailedLocked(err, w)
	}
	p.mu.producers = state
	if err := p.afterTruncationLocked(); err != nil {
		return p.failLocked(err, w)
	}
	p.mu.replica.RequireLogStart(prefix.Start)
	return nil
}

// RestoreRemote gives a replica that does not know its log start offset the remote range below its local segments. It does
// nothing unless the prefix ends where those begin.
func (p *Partition) RestoreRemote(epoch model.Epoch, prefix RemotePrefix) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	log := p.Log()
	err := cmp.Or(p.checkOpenLocked(), p.checkEpochLocked(epoch), prefix.check(p.Config().Tiering.StorageID, epoch))
	if err != nil || p.knowsStartLocked() || prefix.End != log.Start() {
		return err
	}
	start := max(prefix.Start, p.mu.remote.deletedBelow) // The leader may not have written its start marker yet.
	if err := log.SetRemote(commitlog.Remote{StorageID: prefix.StorageID, Start: start, End: prefix.End, Epochs: prefix.Epochs}); err != nil {
		return err
	}
	p.mu.start.durable, p.mu.start.wanted = start, start
	p.mu.replica.RequireLogStart(start)
	return nil
}

// UpdateRemote is [commitlog.Log.UpdateRemote] for a storage id. It changes nothing if the topic has another one by now, or
// if that would record an unknown log start offset as a fact.
func (p *Partition) UpdateRemote(id model.UUID, change func(*commitlog.Remote) bool) error {
	if !p.KnowsStart() {
		return nil
	}
	return p.Log().UpdateRemote(func(r *commitlog.Remote) bool {
		if p.Config().Tiering.StorageID != id || r.StorageID != id && !r.StorageID.IsZero() {
			return false
		}
		r.StorageID = id
		return change(r)
	})
}

// StoreRemoteStart makes the log start offset of a tiered partition durable in its remote range, which it creates if need be.
func (p *Partition) StoreRemoteStart() error {
	if t := &p.Config().Tiering; t.IsOn() && p.Log().Remote().StorageID.IsZero() {
		return p.UpdateRemote(t.StorageID, func(*commitlog.Remote) bool { return true })
	}
	return p.Log().StoreStart()
}
