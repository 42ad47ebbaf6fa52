package replicas

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/quota/ratelimit"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// scrubPoll is how often the scrubber looks at its settings between two passes.
	scrubPoll = 5 * time.Second
	// scrubLogCost is the number of bytes charged to the rate limit for opening the files of one log.
	scrubLogCost = 32 << 10
	// A failed repair is retried after repairRetry, which doubles up to maxRepairRetry.
	repairRetry    = 250 * time.Millisecond
	maxRepairRetry = 8 * time.Second
)

// scrubber finds and repairs damage in the logs of this node. One goroutine reads all logs periodically, at a
// limited rate. A second goroutine verifies the segments on which a read has failed, and runs the repairs. The
// second has no rate limit, because clients are waiting for it.
type scrubber struct {
	owner   *Replicas
	stats   ScrubStats
	limiter ratelimit.Limiter
	wake    wake.Signal
	// pending are the partitions to verify or repair.
	pending lockedMap[lockorder.Scrubber, model.Partition, repairAttempt]
	// damaged is the damage that has been logged and is not yet repaired. Only repairPending changes it.
	damaged lockedMap[lockorder.Scrubber, *partition.Partition, []commitlog.DamagedRange]
}

// repairAttempt is when a partition is due, and how often its repair has failed.
type repairAttempt struct {
	at       time.Time
	failures int
}

// ScrubStats counts the work of the scrubber.
type ScrubStats struct {
	// Bytes counts the bytes that periodic passes have read. Passes counts the completed passes.
	Bytes, Passes atomic.Uint64
	// Found counts damaged ranges. Repaired counts the partitions that were fully repaired.
	Found, Repaired atomic.Uint64
	// Rebuilt counts the replicas that were discarded because they had missed tombstones.
	Rebuilt atomic.Uint64
}

// ScrubStats returns the counters of the scrubber.
func (r *Replicas) ScrubStats() *ScrubStats { return &r.scrubber.stats }

// Damage is a part of a replica that is damaged and not yet repaired.
type Damage struct {
	model.Partition
	// Dir is the path of the data directory.
	Dir string
	commitlog.DamagedRange
}

// Damage returns the known damage on this node, sorted by partition and offset. It does not
// wait for a disk.
func (r *Replicas) Damage() (all []Damage) {
	for p, ranges := range r.scrubber.damaged.snapshot() {
		if x := r.replicaOf(p); x != nil {
			for _, d := range ranges {
				all = append(all, Damage{p.ID, x.disk.dir.Path(), d})
			}
		}
	}
	slices.SortFunc(all, func(a, b Damage) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index), cmp.Compare(a.From, b.From))
	})
	return all
}

func (s *scrubber) init(r *Replicas) {
	s.owner, s.wake = r, wake.NewSignal()
	// A rate of 0 must end a wait, so that the pass can end too.
	s.limiter.Burst, s.limiter.Rate = maxBurst, func() int64 { return cmp.Or(r.config.Load().Scrub.BytesPerSecond, math.MaxInt64) }
}

// schedule queues a partition for verification and repair. It does not block.
func (s *scrubber) schedule(p model.Partition) {
	s.pending.update(p, func(old repairAttempt, _ bool) repairAttempt { return repairAttempt{failures: old.failures} })
	s.wake.Wake()
}

// scrubPeriodically starts a pass soon after startup, because the disk may have changed while the node was down. If the
// shutdown interrupted a pass, that pass is completed first. It then starts a pass every log.scrub.interval.ms.
func (s *scrubber) scrubPeriodically(ctx context.Context) {
	var began time.Time
	for backoff.Sleep(ctx, min(scrubPoll, s.owner.config.Load().FirstTask)); ctx.Err() == nil; {
		cfg := s.owner.config.Load().Scrub
		if wait := cfg.Interval - time.Since(began); cfg.BytesPerSecond == 0 {
			backoff.Sleep(ctx, scrubPoll)
		} else if wait > 0 {
			backoff.Sleep(ctx, min(wait, scrubPoll))
		} else if start, progress := time.Now(), loadScrubProgress(s.owner.disks); s.scrubAll(ctx, progress) {
			if progress.finish(); !progress.resumed {
				began = start
			}
			s.stats.Passes.Add(1)
		}
	}
}

// errScrubOff ends a pass when log.scrub.bytes.per.second is set to 0.
var errScrubOff = errors.New("replicas: scrubbing is turned off")

// scrubAll scrubs the part of every log that the current pass has not covered yet, and reports whether it finished. The
// order is random, so that a node that keeps restarting before it has stored any progress still covers all logs.
func (s *scrubber) scrubAll(ctx context.Context, progress *scrubProgress) (finished bool) {
	var all []*replica
	s.owner.each(func(x *replica) { all = append(all, x) })
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	pass := &backgroundPass{limiter: &s.limiter, pause: s.owner.backgroundPause}
	pass.begin()
	for _, x := range all {
		log, from := x.Log(), progress.offsets[x.disk][x.ID]
		if x.Err() != nil || log.Size() == 0 && log.Start() == log.End() || from == log.End() {
			continue
		}
		// Progress is not stored past damage. The list of damage is kept only in memory, so the pass must find it again
		// after a restart.
		damaged := false
		err := commitlog.NewScrubber(log).Scrub(ctx, commitlog.ScrubOptions{
			From: from,
			Found: func() {
				damaged = true
				s.schedule(x.ID)
			},
			Verified: func(end model.Offset) {
				if !damaged {
					progress.advance(x, end)
				}
			},
			Pace: func(ctx context.Context, bytes int) error {
				s.stats.Bytes.Add(uint64(bytes))
				return s.throttle(ctx, pass, bytes)
			},
		})
		if s.throttle(ctx, pass, scrubLogCost) != nil {
			return false
		}
		if err != nil && !isInterruption(err) && x.Err() == nil {
			s.owner.opts.Log.Warn("cannot scrub log", "topic", x.ID.Topic, "partition", x.ID.Index, "err", err)
			x.disk.checkDiskError(err)
		}
	}
	return true
}

// throttle enforces log.scrub.bytes.per.second.
func (s *scrubber) throttle(ctx context.Context, pass *backgroundPass, bytes int) error {
	if s.owner.config.Load().Scrub.BytesPerSecond == 0 {
		return errScrubOff
	}
	return pass.pace(ctx, bytes)
}

// repairPending handles the scheduled partitions, one at a time.
func (s *scrubber) repairPending(ctx context.Context) {
	for ctx.Err() == nil {
		due, wait := s.takeDue()
		for p, failures := range due {
			if !s.verifyAndRepair(ctx, p, failures) {
				s.pending.set(p, repairAttempt{time.Now().Add(min(maxRepairRetry, repairRetry<<min(failures, 10))), failures + 1})
			}
		}
		if len(due) == 0 {
			s.wake.WaitOr(ctx, time.After(wait))
		}
	}
}

// takeDue removes the partitions that are due and returns them with their failure counts, and
// the time until the next one is due.
func (s *scrubber) takeDue() (due map[model.Partition]int, wait time.Duration) {
	due, wait = map[model.Partition]int{}, math.MaxInt64
	s.pending.deleteFunc(func(p model.Partition, r repairAttempt) bool {
		if left := time.Until(r.at); left > 0 {
			wait = min(wait, left)
			return false
		}
		due[p] = r.failures
		return true
	})
	return due, wait
}
