package replicas

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
)

// Periods of the keeper's work that Kafka has no setting for.
const (
	// markEvery and markBytes limit how much recovery must read after a crash.
	markEvery = 5 * time.Second
	markBytes = 64 << 20
	// idleAfter is how long after the last append a partition's files are closed.
	idleAfter = 30 * time.Second
)

// keep does the periodic work of a disk until ctx ends.
func (d *disk) keep(ctx context.Context) {
	c := d.owner.config.Load()
	jobs := []*job{
		marking:       {every: markEvery, do: d.journal.renew},
		retaining:     {every: c.RetentionCheck, first: c.FirstTask, do: d.retention.retain},
		keepingStarts: {every: time.Second, do: d.keepPendingStarts},
		{every: flushEvery(c), do: d.flushDue},
		{every: time.Second, do: d.regainSpace},
		{every: markEvery, do: d.tellOffline},
		{every: c.WatermarkCheckpoint, do: d.checkpoints.writeCommitted},
		{every: c.StartCheckpoint, do: d.checkpoints.writeStarts},
		{every: idleAfter, do: d.idle},
		{every: c.ProducerExpirationCheck, do: d.expireProducers},
		{every: time.Second, do: d.retention.dropTrimmed},
		{every: time.Second, do: d.retention.remove},
	}
	now := d.owner.opts.Now()
	for _, j := range jobs {
		j.due = now.Add(max(j.first, min(j.every, c.FirstTask)))
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case d.beat <- struct{}{}:
			continue
		case <-tick.C:
		case <-d.early:
			d.hurry(jobs)
		}
		d.runDue(jobs)
	}
}

// flushEvery returns how often flush.ms is checked. Kafka checks it only if an interval is configured.
func flushEvery(c *config.Broker) time.Duration {
	if c.FlushCheck == math.MaxInt64 {
		return time.Second
	}
	return c.FlushCheck
}

// hurry makes the urgent jobs due immediately.
func (d *disk) hurry(jobs []*job) {
	if d.marks.behind.Load() >= markBytes {
		jobs[marking].due = time.Time{}
	}
	jobs[keepingStarts].due = time.Time{}
	if d.retention.soon.Swap(false) { // A retention check is in progress.
		jobs[retaining].due = time.Time{}
	}
}

// Indexes of the jobs that may run ahead of schedule.
const (
	marking = iota
	retaining
	keepingStarts
)

type job struct {
	every, first time.Duration
	due          time.Time
	do           func() error
}

func (d *disk) runDue(jobs []*job) {
	if d.hasFailed() != nil {
		return
	}
	now := d.owner.opts.Now()
	d.watchClock(now)
	for _, j := range jobs {
		if now.Before(j.due) || j.every <= 0 {
			continue
		}
		j.due = now.Add(j.every)
		if err := j.do(); err != nil && d.hasFailed() == nil {
			d.owner.opts.Log.Error("periodic log maintenance failed", "dir", d.dir.Path(), "err", err)
			d.judge(err)
		}
	}
}

// tellOffline logs partitions that went offline individually, such as one with an unreadable epoch file. A failed
// log directory has already been logged as a whole.
func (d *disk) tellOffline() error {
	if d.hasFailed() != nil {
		return nil
	}
	d.each(func(x *replica) {
		if err := x.Err(); err != nil && !x.told && !errors.Is(err, partition.ErrNotLeader) { // ErrNotLeader means that it was just deleted.
			x.told = true
			d.owner.opts.Log.Error("partition offline", "topic", x.ID.Topic, "partition", x.ID.Index, "err", err)
		}
	})
	return nil
}

// flushDue syncs partitions whose flush.ms has passed.
func (d *disk) flushDue() error {
	now := d.owner.opts.Now()
	d.marks.eachGrown(func(x *replica) {
		if x.NeedsFlush(now) {
			d.flusher.add(x.Partition)
		}
	})
	return nil
}

// idle closes the files of partitions without recent appends.
func (d *disk) idle() error {
	now := d.owner.opts.Now()
	d.each(func(x *replica) {
		if x.IdleSince(now) >= idleAfter {
			x.Log().Idle()
		}
	})
	return nil
}

func (d *disk) expireProducers() error {
	now := d.owner.opts.Now()
	d.each(func(x *replica) { x.ExpireProducers(now) })
	return nil
}
