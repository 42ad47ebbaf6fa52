package repair

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxRepairRounds bounds one attempt. A round restores at most one lost segment per gap.
	maxRepairRounds = 8
	// reportRepairAfter is the number of failed attempts after which a repair is logged as stuck. The first attempts are
	// expected to fail while the other nodes start.
	reportRepairAfter = 5
)

// VerifyAndRepair scrubs the suspect segments of a partition and repairs its damage. It
// reports false if it has to be called again.
func (s *Scrubber) VerifyAndRepair(ctx context.Context, p model.Partition, failures int) (done bool) {
	x := s.opts.Lookup(p)
	s.forgetReplaced(p, x)
	if x == nil || x.Err() != nil {
		return true
	}
	// Files also go missing or become unreadable when the whole disk does. A scrub would try each of their pages.
	if x.Host.ProbeDir(); x.Dir.Failure() != nil {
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
			return s.resume(ctx, x)
		}
		if err != nil || round == maxRepairRounds {
			break
		}
		err = s.repair(ctx, x)
	}
	if logErr := x.Log().Err(); errors.Is(logErr, commitlog.ErrOffline) {
		x.Fail(logErr)
	} else if s.needsRebuild(x, err, failures) {
		x.Fail(err)
	}
	if failures == reportRepairAfter && ctx.Err() == nil && !errors.Is(err, commitlog.ErrNoReplica) {
		s.opts.Log.Error("cannot repair damaged log yet, retrying", "topic", p.Topic, "partition", p.Index, "err", err,
			"action", "start the other replicas; if none has the records, "+manualRepair(x))
	}
	return false
}

// resume is called when a replica has no known damage left. If the replica was waiting for the repair, it may now lead.
// resume reports false if rebuilding the producer state found more damage.
func (s *Scrubber) resume(ctx context.Context, x *Replica) bool {
	switch repaired, err := x.Repaired(ctx); {
	case err != nil && ctx.Err() != nil:
		return false
	case err != nil:
		x.Fail(err)
	case repaired:
		x.Host.Reassign()
	}
	return len(x.Log().Damaged()) == 0
}

// forgetReplaced drops the recorded damage of earlier replicas of partition p. x is the current replica, or nil.
func (s *Scrubber) forgetReplaced(p model.Partition, x *Replica) {
	s.damaged.DeleteFunc(func(old *partition.Partition, _ []commitlog.DamagedRange) bool {
		return old.ID == p && (x == nil || x.Partition != old)
	})
}

// report publishes the current damage of a replica and logs what has changed.
func (s *Scrubber) report(x *Replica, damage []commitlog.DamagedRange) {
	known := s.damaged.Get(x.Partition)
	if s.damaged.Set(x.Partition, damage); len(damage) == 0 {
		s.damaged.Delete(x.Partition)
	}
	log := s.opts.Log.With("topic", x.ID.Topic, "partition", x.ID.Index)
	if len(damage) == 0 && len(known) > 0 {
		s.stats.Repaired.Add(1)
		s.opts.Cleaner.Retry(x.Partition)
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
			if len(s.otherReplicas(x)) == 0 {
				action = "there is no other replica: " + manualRepair(x)
			}
			log.Error("corrupt records in log segment", "firstOffset", d.From, "lastOffset", d.To-1,
				"dir", x.Log().Dir(), "segment", d.File(), "position", d.Position, "err", d.Err, "action", action)
		}
	}
}

// manualRepair tells an operator how to get rid of damage that no replica can repair.
func manualRepair(x *Replica) string {
	return fmt.Sprintf("stop this node and run 'barnabas log repair --from BACKUP %[1]s', or give the records up with 'barnabas log repair --discard %[1]s'", x.Log().Dir())
}

// repair makes one attempt to repair all known damage of a replica.
func (s *Scrubber) repair(ctx context.Context, x *Replica) error {
	ctx, release := s.opts.Cleaner.PauseFor(ctx, x.Partition)
	defer release()
	defer x.Host.ScheduleFileRemoval() // Remove the files that a segment rewrite replaces.
	source := s.newRepairSource(x)
	attempt := func() error {
		o := commitlog.RepairOptions{RecoveryPoint: x.Host.RecoveryPoint(), Compacted: source.compacted, Now: s.opts.Now()}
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
		if err = seal(x); err == nil {
			err = attempt()
		}
	}
	return err
}

// seal rolls a log and stores its recovery point, after which all its records may be rewritten.
func seal(x *Replica) error {
	if err := x.Roll(); err != nil {
		return err
	}
	return x.Host.StoreRecoveryPoint()
}

// needsRebuild reports whether a replica should be re-replicated from scratch after its repair failed with err. That is
// the case if further repairs cannot succeed and another replica is in the ISR.
func (s *Scrubber) needsRebuild(x *Replica, err error, failures int) bool {
	t, isOther := s.opts.Image().TopicByID(x.Topic), func(n model.NodeID) bool { return n != s.opts.Self }
	if err == nil || background.IsInterruption(err) || t == nil || !slices.ContainsFunc(t.Partitions[x.ID.Index].ISR, isOther) {
		return false
	}
	// The other replicas have evicted the damaged records to remote storage. This replica would normally evict them too,
	// but the damage can prevent that.
	evicted := x.Config().Tiering.IsOn() && errors.As(err, new(DeletedError)) && failures > reportRepairAfter
	_, dirErr := x.Dir.Data().FS().Stat(x.Log().Dir())
	// The repair itself may need an unreadable file, such as an index that it has to continue.
	isBlocked := vfs.IsUnreadable(err) && failures > reportRepairAfter
	return evicted || isBlocked || errors.Is(dirErr, fs.ErrNotExist) || errors.Is(err, commitlog.ErrOtherEpoch)
}
