package replicas

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/election"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// strayPause is the shortest time between reviews, which collects a burst of metadata changes. While nothing changes,
	// the time doubles up to strayInterval.
	strayPause    = 100 * time.Millisecond
	strayInterval = 10 * time.Second
	// strayGrace is how long a log may wait for other nodes before it is reported. Every move causes a short wait.
	strayGrace = 30 * time.Second
)

// The reasons for keeping a stray log.
const (
	keptUnknown     = "its topic is unknown"
	keptUnreadable  = "it cannot be read"
	keptForReplicas = "its partition has no writable leader, or its new replica on this node is not in sync"
	keptForLeader   = "the leader has not confirmed its records"
	keptUnique      = "it may have committed records that the leader lacks"
	keptAside       = "it has records that were set aside after an unclean election"
	keptUndeletable = "it cannot be renamed for deletion"
)

// strayReview is what the review knows of a stray log. Only the review uses it.
type strayReview struct {
	since time.Time
	proof *redundancyProof // Nil until the log has been read.
	err   error            // Why the log could not be read or renamed.
}

// runStrayReview reviews the stray logs, and the targets of moves that crowd a disk, until ctx ends.
func (r *Replicas) runStrayReview(ctx context.Context) {
	var again <-chan time.Time
	for wait := strayPause; ; wait = min(2*wait, strayInterval) {
		select {
		case <-ctx.Done():
			return
		case <-r.strays.wake:
			wait = strayPause
		case <-again:
		}
		if again = nil; r.reviewWaitingTargets(ctx) || len(r.strays.all()) > 0 {
			r.reviewStrays(ctx)
			again = time.After(wait)
			backoff.Sleep(ctx, strayPause)
		}
	}
}

// reviewStrays deletes the stray logs that are redundant, and reports the others.
func (r *Replicas) reviewStrays(ctx context.Context) {
	// Take the logs before the image, so that the image is not older than the change that made one of them stray.
	all := r.strays.all()
	image := r.image.Load()
	unconfirmed := r.settleStrays(ctx, image, all)
	proofs := make([]*redundancyProof, len(unconfirmed))
	for i, s := range unconfirmed {
		proofs[i] = s.review.proof
	}
	r.askLeaders(ctx, image, proofs)
	r.settleStrays(ctx, r.image.Load(), unconfirmed)
}

// settleStrays deletes or keeps each log, and returns those about which the leader must be asked.
func (r *Replicas) settleStrays(ctx context.Context, image *metadata.Image, logs []*stray) (unconfirmed []*stray) {
	redundant := map[*disk][]*stray{}
	for _, s := range logs {
		if ctx.Err() != nil {
			return nil
		}
		if _, err := s.disk.dir.FS().Stat(s.path()); errors.Is(err, fs.ErrNotExist) { // An operator has removed it.
			r.strays.remove(s)
			continue
		}
		why := r.reasonToKeep(image, s)
		if why == "" {
			redundant[s.disk] = append(redundant[s.disk], s)
			continue
		}
		if r.reportStray(s, why); why == keptForLeader {
			unconfirmed = append(unconfirmed, s)
		}
	}
	for d, some := range redundant {
		d.deleteStrays(some)
	}
	return unconfirmed
}

// reasonToKeep returns why a stray log must not be deleted, or "".
func (r *Replicas) reasonToKeep(image *metadata.Image, s *stray) string {
	t := image.TopicByID(s.topic)
	switch {
	case s.topicDeleted.Load():
		return ""
	case t == nil || int(s.index) >= len(t.Partitions):
		return keptUnknown
	}
	p, v := t.Partitions[s.index], &s.review
	cfg, err := r.topicConfig(image, t.Name)
	if err == nil && v.proof == nil && (v.err == nil || isShortage(v.err)) {
		var contents *logContents
		if contents, v.err = s.read(cfg); contents != nil {
			v.proof = newRedundancyProof(s.strayKey, contents)
		}
	}
	if err != nil || v.proof == nil {
		return keptUnreadable
	}
	c := v.proof
	hasAside := r.opts.Now().Before(c.asideUntil)
	switch fate := c.fate(p); {
	case fate == election.AwaitsReplicas, hasAside && p.AwaitsElection():
		return keptForReplicas
	case fate == election.AwaitsConfirmation:
		return keptForLeader
	case fate != election.Redundant:
		return keptUnique
	case c.lastEpoch != model.NoEpoch && r.awaitsOwnReplica(t, s.index, c.presumed):
		return keptForReplicas
	case p.UncleanEpoch > 0 && hasAside:
		return keptAside
	}
	return ""
}

// read recovers a stray log to learn what it holds.
func (s *stray) read(cfg *config.Topic) (c *logContents, err error) {
	stored, ok, err := s.disk.strayCheckpoint(s.name)
	if err != nil {
		return nil, err
	}
	o := stored.Log
	o.KeepStart, o.OpenTxns, o.Mirrored = true, partition.OpenTxnsOf, cfg.Mirror.Mode != config.NeverMirrored
	o.HighWatermark, o.CommittedIsSynced = stored.HighWatermark, cfg.FsyncAcks
	err = s.disk.withLogOptions(s.name, o, func(l *commitlog.Log) (err error) {
		if !ok { // Any record may have been committed.
			stored.HighWatermark = l.End()
		} else if !cfg.FsyncAcks { // A power failure may have taken committed records that were not synced, which is no damage.
			stored.HighWatermark = min(stored.HighWatermark, max(l.End(), o.RecoveryPoint.Offset, o.KafkaRecoveryPoint))
		}
		c, err = contentsOf(l, stored.HighWatermark)
		return err
	})
	return c, err
}

// reportStray records why a log is kept, and logs each new reason.
func (r *Replicas) reportStray(s *stray, why string) {
	isWait := why == keptForReplicas || why == keptForLeader
	was := s.keptBecause.Load()
	if isWait && (r.opts.Now().Sub(s.review.since) < strayGrace || was != nil && *was == keptUnique) || was != nil && *was == why {
		return
	}
	s.keptBecause.Store(&why)
	attrs := []any{"dir", s.path(), "bytes", s.bytes, "reason", why}
	if s.review.err != nil {
		attrs = append(attrs, "err", s.review.err)
	}
	r.opts.Log.Warn("keeping a stray log", attrs...)
}

// deleteStrays renames stray logs to -delete, and schedules their removal.
func (d *disk) deleteStrays(logs []*stray) {
	r, renamed, bytes := d.owner, map[*stray]string{}, int64(0)
	for _, s := range logs {
		name, err := d.dir.RenameStrayForDeletion(s.name, r.opts.Random)
		if err != nil {
			s.review.err = err
			r.reportStray(s, keptUndeletable)
			d.checkDiskError(err)
			continue
		}
		renamed[s], bytes = name, bytes+s.bytes
	}
	if len(renamed) == 0 {
		return
	}
	// Sync before any file is removed, so that a power failure cannot leave a part of a log that could be restored.
	d.failUnlessTransient("sync", d.dir.SyncEntries())
	for s, name := range renamed {
		d.retention.removeLater(name)
		r.strays.remove(s)
	}
	r.opts.Log.Info("deleting redundant stray logs", "dir", d.dir.Path(), "logs", len(renamed), "bytes", bytes)
}
