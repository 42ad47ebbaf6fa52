package partition

import (
	"cmp"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var (
	// ErrReadOnly means that only the topic's mirror may change the log.
	ErrReadOnly = errors.New("the topic is a read-only mirror: write to its source, or run 'barnabas mirror promote'")
	// errMirrorStale means that the topic's mirror state or the log end offset has changed since the caller read it.
	errMirrorStale = errors.New("partition: the mirror's position is stale")
)

// AppendMirrored appends another cluster's batches at their offsets, if this replica leads in epoch and its log ends at
// end. The caller has verified their checksums. It overwrites their leader epoch, which no checksum covers, with the
// local one. Followers, elections and tiered storage then treat them like any other batches.
func (p *Partition) AppendMirrored(epoch model.Epoch, end model.Offset, batches []byte, now time.Time) error {
	if err := p.prepareAborts(batches); err != nil {
		return err
	}
	return p.appendAsMirror(len(batches), func(w *wakeList) error {
		if err := p.checkMirrorLocked(epoch, config.MirrorCopies); err != nil {
			return err
		}
		if end != p.Log().End() {
			return errMirrorStale
		}
		return p.appendMirroredLocked(batches, now, w)
	})
}

func (p *Partition) checkMirrorLocked(epoch model.Epoch, mode config.MirrorMode) error {
	if p.Config().Mirror.Mode != mode {
		return errMirrorStale
	}
	return cmp.Or(p.checkLeaderLocked(), p.checkEpochLocked(epoch))
}

// appendAsMirror calls write under the partition's lock. If write appends anything, it notifies the disk as any append does.
func (p *Partition) appendAsMirror(size int, write func(*wakeList) error) error {
	disk := p.Disk()
	disk.BeginAppend(p.Config(), size, true)
	defer disk.EndAppend(size)
	var w wakeList
	p.mu.Lock()
	before := p.Log().End()
	err := write(&w)
	p.unlockAfterAppend(p.Log().End() != before, &w)
	return err
}

func (p *Partition) appendMirroredLocked(batches []byte, now time.Time, w *wakeList) error {
	if p.mu.replica.UnderMinISR() {
		return ErrNotEnoughReplicas
	}
	for rest := batches; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil {
			return err
		}
		b.SetLeaderEpoch(p.mu.replica.Epoch())
		rest = tail
	}
	return p.appendFetchedLocked(batches, now, w)
}

// FollowSourceStart raises the log start offset to that of the mirror's source, but not above the high watermark. It
// does nothing if the topic has its own retention settings. It reports false if the caller must call it again later.
func (p *Partition) FollowSourceStart(epoch model.Epoch, start model.Offset) (done bool) {
	var w wakeList
	p.mu.Lock()
	defer p.unlock(&w)
	if p.checkMirrorLocked(epoch, config.MirrorCopies) != nil {
		return false
	}
	if !p.Config().Mirror.FollowsLogStart {
		return true
	}
	committed := p.mu.replica.HighWatermark()
	return p.advanceLogStartLocked(min(start, committed), &w) == nil && start <= committed
}

// SealMirror prepares a mirror partition for local producers. It aborts the transactions that the source left open, and
// appends a control record that clears the producer state. It does nothing if this leader has already done so. A new
// leader does it again, which at worst appends a second control record.
func (p *Partition) SealMirror(now time.Time) error {
	reset, err := producerstate.ResetBatch(p.clock.Or(now).Now.UnixMilli())
	if err != nil {
		return err
	}
	if err := p.loadActiveAborts(); err != nil {
		return err
	}
	return p.appendAsMirror(len(reset), func(w *wakeList) error {
		if err := p.checkMirrorLocked(model.NoEpoch, config.MirrorSeals); err != nil || p.isSealedLocked() {
			return err
		}
		var batches []byte
		end := p.Log().End()
		add := func(b record.Batch) {
			b.SetBaseOffset(end)
			batches, end = append(batches, b...), end+1
		}
		for _, x := range p.mu.producers.InTransactions() {
			add(x.AbortMarker(p.clock.Or(now).Now.UnixMilli()))
		}
		add(reset)
		p.mu.sealed = EpochEnd{p.mu.replica.Epoch(), end}
		return p.appendMirroredLocked(batches, now, w)
	})
}

func (p *Partition) isSealedLocked() bool {
	return p.mu.sealed.End > 0 && p.mu.sealed == EpochEnd{p.mu.replica.Epoch(), p.Log().End()}
}

// MirrorProgress is the state of a mirror partition at its leader.
type MirrorProgress struct {
	State
	// Settled means that all records are committed, and that no more will be appended until the topic's mirror state changes.
	Settled          bool
	OpenTransactions int
}

// MirrorProgress returns the state of this mirror partition. It fails with ErrNotLeader or ErrOffline.
func (p *Partition) MirrorProgress() (MirrorProgress, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, mode := p.stateLocked(), p.Config().Mirror.Mode
	complete := mode == config.MirrorHolds || mode == config.MirrorSeals && p.isSealedLocked()
	return MirrorProgress{s, complete && s.HighWatermark == s.End, p.mu.producers.OpenTransactions()}, p.checkLeaderLocked()
}

// OpenTransactions returns the producers that have an open transaction, oldest transaction first.
func (p *Partition) OpenTransactions() []producerstate.Producer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.producers.InTransactions()
}
