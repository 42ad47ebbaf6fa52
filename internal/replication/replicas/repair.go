package replicas

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxRepairRounds bounds one attempt. A round restores at most one lost segment per gap.
	maxRepairRounds = 8
	// reportRepairAfter is the number of failed attempts after which a repair is logged as stuck. The first attempts are
	// expected to fail while the other nodes start.
	reportRepairAfter = 5
)

// verifyAndRepair scrubs the suspect segments of a partition and repairs its damage. It
// reports false if it has to be called again.
func (s *scrubber) verifyAndRepair(ctx context.Context, p model.Partition, failures int) (done bool) {
	x := s.owner.lookup(p)
	s.forgetReplaced(p, x)
	if x == nil || x.failure() != nil {
		return true
	}
	// Files also go missing or become unreadable when the whole disk does. A scrub would try each of their pages.
	if x.disk.probe(); x.disk.failure() != nil {
		return true
	}
	var err error
	for round := 0; ; round++ {
		// Scrub after a failed repair too, because it may have restored some of the ranges.
		log := x.Log()
		if serr := commitlog.NewScrubber(log).Scrub(ctx, commitlog.ScrubOptions{SuspectOnly: true}); serr != nil {
			err = serr
			break
		}
		damage := log.Damaged()
		if s.report(x, damage); len(damage) == 0 {
			return s.resume(x)
		}
		if err != nil || round == maxRepairRounds {
			break
		}
		err = s.repair(ctx, x)
	}
	if logErr := x.Log().Err(); errors.Is(logErr, commitlog.ErrOffline) {
		x.Fail(logErr)
	} else if s.owner.needsRebuild(x, err, failures) {
		x.Fail(err)
	}
	if failures == reportRepairAfter && ctx.Err() == nil && !errors.Is(err, commitlog.ErrNoReplica) {
		s.owner.opts.Log.Error("cannot repair damaged log yet, retrying", "topic", p.Topic, "partition", p.Index, "err", err,
			"action", "start the other replicas; if none has the records, "+manualRepair(x))
	}
	return false
}

// resume is called when a replica has no known damage left. If the replica was waiting for the repair, it may now lead.
// resume reports false if rebuilding the producer state found more damage.
func (s *scrubber) resume(x *replica) bool {
	switch repaired, err := x.Repaired(); {
	case err != nil:
		x.Fail(err)
	case repaired:
		s.owner.reassign(x.Partition)
	}
	return len(x.Log().Damaged()) == 0
}

// forgetReplaced drops the recorded damage of earlier replicas of partition p. x is the current replica, or nil.
func (s *scrubber) forgetReplaced(p model.Partition, x *replica) {
	s.damaged.deleteFunc(func(old *partition.Partition, _ []commitlog.DamagedRange) bool {
		return old.ID == p && (x == nil || x.Partition != old)
	})
}

// report publishes the current damage of a replica and logs what has changed.
func (s *scrubber) report(x *replica, damage []commitlog.DamagedRange) {
	known := s.damaged.get(x.Partition)
	if s.damaged.set(x.Partition, damage); len(damage) == 0 {
		s.damaged.delete(x.Partition)
	}
	log := s.owner.opts.Log.With("topic", x.ID.Topic, "partition", x.ID.Index)
	if len(damage) == 0 && len(known) > 0 {
		s.stats.Repaired.Add(1)
		s.owner.cleaner.retry(x.Partition)
		log.Info("damaged log repaired")
	}
	for _, d := range damage {
		if slices.ContainsFunc(known, func(k commitlog.DamagedRange) bool { return k.From <= d.From && k.To == d.To }) {
			continue
		}
		s.stats.Found.Add(1)
		if d.From == d.To {
			log.Warn("damaged segment files, rewriting the segment; no record is affected", "dir", x.Log().Dir(), "segment", d.File(), "err", d.Err)
		} else {
			action := "none, the records are restored from another replica"
			if len(s.owner.otherReplicas(x)) == 0 {
				action = "there is no other replica: " + manualRepair(x)
			}
			log.Error("corrupt records in log segment", "firstOffset", d.From, "lastOffset", d.To-1,
				"dir", x.Log().Dir(), "segment", d.File(), "position", d.Position, "err", d.Err, "action", action)
		}
	}
}

// manualRepair tells an operator how to get rid of damage that no replica can repair.
func manualRepair(x *replica) string {
	return fmt.Sprintf("stop this node and run 'barnabas log repair --from BACKUP %[1]s', or give the records up with 'barnabas log repair --discard %[1]s'", x.Log().Dir())
}

// repair makes one attempt to repair all known damage of a replica.
func (s *scrubber) repair(ctx context.Context, x *replica) error {
	r := s.owner
	ctx, release := r.cleaner.pauseFor(ctx, x)
	defer release()
	defer x.disk.retention.scheduleFileRemoval(x.Partition) // Remove the files that a segment rewrite replaces.
	source := newRepairSource(r, x)
	attempt := func() error {
		o := commitlog.RepairOptions{RecoveryPoint: x.disk.recoveryPoints.Written(x.ID), Compacted: source.compacted, Now: r.opts.Now()}
		if len(source.replicas) > 0 {
			o.Fetch = source.fetch
		}
		err := commitlog.NewRepairer(x.Log()).Repair(ctx, o)
		if source.diverged != nil && err != nil {
			err = source.resync(ctx, o)
		}
		return err
	}
	err := attempt()
	if errors.Is(err, commitlog.ErrNotSealed) {
		if err = x.disk.seal(x); err == nil {
			err = attempt()
		}
	}
	return err
}

// seal rolls a log and stores its recovery point, after which all its records may be rewritten.
func (d *disk) seal(x *replica) error {
	if err := x.Roll(); err != nil {
		return err
	}
	return d.storeRecoveryPoint(x)
}

// pauseFor cancels any compaction pass over a replica, and prevents new passes until release is called. Any event
// that would cancel a pass, such as a move, cancels the returned context.
func (c *cleaner) pauseFor(ctx context.Context, x *replica) (_ context.Context, release func()) {
	ctx, stop := context.WithCancel(ctx)
	for taken := false; !taken; {
		c.stop(x.Partition)
		c.choosing.Lock()
		if taken = c.busy.get(x.Partition) == nil; taken {
			c.busy.set(x.Partition, &compactionPass{stop, make(chan struct{})})
		}
		c.choosing.Unlock()
	}
	return ctx, func() {
		c.release(x)
		stop()
	}
}
